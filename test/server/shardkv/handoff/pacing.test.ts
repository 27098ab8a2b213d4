// Moves take what the clients of all involved hosts leave. All times are virtual.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { LOG_RETAINED_BYTES } from '../../../../server/base/limits.ts'
import { KEY_COST, RATE_MAX, RATE_MIN } from '../../../../server/base/pacer.ts'
import { bytesOf, TimedGroups, type TimedNode } from '../../../support/core/timed-groups.ts'

const test = suite('pacing of moves')
const VALUE_BYTES = 16_000

function filled(megabytes: number, { delayMs = 0.1, speed = 200 } = {}): TimedGroups {
  const groups = new TimedGroups().fill((megabytes * 1e6) / VALUE_BYTES, VALUE_BYTES)
  groups.delayMicros = 1_000 * delayMs
  for (const node of groups.nodes) node.megabytesPerSecond = speed
  return groups
}

/** As if another replica of the node's host had many clients that wait. */
function overload(groups: TimedGroups, { pacer }: TimedNode): void {
  groups.every(2_000, () => pacer.onRequest(50_000, groups.micros))
  groups.pass(1_500)
}

const msAtFloor = (cost: number): number => (1_000 * cost) / RATE_MIN

for (const [name, options] of Object.entries({
  'on a fast network': {},
  'with 5 ms of delay': { delayMs: 5 },
  'on starved machines': { speed: 10 },
})) {
  test(`a light client hardly slows a move ${name}`, () => {
    const idle = filled(10, options).move().copy
    const groups = filled(10, options)
    groups.client(20)
    groups.pass(2_000)
    const beside = groups.move().copy
    assert.ok(beside < 1.25 * idle, `${beside} ms, and ${idle} ms idle`)
    assert.ok(Math.max(...groups.latencies) < 400_000)
    assert.not(groups.events.some(({ type }) => type.startsWith('election')))
  })
}

test('the source, the destination and its followers each slow a copy, down to the floor', () => {
  for (const [gid, replica] of [
    [1, 0],
    [2, 0],
    [2, 2],
  ]) {
    const groups = filled(4, { speed: 50 })
    overload(groups, groups.node(gid, replica))
    const share = groups.move().copy / msAtFloor(4e6)
    assert.ok(share > 0.8 && share < 1.2, `${gid}/${replica}: ${share}`)
  }
})

test('checksums and sweeps are paced too', () => {
  const groups = new TimedGroups().fill(4_000, 1)
  overload(groups, groups.node(1))
  const { sum, sweep } = groups.move()
  const ms = msAtFloor(4_000 * KEY_COST)
  assert.ok(sum > ms / 5 && sweep > 0.8 * ms, `${sum} and ${sweep} ms`)
})

test('busy clients that do not wait let the rate rise', () => {
  const groups = filled(24)
  groups.client(500)
  groups.pass(1_500)
  assert.is(groups.node(1).pacer.rateAt(groups.micros), RATE_MIN)
  const { copy } = groups.move()
  assert.ok(copy < msAtFloor(24e6) / 2, `${copy} ms`)
})

test('clients that queue at a leader or at a follower lower the rate of that host', () => {
  const groups = new TimedGroups()
  const rates = () => groups.nodes.map(({ pacer }) => pacer.rateAt(groups.micros))
  for (const { pacer } of groups.nodes)
    groups.every(100_000, () => pacer.spend('backup', { bytes: 1 }, groups.micros))
  groups.client(300)
  groups.pass(1_000)
  assert.equal(rates(), Array(6).fill(RATE_MAX))
  for (const node of [groups.node(1, 1), groups.node(1, 2)])
    groups.every(31_000, () => Object.assign(node, { busyUntil: groups.micros + 30_000 }))
  groups.pass(1_500)
  assert.equal(rates(), [...Array(3).fill(RATE_MIN), ...Array(3).fill(RATE_MAX)])
})

test('slow replicas of the destination are not sent the same slots again and again', () => {
  const groups = filled(10, { speed: 10 })
  let bytes = 0
  groups.carry = message => {
    if (message.type === 'accept') bytes += bytesOf(message)
    return [[message, 0]]
  }
  groups.move()
  assert.ok(bytes < 1.1 * 2 * 10e6, `${bytes} bytes to two followers`)
})

test('a slow follower of the destination stays within the log that is kept in memory', () => {
  const groups = filled(24)
  groups.node(2, 2).megabytesPerSecond = 5
  const behind = 24e6 - 5_000 * groups.move().copy
  assert.ok(behind < LOG_RETAINED_BYTES, `${behind} bytes`)
})

test('a copy at the floor outruns writes of three times that rate, and freezes briefly', () => {
  const groups = filled(8, { delayMs: 5 })
  overload(groups, groups.node(1))
  groups.client((3 * RATE_MIN) / VALUE_BYTES, { keys: 500, valueBytes: VALUE_BYTES })
  const { copy } = groups.move()
  assert.ok(copy < 1.5 * msAtFloor(8e6), `${copy} ms`)
  assert.ok(Math.max(...groups.latencies) < 100_000)
})

test.run()
