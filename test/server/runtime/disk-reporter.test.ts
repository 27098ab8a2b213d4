// How a group reports its disks, and which orders to defragment it follows.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { DiskReporter } from '../../../server/runtime/disk/disk-reporter.ts'

const test = suite('disk reporter')

/** Three replicas, of which 0 leads. */
function groupOf(version = 5) {
  const members = [0, 1, 2].map(replica => ({
    gid: 1,
    replica,
    incarnation: `i${replica}`,
    silentMicros: 0,
    isReady: true,
    isDraining: false,
    isDefragmenting: false,
  }))
  const group = { members, nowMs: 0, reports: [], started: [] }
  const reporters = members.map(
    self =>
      new DiskReporter({
        status: () => ({
          ...self,
          members,
          leader: 0,
          role: self.replica === 0 ? 'leader' : 'follower',
          rules: { current: version },
          machine: {},
        }),
        isDraining: () => self.isDraining,
        usage: () => ({ isDefragmenting: self.isDefragmenting, defrags: 0 }),
        defragment: () => group.started.push(self.replica),
        shardmasters: () => [0],
        send: ([to], message) =>
          to.gid === 0
            ? group.reports.push(message)
            : reporters[to.replica].intercepts(self, message),
        nowMs: () => group.nowMs,
      }),
  )
  const report = () => {
    for (const reporter of reporters.toReversed()) reporter.report()
  }
  const order = (replica: number) =>
    reporters[0].intercepts({ gid: 0, replica: 0 }, { type: 'defragment', replica, reportedAt: 0 })
  return Object.assign(group, { report, order })
}

test('the leader reports all voters', () => {
  const group = groupOf()
  group.report()
  assert.deepEqual(
    group.reports.map(({ voters, replicas }) => [voters, replicas.length]),
    [[3, 3]],
  )
})

test('an order reaches the replica that it names', () => {
  for (const replica of [0, 1, 2]) {
    const group = groupOf()
    group.report()
    group.order(replica)
    assert.deepEqual(group.started, [replica])
  }
})

test('an order is dropped if it is late, or the margin has gone since the report', () => {
  for (const fault of [
    { silentMicros: 3e6 },
    { isReady: false },
    { isDraining: true },
    { isDefragmenting: true },
    null,
  ]) {
    const group = groupOf()
    if (fault === null) group.nowMs = 15_000
    else Object.assign(group.members[2], fault)
    group.report()
    group.order(1)
    assert.deepEqual(group.started, [], JSON.stringify(fault))
  }
})

test.run()
