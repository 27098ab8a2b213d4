// A newer cluster version begins once all replicas support it: after a delay, or on request.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { Address } from '../../../server/base/contract.ts'
import type { MemberRules, RulesView } from '../../../server/base/machine.ts'
import { RULES } from '../../../server/base/rules.ts'
import { createShardmasterMachine } from '../../../server/shardmaster/machine.ts'
import type {} from '../../../server/shardmaster/operation.ts'
import type { UpgradeView } from '../../../server/shardmaster/upgrade-view.ts'
import { Group } from './group.ts'

const test = suite('upgrade of a cluster')
const NEWEST = RULES.length - 1
const HOUR_MS = 3_600_000

type Wanted = Parameters<RulesView['change']>[0]

/** Three shardmasters and group 1 with two replicas, which goes by the first rules. */
class Cluster {
  readonly group = new Group({ replicas: 3 })
  readonly wanted: Wanted[] = []
  masters = [0, 1, 2].map(replica => knowing(replica, NEWEST))

  constructor() {
    this.group.begin().join(1)
    const { wanted, masters } = this
    this.group.rules = {
      current: RULES[0],
      newest: NEWEST,
      without: [],
      members: () => masters,
      change: change => void wanted.push(change),
    }
  }

  /** What group 1 tells one of the shardmasters. */
  report(knows: readonly (number | null)[], to = 0): void {
    const members = knows.map((known, replica) => knowing(replica, known))
    const message = { type: 'groupRules', gid: 1, rules: 0, members } as const
    this.group.replicas[to]?.receive({ gid: 1, replica: 0 }, message)
  }

  view(): UpgradeView {
    const reply = this.group.ask({ type: 'upgrade' })
    if (reply?.type !== 'upgrade') throw new Error(`no view: ${JSON.stringify(reply)}`)
    return reply.upgrade
  }

  finish(...without: readonly Address[]): string {
    const reply = this.group.ask({ type: 'finishUpgrade', without })
    return reply?.type === 'refused' ? reply.detail : (reply?.type ?? 'nothing')
  }
}

function knowing(replica: number, knows: number | null): MemberRules {
  return { replica, knows, marked: 0 }
}

test('the upgrade status names replicas that lack the newest cluster version', () => {
  const cluster = new Cluster()
  const silent = [0, 1].map(replica => ({ gid: 1, replica }))
  assert.equal(cluster.view().waitsFor, silent, 'a group that has not told anything')
  cluster.report([NEWEST, null])
  assert.equal(cluster.view().waitsFor, [{ gid: 1, replica: 1 }])
  cluster.report([NEWEST, 0])
  assert.equal(cluster.view().waitsFor, [{ gid: 1, replica: 1 }])
  cluster.report([NEWEST, NEWEST])
  assert.equal(cluster.view().waitsFor, [])
})

test('a replaced replica is waited for only while it votes', () => {
  const cluster = new Cluster()
  const { group } = cluster
  const { rules } = group
  const tell = (version: number, ...members: readonly MemberRules[]) =>
    group.first.receive(
      { gid: 1, replica: 1 },
      { type: 'groupRules', gid: 1, rules: version, members },
    )
  group.rules = { ...rules, current: RULES[NEWEST - 1] }
  tell(NEWEST - 1, knowing(0, null), knowing(1, NEWEST))
  group.change({ op: 'address', gid: 1, servers: ['', 'http://g1:2', 'http://g1:3'] })
  assert.equal(
    cluster.view().waitsFor.map(({ replica }) => replica),
    [0, 2],
  )
  tell(NEWEST - 1, knowing(1, NEWEST), knowing(2, NEWEST))
  assert.equal(cluster.view().waitsFor, [])
  assert.is(cluster.finish({ gid: 1, replica: 0 }), 'upgrade', 'a script may still name it')
})

test('an upgrade begins by itself an hour after the last replica was upgraded', () => {
  const cluster = new Cluster()
  cluster.report([NEWEST, null])
  cluster.group.pass(2 * HOUR_MS)
  assert.equal(cluster.wanted, [])
  cluster.report([NEWEST, NEWEST])
  cluster.group.pass(HOUR_MS - 60_000)
  assert.equal(cluster.wanted, [])
  assert.ok((cluster.view().startsInMs ?? 0) <= 71_000)
  cluster.group.pass(120_000)
  assert.equal(cluster.wanted[0], { rules: NEWEST, without: [] })
})

test('the wait begins anew when a replica goes back', () => {
  const cluster = new Cluster()
  cluster.report([NEWEST, NEWEST])
  cluster.group.pass(HOUR_MS / 2)
  cluster.report([NEWEST, null])
  cluster.group.pass(60_000)
  cluster.report([NEWEST, NEWEST])
  cluster.group.pass(HOUR_MS - 120_000)
  assert.equal(cluster.wanted, [])
})

test('an upgrade does not begin by itself while the operator holds it back', () => {
  const cluster = new Cluster()
  const held = createShardmasterMachine({ shardCount: 1, partitioner: 'hash', isUpgradeHeld: true })
  const { first } = cluster.group
  held.load(first.store)
  first.machine = held
  held.onLeadership(first.context())
  cluster.report([NEWEST, NEWEST])
  cluster.group.pass(3 * HOUR_MS)
  assert.equal([cluster.wanted, cluster.view().startsInMs], [[], null])
  assert.is(cluster.finish(), 'upgrade', 'but at a word')
  assert.is(cluster.wanted.length, 1)
})

test('a requested upgrade waits for all replicas except those that were given up', () => {
  const cluster = new Cluster()
  cluster.report([NEWEST, null])
  assert.match(cluster.finish(), /silent, or run a release .* 1\/1$/)
  assert.equal(cluster.wanted, [])
  const lost = { gid: 1, replica: 1 }
  assert.is(cluster.finish(lost), 'upgrade')
  assert.equal(cluster.wanted, [{ rules: NEWEST, without: [lost] }])
})

test('a replica of a group that has not joined can be given up, and an unknown one cannot', () => {
  const cluster = new Cluster()
  cluster.report([NEWEST, NEWEST])
  const members = [knowing(0, null)]
  const message = { type: 'groupRules', gid: 7, rules: 0, members } as const
  cluster.group.first.receive({ gid: 7, replica: 1 }, message)
  assert.match(cluster.finish({ gid: 7, replica: 1 }), /there is no replica 7\/1/)
  assert.is(cluster.finish({ gid: 7, replica: 0 }), 'upgrade')
})

test('a group may report to any shardmaster, and learns the cluster version', () => {
  const cluster = new Cluster()
  cluster.report([NEWEST, NEWEST], 2)
  const told = (cluster.group.replicas[2]?.sends ?? []).map(({ to, message }) => ({
    to: to[0],
    type: message.type,
  }))
  assert.equal(told.slice(-2), [
    { to: { gid: 0, replica: 0 }, type: 'groupRules' },
    { to: { gid: 1, replica: 0 }, type: 'clusterRules' },
  ])
})

test.run()
