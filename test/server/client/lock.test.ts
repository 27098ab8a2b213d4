// The lock protocol against one shard in memory, whose responses and expiries the tests control.

import '../../support/steady-clock.ts'
import { EventEmitter, on } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { keyBytes } from '../../../server/client/calls/operation.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { newEntryKey, queuePrefix } from '../../../server/client/locks/keys.ts'
import { takeLock } from '../../../server/client/locks/lock.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'

const test = suite('locks')
runInVirtualTime(test)
const failure = (code, status = null) =>
  new ShardglassError({ code, status, detail: code, outcome: 'not_applied' })
const outcomeOf = call =>
  call.then(
    () => 'acquired',
    error => `${error.code} ${error.outcome}`,
  )

class Shard {
  clerk = this
  keys = new Map()
  changes = new EventEmitter().setMaxListeners(0)
  version = 0
  /** Without renewals. */
  requests = 0
  renewals = 0
  /** Run after a put is applied, and before a list is read. */
  afterPut = async () => {}
  beforeList = async () => {}

  lock(options = {}) {
    return takeLock(this, 'job', { ttlMs: 60_000, ...options })
  }

  get entries() {
    return [...this.keys.keys()].filter(key => key !== 'job')
  }

  async put(key, value, { condition, ttlMs = 0 } = {}) {
    assert.ok(key === 'job' || ttlMs <= 10_000, 'a dead waiter would block the queue for long')
    this.requests += 1
    await turn()
    if (condition && this.keys.get(key) !== condition.ifVersion)
      throw failure('condition-failed', 412)
    const version = ++this.version
    this.keys.set(key, version)
    this.changes.emit(key, 'put', { value })
    await this.afterPut()
    return { version }
  }

  async get(key) {
    return this.keys.has(key) ? { version: this.keys.get(key), ttlMs: 60_000 } : null
  }

  async touch(key, _, { condition }) {
    this.renewals += 1
    if (this.keys.get(key) !== condition.ifVersion) throw failure('condition-failed', 412)
    return true
  }

  async delete(key, { condition }) {
    this.requests += 1
    await turn()
    if (this.keys.get(key) !== condition.ifVersion) throw failure('condition-failed', 412)
    this.keys.delete(key)
    this.changes.emit(key, 'delete')
    return true
  }

  expire(key) {
    this.keys.delete(key)
    this.changes.emit(key, 'delete', { isExpired: true })
  }

  async *list(prefix) {
    this.requests += 1
    await this.beforeList()
    const found = [...this.keys].filter(([key]) => key.startsWith(prefix)).sort()
    yield* found.map(([key, version]) => ({ key, version }))
  }

  async *watch(key, signal) {
    this.requests += 1
    if (signal.aborted) return
    const changes = on(this.changes, key, { signal })
    try {
      yield* ['reset', ...(this.keys.has(key) ? ['put'] : []), 'current'].map(type => ({ type }))
      for await (const [type, fields] of changes) yield { type, ...fields }
    } finally {
      await changes.return()
    }
  }

  watched(count) {
    const watchedKeys = () => this.changes.eventNames().filter(key => this.keys.has(key))
    return until(`${count} keys are watched`, () => watchedKeys().length === count)
  }
}

test("queue entries are valid keys in their lock's shard, whatever the name and the shard count", () => {
  for (const name of [
    'a',
    'tenant/größe',
    'x'.repeat(960),
    'x'.repeat(1024),
    `a${'😀'.repeat(255)}`,
  ]) {
    const key = newEntryKey(name)
    assert.ok(key.startsWith(name.slice(0, 400)) && key.startsWith(queuePrefix(name)))
    for (const count of [10, 64, 4096, 999_983]) {
      assert.is(shardOf(keyBytes(key), 'hash', count), shardOf(keyBytes(name), 'hash', count))
    }
  }
  assert.is.not(queuePrefix('x'.repeat(1023)), queuePrefix('x'.repeat(1024)))
})

test('100 waiters get the lock in order of arrival, with at most nine requests each', async () => {
  const shard = new Shard()
  const first = await shard.lock()
  // Of concurrent lists the later ones would return first.
  let delay = 100
  shard.beforeList = async () => {
    for (let left = delay--; left > 0; left--) await turn()
  }
  const order = []
  const waiters = Array.from({ length: 100 }, async (_, index) => {
    const lock = await shard.lock()
    order.push(index)
    await lock.release()
  })
  await shard.watched(100)
  await first.release()
  await Promise.all(waiters)
  assert.equal(order, [...waiters.keys()])
  assert.ok(shard.requests <= 3 + 9 * 100, `${shard.requests} requests`)
  assert.is(shard.keys.size, 0)
})

test('a newcomer does not take a free lock ahead of a waiter, until that waiter has expired', async () => {
  const shard = new Shard()
  const dead = newEntryKey('job')
  await shard.put(dead)
  await shard.put('job/.waiters/a key of the application')
  assert.is(await outcomeOf(shard.lock({ timeoutMs: 0 })), 'timeout not_applied')
  const waiter = shard.lock()
  await shard.watched(1)
  shard.expire(dead)
  await (await waiter).release()
})

test('when a waiter gives up or dies, the one behind it stays behind the rest', async () => {
  const shard = new Shard()
  const slow = newEntryKey('job')
  const dead = newEntryKey('job')
  for (const key of [slow, dead]) await shard.put(key)
  const abort = new AbortController()
  const [second, third] = [shard.lock({ signal: abort.signal }), shard.lock()]
  await shard.watched(2)
  abort.abort()
  assert.is(await outcomeOf(second), 'aborted not_applied')
  for (const ahead of [dead, slow]) {
    await until(
      'the third moves up',
      () => shard.changes.listenerCount(ahead) > 0 || shard.keys.has('job'),
    )
    assert.not.ok(shard.keys.has('job'))
    shard.expire(ahead)
  }
  await (await third).release()
})

test('a live waiter whose entry has expired joins the queue again', async () => {
  const shard = new Shard()
  await shard.put('job')
  const waiter = shard.lock({ ttlMs: 2_000 })
  await shard.watched(1)
  shard.expire(shard.entries[0])
  await until('it is back', () => shard.entries.length === 1)
  shard.expire('job')
  await (await waiter).release()
})

test('a waiter that gives up does not put its expired entry back', async () => {
  const shard = new Shard()
  await shard.put('job')
  const abort = new AbortController()
  const waiter = shard.lock({ signal: abort.signal })
  await shard.watched(1)
  shard.expire(shard.entries[0])
  const { version } = shard
  abort.abort()
  assert.equal([await outcomeOf(waiter), shard.version], ['aborted not_applied', version])
})

test('a release that a watch missed is noticed after its reset', async () => {
  const shard = new Shard()
  await shard.put('job')
  const waiter = shard.lock({ timeoutMs: 10_000 })
  await shard.watched(1)
  shard.keys.delete('job')
  for (const type of ['reset', 'current']) shard.changes.emit('job', type)
  await (await waiter).release()
  assert.is(shard.keys.size, 0)
})

test('without time to wait a free lock is taken, and a held one is not', async () => {
  const shard = new Shard()
  const lock = await shard.lock({ timeoutMs: 0 })
  for (const timeoutMs of [0, -1, 20.5]) {
    assert.match(await shard.lock({ timeoutMs }).catch(String), /timeout: .* another client holds/)
  }
  await lock.release()
  assert.is(shard.keys.size, 0)
})

test('a call that is aborted during a write deletes what it wrote', async () => {
  for (const others of [[], ['job']]) {
    const shard = new Shard()
    for (const key of others) await shard.put(key)
    const abort = new AbortController()
    shard.afterPut = async () => abort.abort()
    assert.is(await outcomeOf(shard.lock({ signal: abort.signal })), 'aborted not_applied')
    assert.equal([...shard.keys.keys()], others)
  }
})

test('a write without a response makes the outcome unknown, and is undone when the response comes', async () => {
  const shard = new Shard()
  let respond = () => {}
  shard.afterPut = () =>
    new Promise(resolve => {
      respond = resolve
    })
  const error = await shard.lock({ timeoutMs: 1 }).catch(error => error)
  assert.equal([error.code, error.outcome], ['timeout', 'unknown'])
  assert.match(error.detail, 'did not respond')
  await until('the key is written', () => shard.keys.size === 1)
  respond()
  await until('the key is deleted', () => shard.keys.size === 0)
})

test('a call without a timeout waits through an outage, but not for a refused token', async () => {
  const shard = new Shard()
  const errors = [failure('timeout'), failure('timeout', 503), failure('unreachable')]
  shard.beforeList = async () => {
    if (errors.length > 0) throw errors.pop()
  }
  await (await shard.lock()).release()
  errors.push(failure('forbidden', 403))
  assert.is(await outcomeOf(shard.lock()), 'forbidden not_applied')
})

/** Runs `work` with a function that moves the clock on without running any timer. */
async function withClock(clock, work) {
  const { now } = clock
  let skippedMs = 0
  clock.now = () => now.call(clock) + skippedMs
  await work(ms => {
    skippedMs += ms
  }).finally(() => {
    clock.now = now
  })
}

test('a holder that was blocked or suspended beyond its TTL knows before any timer fires', async () => {
  for (const clock of [performance, Date]) {
    for (const isLost of [
      lock => !lock.isHeld,
      lock => lock.signal.aborted,
      lock => lock.remainingMs === 0,
    ]) {
      await withClock(clock, async skip => {
        const lock = await new Shard().lock()
        assert.not.ok(isLost(lock))
        skip(60_000)
        assert.ok(isLost(lock))
      })
    }
  }
})

test('a lock whose response comes late is renewed first, or taken again if it has expired', async () => {
  for (const isExpired of [false, true]) {
    await withClock(performance, async skip => {
      const shard = new Shard()
      shard.afterPut = async () => {
        if (shard.version > 1) return
        skip(70_000)
        if (isExpired) shard.expire('job')
      }
      const lock = await shard.lock()
      assert.equal([lock.isHeld, lock.version > 1], [true, isExpired])
      assert.is(shard.keys.get('job'), lock.version)
      await lock.release()
    })
  }
})

test("a holder notices that its key was replaced, and its release spares the next holder's", async () => {
  const shard = new Shard()
  const lock = await shard.lock({ ttlMs: 1_500 })
  shard.keys.set('job', 99)
  await until('it has tried to renew', () => shard.renewals > 0 || !lock.isHeld)
  assert.ok(lock.signal.aborted)
  await lock.release()
  assert.is(shard.keys.get('job'), 99)
})

test.run()
