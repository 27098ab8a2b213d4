import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PeerQueue } from '../../../server/network/link.ts'

const test = suite('peer queue')

test('a queue drops its oldest message, and never its newest', () => {
  const queue = new PeerQueue<{ size: number; name: string }>({ bytesMax: 10, countMax: 3 })
  const names = (items: readonly { name: string }[]) => items.map(item => item.name).join('')
  assert.is(names(queue.push({ size: 4, name: 'a' })), '')
  assert.is(names(queue.push({ size: 4, name: 'b' })), '')
  assert.is(names(queue.push({ size: 4, name: 'c' })), 'a')
  assert.is(names(queue.push({ size: 1, name: 'd' })), '')
  assert.is(names(queue.push({ size: 1, name: 'e' })), 'b')
  assert.is(names(queue.push({ size: 50, name: 'f' })), 'cde')
  assert.equal([queue.length, queue.bytes], [1, 50])
  assert.is(queue.shift()?.name, 'f')
  assert.is(queue.shift(), undefined)
  for (let count = 0; count < 5_000; count++) {
    queue.push({ size: 0, name: String(count) })
    if (count > 0) assert.is(queue.shift()?.name, String(count - 1))
  }
  assert.is(names(queue.clear()), '4999')
  assert.equal([queue.length, queue.bytes], [0, 0])
})

test.run()
