// Lists, counts and watches leave out the entries of lock queues, unless they ask for a queue.

import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { newEntryKey } from '../../../server/client/locks/keys.ts'
import { KvNode } from '../../support/http/kv-node.ts'
import { cursorAt, endClients, Groups } from './watch/groups.ts'

const test = suite('entries of lock queues')
test.after.each(endClients)

const queueOf = (name, length) => Array.from({ length }, () => newEntryKey(name)).sort()

async function listerOf(keys) {
  const node = new KvNode()
  for (const key of keys) {
    const response = await node.request('PUT', `/v1/kv/${encodeURIComponent(key)}`, { body: '1' })
    assert.is(response.status, 204)
  }
  return async query => {
    const page = await (await node.request('GET', `/v1/keys?${query}`)).json()
    return page.count ?? [...page.keys.map(({ key }) => key), page.next]
  }
}

test('pages stay full, and counts agree with them', async () => {
  const queue = queueOf('l/a', 5)
  const list = await listerOf(['l/a', ...queue, 'l/b', 'l/c', ...queueOf('l/c', 3)])
  assert.equal(await list('prefix=l/'), ['l/a', 'l/b', 'l/c', null])
  assert.equal(await list('limit=2'), ['l/a', 'l/b', 'l/b'])
  assert.equal(await list('limit=1&after=l/a'), ['l/b', 'l/b'])
  assert.equal(await list('limit=2&after=l/b'), ['l/c', null])
  assert.equal(await list('from=l/a/&to=l/b'), [null])
  assert.is(await list('count=true'), 3)
  assert.equal(await list('prefix=l/a/.waiters/'), [...queue, null])
  assert.is(await list('prefix=l/a/.waiters/&count=true'), 5)
})

test('entries are recognised whatever the name, and keys that only look like them are not', async () => {
  const own = [`a/.waiters/${'x'.repeat(21)}`, 'a/.waiters/y']
  const names = ['größe', 'a/.waiters/y', 'x'.repeat(960), 'x'.repeat(1024), '😀'.repeat(256)]
  const list = await listerOf([...own, ...names.map(newEntryKey)])
  assert.equal(await list(''), [...own, null])
  assert.equal(await list('prefix=a/.waiters/'), [...own, null])
})

test('live and resumed watches pass over entries without a reset', async () => {
  const groups = new Groups()
  const entry = newEntryKey('a')
  const watches = [{ prefix: 'a' }, { prefix: 'a/.waiters/' }, { key: entry }]
  const live = watches.map(watched => groups.watch({ ...watched, list: false }))
  for (const client of live) await client.has('current')
  groups.write(entry, '1')
  groups.write(entry, null)
  groups.write('a', '2')
  const resumed = watches.map(watched => groups.watch({ ...watched, after: cursorAt(0, 0) }))
  for (const [index, client] of [...live, ...resumed].entries()) {
    const expected = index % 3 === 0 ? ['a=2'] : [`${entry}=1`, `-${entry}`]
    await client.has(expected.at(-1))
    assert.equal(client.texts, expected)
  }
})

test.run()
