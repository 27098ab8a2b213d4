// Shardmasters that lost configurations, and the groups from which they are rebuilt.
// Group 1 begins with shards 0 to 2, group 2 with shards 3 to 5.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { KEYS, VirtualCluster } from '../../support/core/virtual-cluster.ts'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'

const test = suite('rebuilding the shardmasters')
const NO_CUT = () => false
const betweenGroups = (from, to) => from > 0 && to > 0

function preview(cluster) {
  const plan = () => cluster.ask(0, { type: 'planRebuild' }).plan
  cluster.until('the groups have reported', () => plan().isComplete)
  return plan()
}

function rebuild(cluster, without = []) {
  return cluster.ask(0, { type: 'rebuild', without, servers: [], actor: 'ada', reason: 'fire' })
}

/** All nodes support version 7, and the upgrade is not finished. */
function atVersion6() {
  const cluster = VirtualCluster.filled({ rules: RULES.slice(0, 7) })
  cluster.rules = RULES
  for (const gid of [0, 1, 2, 3]) cluster.start(gid)
  return cluster
}

/** Moves shard 0 to group 2 until group 1 has frozen it, and drops the messages that `isLost` names. */
function freeze(cluster, isLost): void {
  cluster.isCut = (_from, _to, message) => isLost(message)
  cluster.move(0, 2)
  cluster.until('it is frozen', () => cluster.groupsWith(0, 'leaving').length > 0)
  cluster.pass(500)
}
const lastPart = message => message.type === 'copyPart' && message.total !== null
const acknowledgement = message => message.result?.type === 'installed'

test('empty shardmasters refuse changes, and are rebuilt with the placement and pins of the groups', () => {
  const cluster = VirtualCluster.filled()
  const { config } = cluster.change({ op: 'moves', moves: [{ shard: 1, gid: 2 }], pin: true })
  cluster.settle()
  cluster.startOn(0, null)
  const { need, own, newest, next, absent, moving } = preview(cluster)
  assert.equal([need, own, newest, next, absent, moving], ['behind', 0, 3, 2000, [], []])
  assert.match(cluster.join(3).detail, /data is missing.*shardctl recover 0/)
  const rebuilt = rebuild(cluster).config
  const cause = { op: 'rebuild', from: 3, actor: 'ada', reason: 'fire' }
  assert.equal(rebuilt, { ...config, num: 2000, cause, at: rebuilt.at })
  assert.equal(rebuild(cluster), { type: 'config', config: rebuilt, isNew: false })
  cluster.assertHealthy()
})

test('history, queries and watches skip the gap, also after a restart', () => {
  const cluster = VirtualCluster.filled()
  cluster.start(0, { isForcedRecovery: true })
  rebuild(cluster)
  for (const gid of [0, 1, 2, 3]) cluster.start(gid)
  cluster.move(0, 2)
  const { configs } = cluster.ask(0, { type: 'history', limit: 9 })
  assert.equal(
    configs.map(({ num }) => num),
    [2001, 2000, 2, 1, 0],
  )
  assert.match(cluster.ask(0, { type: 'query', num: 3 }).detail, /lost or skipped/)
  for (const after of [2, 7]) assert.is(cluster.ask(0, { type: 'watch', after }).config.num, 2000)
  cluster.assertHealthy()
})

test('a survivor that missed a change does not reuse its number, even if no group heard of it', () => {
  const cluster = VirtualCluster.filled()
  const stale = cluster.copyOf(0)
  cluster.isCut = from => from === 0
  assert.is(cluster.move(0, 2).config.num, 3)
  cluster.startOn(0, stale, { isForcedRecovery: true })
  cluster.isCut = NO_CUT
  assert.is(cluster.move(3, 1).config.num, 2001, 'it rebuilds itself when all groups report')
  cluster.assertHealthy()
})

test('a second rebuild does not reuse the number of one that no group adopted', () => {
  const cluster = VirtualCluster.filled()
  cluster.isCut = (_from, _to, { type }) => type === 'configs'
  const numbers = [1, 2].map(() => {
    cluster.startOn(0, null)
    const { num } = rebuild(cluster).config
    for (const gid of [1, 2, 3]) cluster.start(gid)
    return num
  })
  assert.equal(numbers, [2000, 3000])
})

test('unfinished moves start again, also from a group that has left and lags', () => {
  const cluster = VirtualCluster.filled()
  cluster.isCut = (from, to) => betweenGroups(from, to) || to === 1
  cluster.join(3)
  cluster.move(5, 1)
  const { config } = cluster.change({ op: 'leave', gid: 1 })
  cluster.pass(500)
  cluster.startOn(0, null)
  cluster.isCut = betweenGroups
  assert.equal(
    preview(cluster).groups.map(({ shards }) => shards),
    [3, 3, 0],
  )
  const { num, shards, groups } = rebuild(cluster).config
  assert.equal([num, shards, groups], [2001, config.shards, config.groups])
  cluster.isCut = NO_CUT
  cluster.assertHealthy()
})

test('a frozen shard that was never installed is served again by its source', () => {
  const cluster = VirtualCluster.filled()
  freeze(cluster, lastPart)
  cluster.startOn(0, null)
  rebuild(cluster)
  cluster.pass(2_000)
  cluster.isCut = NO_CUT
  cluster.assertHealthy()
})

test('a frozen shard that is installed after the survey keeps the writes of its destination', () => {
  const cluster = VirtualCluster.filled()
  freeze(cluster, lastPart)
  cluster.startOn(0, null)
  cluster.isCut = (_from, to, message) =>
    lastPart(message) || (to === 2 && message.type === 'configs')
  rebuild(cluster)
  cluster.pass(2_000)
  cluster.isCut = (from, to, message) => acknowledgement(message) || (from === 0 && to === 2)
  cluster.pass(5_000)
  assert.equal(cluster.groupsWith(0), [2])
  assert.is(cluster.put('f', 'new').type, 'ok')
  cluster.isCut = NO_CUT
  cluster.assertHealthy(KEYS.with(0, 'new'))
})

test('groups that are down must be named, and return with shards that moved between them unseen', () => {
  const cluster = VirtualCluster.filled()
  cluster.stop(3)
  cluster.move(0, 2)
  cluster.settle()
  cluster.put('f', 'new')
  cluster.stop(1)
  cluster.stop(2)
  cluster.startOn(0, null)
  cluster.start(3)
  const { absent, unlocated, newest } = preview(cluster)
  assert.equal([absent, unlocated.length, newest], [[1, 2], 6, 2])
  assert.match(rebuild(cluster, [1]).detail, /no report from group 2/)
  assert.is(rebuild(cluster, [1, 2]).config.shards[0], 1)
  cluster.start(1)
  cluster.pass(10_000)
  cluster.start(2)
  cluster.assertHealthy(KEYS.with(0, 'new'))
})

test('a group that missed the rebuild is not accepted without its data', () => {
  const cluster = VirtualCluster.filled()
  const real = cluster.copyOf(2)
  cluster.startOn(2, null)
  cluster.startOn(0, null)
  assert.is(preview(cluster).groups[1].state, 'empty')
  rebuild(cluster, [2])
  cluster.until('its data is missed', () => cluster.status(2).isDataMissing)
  cluster.startOn(2, real)
  cluster.assertHealthy()
})

test('a rolled-back shardmaster that has reused a number is detected, and tells the groups nothing', () => {
  const cluster = VirtualCluster.filled()
  const stale = cluster.copyOf(0)
  cluster.move(0, 2)
  cluster.settle()
  cluster.isCut = () => true
  cluster.startOn(0, stale)
  cluster.move(3, 1)
  cluster.move(4, 1)
  cluster.isCut = NO_CUT
  cluster.until('it notices', () => cluster.status(0).isDataMissing)
  assert.is(cluster.status(1).config, 3)
  rebuild(cluster)
  cluster.assertHealthy()
})

test('empty shardmasters upgrade the groups only once they are rebuilt', () => {
  const cluster = atVersion6()
  cluster.startOn(0, null)
  cluster.pass(15_000)
  for (const gid of [1, 2, 3])
    assert.is(
      cluster.nodes.get(gid).core.status({ micros: cluster.ms * 1000, wallMs: 0 }).rules.current,
      6,
    )
  rebuild(cluster)
  cluster.assertHealthy()
})

test('rebuilds amid random moves and partitions lose no write and give no shard two owners', () => {
  const first = Number(process.env.SEED ?? 1)
  for (let seed = first; seed < first + Number(process.env.REBUILD_SEEDS ?? sized(2, 10)); seed++) {
    try {
      runRandomly(new Random(seed, 'rebuild'))
    } catch (cause) {
      throw new Error(`seed ${seed}: ${cause.message} ${cause.details ?? ''}`, { cause })
    }
  }
})

function runRandomly(random): void {
  const below = (count: number) => Math.floor(random.next() * count)
  const cluster = VirtualCluster.filled({ wholeShardBytes: below(2) * 1_000 })
  const values = [...KEYS]
  for (let round = 0; round < 3; round++) {
    for (let step = 0; step < 8; step++) {
      const [shard, gid, kind] = [below(KEYS.length), 1 + below(3), below(6)]
      if (kind === 0) cluster.join(gid)
      else cluster.change(kind === 1 ? { op: 'leave', gid } : { op: 'move', shard, gid })
      cluster.pass(below(500))
      const cuts = new Set([1, 2, 3].map(() => `${below(4)} ${1 + below(3)}`))
      cuts.delete('0 1')
      cluster.isCut = (from, to) => cuts.has(`${from} ${to}`)
      for (const one of KEYS.keys()) assert.ok(cluster.groupsWith(one).length <= 1)
      const value = `${round}.${step}`
      if (cluster.put(KEYS[shard], value).type === 'ok') values[shard] = value
    }
    cluster.startOn(0, null)
    assert.ok(rebuild(cluster, [2, 3]).isNew)
  }
  cluster.isCut = NO_CUT
  cluster.join(1)
  cluster.assertHealthy(values)
}

test.run()
