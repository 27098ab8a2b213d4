// Who waits for a lock, and who gets it next.

import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type KeyEvent, ShardglassError } from '../../server/client/clerk.ts'
import { takeLock } from '../../server/client/lock.ts'

const test = suite('locks')

/** One key. Watchers are told what `events` says, and then nothing. */
class OneKey {
  isHeld = false
  /** When somebody wanted to create it, ms. */
  readonly asked: number[] = []
  /** The time that the last renewal was given. */
  renewalMs = 0
  events: readonly KeyEvent[] = []

  async put(): Promise<{ readonly version: number }> {
    this.asked.push(performance.now())
    if (this.isHeld) {
      throw new ShardglassError({ code: 'condition-failed', detail: '', outcome: 'not_applied' })
    }
    this.isHeld = true
    return { version: this.asked.length }
  }

  async touch(_key: string, _ttlMs: number, { timeoutMs = 0 } = {}): Promise<boolean> {
    this.renewalMs = timeoutMs
    return true
  }

  async delete(): Promise<boolean> {
    this.isHeld = false
    return true
  }

  async *watch({ signal }: { signal?: AbortSignal } = {}): AsyncGenerator<KeyEvent> {
    for (const event of this.events) {
      if (event.type === 'reset') this.isHeld = this.events.indexOf(event) === 0
      yield event
    }
    await sleep(60_000, undefined, { signal }).catch(() => undefined) // until it is aborted
  }
}

const cursor = 'c'
const put = { type: 'put', key: 'job', version: 1, value: Buffer.from(''), cursor } as const

test('a lock that was given back while nobody could tell is taken', async () => {
  const keys = new OneKey()
  keys.isHeld = true
  const current = { type: 'current', cursor } as const
  keys.events = [{ type: 'reset', cursor }, put, current, { type: 'reset', cursor }, current]
  const lock = await takeLock(keys, 'job', { timeoutMs: 2_000 })
  await lock.release()
  assert.is(keys.asked.length, 2)
})

test('whoever has just released a lock lets others have it first', async () => {
  const keys = new OneKey()
  const first = await takeLock(keys, 'job', {})
  await first.release()
  const releasedAt = performance.now()
  const other = await takeLock(keys, 'another job', {})
  await other.release()
  await (await takeLock(keys, 'job', {})).release()
  const [, atOnce = 0, later = 0] = keys.asked
  assert.ok(atOnce < later)
  assert.ok(later - releasedAt > 40, `${later - releasedAt} ms`)
})

test('without time to wait a free lock is taken, and a held one is not', async () => {
  const keys = new OneKey()
  const lock = await takeLock(keys, 'job', { timeoutMs: 0 })
  for (const timeoutMs of [0, -1, 20.5]) {
    const code = await takeLock(keys, 'job', { timeoutMs }).catch(error => error.code)
    assert.is(code, 'timeout')
  }
  await lock.release()
  await (await takeLock(keys, 'job', { timeoutMs: Number.POSITIVE_INFINITY })).release()
})

/** Its first put takes so long. */
function slowAtFirst(ms: number): OneKey {
  const keys = new OneKey()
  const put = keys.put.bind(keys)
  keys.events = [{ type: 'current', cursor }]
  keys.put = async () => {
    if (keys.asked.length === 0) await sleep(ms)
    keys.isHeld = false
    return put()
  }
  return keys
}

test('a lock whose time is over when its answer comes is taken anew', async () => {
  const lock = await takeLock(slowAtFirst(350), 'job', { ttlMs: 300 })
  await lock.release()
  assert.ok(lock.version > 1)
})

test('a lock of which less than a third is left is renewed', async () => {
  const keys = slowAtFirst(2_050)
  const lock = await takeLock(keys, 'job', { ttlMs: 3_000 })
  while (keys.renewalMs === 0 && !lock.signal.aborted) await sleep(10)
  assert.ok(keys.renewalMs > 10, `its renewal has ${keys.renewalMs} ms`)
  await lock.release()
})

test.run()
