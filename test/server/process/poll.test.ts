import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { poll } from '../../../server/process/poll.ts'

const test = suite('poll')

test('a poll ends with its condition, its time or an abort, and reports each wait', async () => {
  const cases = [
    [{}, '1 2 → 3'],
    [{ timeoutMs: 0 }, '→ 1'],
    [{ timeoutMs: 50 }, '→ 1'],
    [{ timeoutMs: 50, readsAfterTimeout: true }, '1 → 2'],
    [{ isOver: () => true }, '→ 1'],
    [{ signal: AbortSignal.abort() }, '1 → AbortError'],
  ] as const
  for (const [options, expected] of cases) {
    const waits: number[] = []
    const polling = { intervalMs: 1, onWait: (count: number) => waits.push(count), ...options }
    const read = () => sleep(60, waits.length + 1)
    const last = await poll(read, count => count === 3, polling).catch(error => error.name)
    assert.is([...waits, '→', last].join(' '), expected)
  }
})

test.run()
