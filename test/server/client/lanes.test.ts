// Every call that sets, renews or ends a lease, beside each kind of bulk work of the same Clerk, over
// a line of 2 MB/s in virtual time.

import '../../support/steady-clock.ts'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { RetryBudget } from '../../../server/client/calls/retry-budget.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { useVirtualTime } from '../../support/steady-clock.ts'
import { until } from '../../support/until.ts'
import { scriptedNode } from './scripted-node.ts'

const test = suite('lanes')
const [SMALL, LARGE] = ['v'.repeat(2_000), 'v'.repeat(1_000_000)]
const times = (count, call) => Array.from({ length: count }, (_, index) => call(`bulk/${index}`))

/** Each takes more than 8 s. */
const BULK = {
  'puts with a TTL': clerk => times(4_000, key => clerk.put(key, SMALL + SMALL, { ttlMs: 60_000 })),
  'large values': clerk => times(20, key => clerk.put(key, LARGE)),
  'large reads': clerk => times(20, () => clerk.get('large')),
  'a batch of touches': clerk => [
    clerk.batch(times(16_000, key => ({ op: 'touch', key: key.padEnd(1_000), ttlMs: 1_000 }))),
  ],
  transactions: clerk =>
    times(70, async key => {
      for (let count = 0; count < 20; count++)
        await clerk.atomic([], [{ op: 'put', key, value: SMALL.repeat(6) }])
    }),
}

/** Each gets a key of its own, and a second Clerk that is not behind the line. */
const LEASE_CALLS = {
  async 'take and release a lock'(clerk, key, other) {
    await (await clerk.lock(key)).release()
    assert.is(await other.get(key), null)
  },
  async 'wait for a lock'(clerk, key, other) {
    const held = await other.lock(key)
    const waiting = clerk.lock(key)
    await until('the entry', async () => (await other.lockInfo(key)).waiting === 1)
    await held.release()
    await (await waiting).release()
    assert.is((await other.lockInfo(key)).waiting, 0)
  },
  async 'keep a place in the queue, and give it up'(clerk, key, other) {
    const [held, giveUp] = [await other.lock(key), new AbortController()]
    const waiting = clerk.lock(key, { ttlMs: 3_000, signal: giveUp.signal }).catch(error => error)
    await until('the entry', async () => (await other.lockInfo(key)).waiting === 1)
    const place = async () => (await other.lockInfo(key)).waiters[0]?.version
    const first = await place()
    await sleep(3_500)
    assert.is(await place(), first)
    giveUp.abort()
    assert.is((await waiting).code, 'aborted')
    await until('no entry', async () => (await other.lockInfo(key)).waiting === 0)
    await held.release()
  },
  async 'register, renew and unregister'(clerk, key) {
    await clerk.put(key, 'address', { ttlMs: 3_000 })
    assert.ok(await clerk.touch(key, 3_000))
    const { version } = await clerk.put(key, 'address', { ttlMs: 3_000 })
    assert.ok(await clerk.delete(key, { condition: { ifVersion: version } }))
  },
  async 'claim by compare-and-swap'(clerk, key) {
    assert.ok((await clerk.cas(key, 'mine', null, { ttlMs: 3_000 })).isWritten)
  },
}

async function withSlowClerk(work) {
  const cluster = await DevCluster.start({ groups: 1 })
  const { url, token } = cluster.access
  const line = await FaultyProxy.before(Number(new URL(url).port), { bytesPerSecond: 2_000_000 })
  const clerks = [line.url, url].map(base => new Clerk({ endpoints: [base], token }))
  const endVirtualTime = useVirtualTime()
  try {
    await work(...clerks)
  } finally {
    await Promise.all(clerks.map(clerk => clerk.close()))
    line.close()
    await cluster.stop()
    endVirtualTime()
  }
}

for (const [name, start] of Object.entries(BULK)) {
  test(`leases pass ${name}`, () =>
    withSlowClerk(async (clerk, other) => {
      await other.put('large', LARGE)
      const lock = await clerk.lock('job', { ttlMs: 3_000 })
      let isBulkOver = false
      void Promise.allSettled(start(clerk)).then(() => {
        isBulkOver = true
      })
      await sleep(300)
      const calls = Object.entries(LEASE_CALLS).map(async ([key, call]) => {
        await call(clerk, key, other)
        assert.not(isBulkOver, `${key} waited for the bulk work`)
      })
      await Promise.all(calls) // which takes longer than the lock's TTL
      assert.ok(lock.isHeld, 'the lock is lost')
      assert.is((await other.get('job')).version, lock.version)
    }))
}

test('a lock outlasts 16,000 puts of 2 kB', () =>
  withSlowClerk(async (clerk, other) => {
    const lock = await clerk.lock('job')
    await Promise.allSettled(times(16_000, key => clerk.put(key, SMALL)))
    assert.ok(lock.isHeld)
    assert.is((await other.get('job')).version, lock.version)
  }))

test('a lock passes the keep-alives of the program', () =>
  withSlowClerk(async clerk => {
    let done = 0
    const touches = times(5_000, key => clerk.touch(key.padEnd(1_000), 1_000).then(() => done++))
    await (await clerk.lock('job')).release()
    assert.ok(done < 5_000)
    await Promise.all(touches)
  }))

test('a keep-alive stays behind a queued write of its key', () =>
  withSlowClerk(async clerk => {
    let done = 0
    const puts = times(3_000, key => clerk.put(key, SMALL).finally(() => done++))
    const bulk = Promise.allSettled([...puts, clerk.put('k', SMALL)])
    await clerk.put('k', SMALL, { ttlMs: 60_000 })
    assert.ok(done >= 500)
    await bulk
  }))

test('a keep-alive leaves a node that froze with bulk work in transit', async () => {
  const frozen = await scriptedNode(() => 'silence')
  const next = await scriptedNode(() => ({ status: 204, headers: { etag: '"1"' } }))
  const clerk = new Clerk({ endpoints: [frozen.url, next.url], token: 't' })
  const bulk = Promise.allSettled(times(4, key => clerk.put(key, LARGE)))
  try {
    await until('the bulk work', () => frozen.got.length === 4)
    assert.ok(await clerk.touch('k', 3_000, { timeoutMs: 2_000 }))
  } finally {
    await Promise.all([clerk.close(), bulk, frozen.close(), next.close()])
  }
})

test('a lock is retried promptly after bulk work has used up the retry budget', () => {
  const budget = new RetryBudget()
  const refuse = lane => budget.afterRefusal(new Error('refused'), 100, { leftMs: () => 900, lane })
  times(1_000, () => refuse('bulk'))
  assert.equal([refuse('bulk').type, refuse('lock').type], ['failed', 'again'])
})

test.run()
