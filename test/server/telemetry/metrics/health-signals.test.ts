import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { FreezeMeter } from '../../../../server/telemetry/metrics/freeze-meter.ts'
import { HealthSignals } from '../../../../server/telemetry/metrics/health-signals.ts'
import { RecentSyncs } from '../../../../server/telemetry/metrics/recent-syncs.ts'

const test = suite('health signals of a node')

/** For 30 s, each second's timer is 850 ms late. */
function lateTimers(runnableMsEach) {
  let firedAt = 0
  const meter = new FreezeMeter(() => (firedAt / 1000) * runnableMsEach)
  for (firedAt = 1000; firedAt <= 30_000; firedAt += 1000)
    meter.onTimer({ dueAt: firedAt - 850, firedAt })
  return meter
}

test('late timers count as frozen unless the thread ran or waited for a CPU', () => {
  assert.equal(lateTimers(0).ratio(30_000), 0.85)
  assert.equal(lateTimers(0).ratio(45_000), 0)
  assert.equal(lateTimers(840).ratio(30_000), 0)
})

test('the median fsync ignores a stall, follows a slow disk at once, and expires', () => {
  const syncs = new RecentSyncs()
  const add = (count, ms) => Array.from({ length: count }, () => syncs.add(ms, 0))
  add(1, 900)
  assert.equal(syncs.median(0), 0)
  add(10_000, 1)
  add(1, 900)
  assert.equal(syncs.median(0), 1)
  add(15, 200)
  assert.equal(syncs.median(0), 200)
  assert.equal(syncs.median(20_000), 0)
  syncs.add(9_000, 30_000)
  assert.equal(syncs.median(30_000), 9_000)
})

test('a replica stays diverged while it is absent, until it agrees or another one leads', () => {
  const signals = new HealthSignals(() => 9e6)
  const compared = (answered, different, at) => {
    signals.on({ type: 'statesCompared', answered, different }, at)
    return [...signals.diverged]
  }
  signals.on({ type: 'leaderChanged', leader: 0 }, 0)
  assert.deepEqual(compared([0, 1, 2], [2], 1e6), [2])
  assert.deepEqual(compared([0, 1], [], 2e6), [2])
  assert.deepEqual(compared([0, 1, 2], [], 3e6), [])
  assert.equal(signals.ageOf(signals.mismatchAt), -1, 'a majority settled it')
  assert.deepEqual(compared([0, 1], null, 3e6), [])
  assert.equal(signals.ageOf(signals.mismatchAt), 6)
  compared([0, 1, 2], [1], 4e6)
  signals.on({ type: 'leaderChanged', leader: 2 }, 5e6)
  assert.equal(signals.diverged.size, 0)
  assert.deepEqual(signals.formerLeader, { replica: 0, until: 5e6 })
})

test('data that a source sends, perhaps again and again, is no arrival', () => {
  const signals = new HealthSignals(() => 9e6)
  signals.on({ type: 'handoffChunk', direction: 'in' }, 1e6)
  signals.on({ type: 'handoffChunk', direction: 'out' }, 8e6)
  assert.equal(signals.ageOf(signals.arrivalAt), 8)
})

test.run()
