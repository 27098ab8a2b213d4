import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../../server/base/rules.ts'
import { clusterTag } from '../../../server/http/watch/cursor.ts'
import { fixedRules } from '../../support/core/fixed-rules.ts'
import { VirtualCluster } from '../../support/core/virtual-cluster.ts'
import { Group } from './group.ts'

const test = suite("the cluster's identity")
const GIDS = [0, 1, 2, 3]
const REBUILD = { type: 'rebuild', without: [], servers: [], actor: '', reason: '' }
const restore = (cluster, step, more = {}) =>
  cluster.change({ op: 'restore', step, backup: 'a'.repeat(64), version: 0, ...more })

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
  const masters = new Group()
  masters.rules = fixedRules(RULES[3])
  masters.begin().join(1)
  masters.rules = fixedRules(RULES[6])
  const context = masters.first.context.bind(masters.first)
  masters.first.context = () => ({ ...context(), life: 'log' })
  assert.is(masters.query().identity, undefined)
  masters.first.receive(
    { gid: 1, replica: 0 },
    { type: 'groupRules', gid: 1, rules: 6, members: [] },
  )
  const { identity } = masters.join(2).config
  assert.equal([identity.bornAt, clusterTag('prod', identity)], [0, clusterTag('prod')])
})

test.run()
