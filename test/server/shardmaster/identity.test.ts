import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { clusterTag } from '../../../server/http/watch/cursor.ts'
import { VirtualCluster } from '../../support/core/virtual-cluster.ts'

const test = suite("the cluster's identity")
const GIDS = [0, 1, 2, 3]
const REBUILD = { type: 'rebuild', without: [], servers: [], actor: '', reason: '' }
const restore = (cluster, step, more = {}) =>
  cluster.change({ op: 'restore', step, backup: 'a'.repeat(64), version: 0, ...more })

/** All nodes support version 4, and the upgrade is not finished. */
function atVersion3() {
  const cluster = VirtualCluster.filled({ rules: RULES.slice(0, 4) })
  cluster.rules = [...RULES]
  for (const gid of GIDS) cluster.start(gid)
  return cluster
}

function finishUpgrade(cluster) {
  const finish = () => cluster.ask(0, { type: 'finishUpgrade', without: [] })
  cluster.until('it is upgraded', () => finish().upgrade?.rules === RULES.length - 1)
}

const SURVIVED = {
  'a restart': cluster => {
    for (const gid of GIDS) cluster.start(gid)
  },
  'the loss of the shardmasters': cluster => {
    cluster.startOn(0, null)
    assert.is(cluster.ask(0, REBUILD).config.cause.op, 'rebuild')
  },
  'a forced recovery of the shardmasters': cluster => {
    cluster.start(0, { isForcedRecovery: true })
    assert.is(cluster.ask(0, REBUILD).config.cause.op, 'rebuild')
  },
  'a group that begins empty': cluster => {
    cluster.startOn(2, null, { mayBeginEmpty: true })
    cluster.until('it is decided', () => cluster.latest.cause.op === 'recover')
  },
  'a restore': cluster => {
    restore(cluster, 'begin', { source: 'old' })
    assert.is(restore(cluster, 'finish').config.restore.source, 'old')
  },
}

for (const [event, cause] of Object.entries(SURVIVED)) {
  test(`the identity survives ${event}`, () => {
    const cluster = VirtualCluster.filled()
    const { identity } = cluster.latest
    assert.ok(identity.bornAt > 0)
    cause(cluster)
    assert.equal(cluster.move(0, 2).config.identity, identity)
  })
}

test('a cluster that is created again gets another identity, and other cursors', () => {
  const cluster = VirtualCluster.filled()
  const { identity } = cluster.latest
  for (const gid of GIDS) cluster.startOn(gid, null)
  const next = cluster.join(1).config.identity
  assert.is.not(next.id, identity.id)
  assert.is(new Set([identity, next, undefined].map(one => clusterTag('prod', one))).size, 3)
})

test('an upgraded cluster gets its identity with the next change, and keeps its cursors', () => {
  const cluster = atVersion3()
  assert.is(cluster.move(0, 2).config.identity, undefined)
  assert.match(restore(cluster, 'begin', { source: 'old' }).detail, 'needs cluster version 4')
  finishUpgrade(cluster)
  cluster.pass(30_000)
  const { identity } = cluster.move(0, 1).config
  assert.equal([identity.bornAt, clusterTag('prod', identity)], [0, clusterTag('prod')])
  cluster.assertHealthy()
})

test('a group that lags in the upgrade keeps adopting configurations', () => {
  const cluster = atVersion3()
  cluster.isCut = (_from, to, { type }) => to === 2 && type === 'clusterRules'
  finishUpgrade(cluster)
  cluster.pass(30_000)
  const { num, identity } = cluster.move(3, 1).config
  assert.is(identity, undefined)
  cluster.until('it is adopted', () => cluster.status(2).config === num)
})

test('a group stores no identity below cluster version 4', () => {
  const cluster = new VirtualCluster()
  cluster.isCut = (_from, _to, { type }) => type === 'clusterRules'
  for (const gid of [0, 1]) cluster.start(gid)
  cluster.join(1)
  cluster.pass(5_000)
  assert.is(cluster.status(1).config, 0)
  cluster.isCut = () => false
  cluster.settle()
})

test.run()
