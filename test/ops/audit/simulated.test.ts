// The audit beside simulated clusters: silent through faults and repairs, and not through a forced
// recovery without a ticket, which reconciles nothing before it serves.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Admin } from '../../simulation/admin.ts'
import { SimulatedAudit } from '../../simulation/audit.ts'
import { Cluster, newIncarnation } from '../../simulation/cluster.ts'
import { CALM } from '../../simulation/network.ts'
import { drawOptions } from '../../simulation/options.ts'
import { playSeed } from '../../simulation/play.ts'
import { Random } from '../../support/random.ts'
import { sized } from '../../support/size.ts'

const test = suite('the audit of simulated clusters')
const LIGHT = { isSingle: false, isLight: true, seconds: 4 }

/** Two groups, with shard 0 in group 1. Only the audit watches them. */
function startCluster(seed: number, audit: SimulatedAudit) {
  const ignore = () => {}
  const hooks = [
    'onStart',
    'onRecovered',
    'onWiped',
    'onCrash',
    'onDurable',
    'onSend',
    'onEvent',
    'onStep',
  ]
  const cut = new Set<number>()
  const cluster = new Cluster(
    {
      ...drawOptions(seed, LIGHT),
      ...{ kind: 'sharded', groups: 2, shardmasters: 3, weather: CALM, audit },
    },
    {
      watcher: Object.fromEntries(hooks.map(name => [name, ignore])),
      isConnected: (from, to) => cut.has(from.address.gid) === cut.has(to.address.gid),
    },
  )
  cluster.shards.onConfig = ignore
  const random = new Random(seed, 'test')
  const admin = new Admin(cluster, random)
  const wait = () => cluster.world.runTo(cluster.world.now + 4_000_000)
  const change = request => {
    let reply = null
    admin.change(request, found => {
      reply = found
    })
    wait()
    assert.is(reply?.type, 'config', JSON.stringify(reply))
  }
  /** Replica 0 misses a move of shard 0, and then continues alone. */
  const recoverStale = (gid: number) => {
    const [survivor, ...lost] = cluster.group(gid)
    survivor.crash()
    change({ op: 'move', shard: 0, gid: 2 })
    for (const node of lost) node.crash()
    cut.add(gid)
    survivor.incarnation = newIncarnation(random)
    survivor.beforeStart = () => ({ isForcedRecovery: true, recovery: null })
    survivor.start()
    wait()
  }
  for (const node of cluster.nodes) node.clock.jumpWall(random.between(-3_600_000, 3_600_000))
  cluster.startAll()
  for (const gid of [1, 2]) change({ op: 'join', gid, servers: cluster.servers(gid) })
  return { cluster, recoverStale }
}

const summaries = (audit: SimulatedAudit) => audit.finish().violations.map(({ summary }) => summary)

test('a survivor that missed a move is found serving the shard beside its new owner', () => {
  const audit = new SimulatedAudit(1, 0)
  startCluster(1, audit).recoverStale(1)
  assert.equal(summaries(audit), ['Groups 1 and 2 served shard 0 at the same time.'])
})

test('a cluster that is reset under the same archive is no fork', () => {
  const audit = new SimulatedAudit(1, 0)
  for (const seed of [1, 2]) {
    startCluster(seed, audit)
    assert.equal(summaries(audit), [])
  }
  const { checks, logs } = audit.finish()
  assert.equal([logs.length, checks.find(({ check }) => check === 'configuration').checked], [6, 4])
})

test('a leader attests no later time than a quorum has confirmed', () => {
  const audit = new SimulatedAudit(1, 0)
  const { cluster } = startCluster(1, audit)
  const leader = cluster.leader(1)
  const isConfirmedAfterLoss = cluster
    .group(1)
    .filter(node => node !== leader)
    .map(follower => {
      assert.is(follower.attest(), null)
      follower.crash()
      const lostAt = leader.clock.micros()
      cluster.world.runTo(cluster.world.now + 1.5 * cluster.options.settings.heartbeat)
      return leader.attest().confirmedAt > lostAt
    })
  audit.finish()
  assert.equal(isConfirmedAfterLoss, [true, false])
})

for (const hasOperator of [false, true]) {
  test(`the audit finds nothing through ${hasOperator ? 'disasters and their repair' : 'faults'}`, async () => {
    for (const seed of sized([1], [1, 2])) {
      const { violation, counters } = await playSeed(seed, {
        ...LIGHT,
        hasOperator,
        hasAudit: true,
      })
      assert.is(violation, null, `seed ${seed}: ${violation}`)
      for (const check of ['quorum', 'ownership', 'configuration', 'state']) {
        assert.ok(counters.get(`audit: ${check} checked`) > 0, `seed ${seed}: ${check}`)
      }
    }
  })
}

test.run()
