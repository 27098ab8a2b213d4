// Forwarded reads in the simulation, at a leader that was deposed and does not know it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SETTINGS } from '../../server/paxos/settings.ts'
import { checkHistory } from '../lab/history/checker.ts'
import { Random } from '../support/random.ts'
import { Clerk } from './clerk.ts'
import { Cluster } from './cluster.ts'
import { CALM } from './network.ts'
import { drawOptions } from './options.ts'

const test = suite('forwarded reads')
const SECOND = 1_000_000

test('forwarded reads stay linearizable while two replicas think that they lead', () => {
  const cluster = new Cluster({
    ...drawOptions(1, { isSingle: true, seconds: 20 }),
    ...{ kind: 'register', shardmasters: 0, replicas: 3, spares: 0 },
    ...{ weather: CALM, settings: DEFAULT_SETTINGS },
  })
  const { world, network } = cluster
  const history = []
  const clerk = new Clerk({
    ...{ world, history, name: 'c', random: new Random(1, 'clerk'), place: cluster.newPlace() },
    ...{ gids: [1], replicas: 3, shardCount: 1, stray: 1 },
    ...{ attemptTimeout: SECOND / 10, giveUpAfter: 20 * SECOND },
    call: (from, target, request, done) =>
      cluster.callKv(from, target, cluster.forwarded(1, request), done),
  })
  const reach = condition => assert.ok(world.runWhile(condition, world.now + 30 * SECOND))
  const writeAndRead = value => {
    const put = { op: 'put', value, condition: { type: 'none' } }
    for (const action of [put, ...Array(40).fill({ op: 'get' })]) {
      clerk.run('k', action, outcome => assert.is(outcome?.type, 'ok'))
      reach(() => !clerk.isBusy)
    }
  }
  cluster.startAll()
  writeAndRead('old')

  // With its clock almost stopped, the leader does not notice that it is cut off.
  const deposed = cluster.leader(1)
  deposed.clock.setRate(0.001)
  for (const { place } of cluster.nodes) {
    network.cut(place, deposed.place)
    network.cut(deposed.place, place)
  }
  writeAndRead('new')
  assert.is(deposed.status().role, 'leader')
  assert.ok(world.counters.has('reads: by voucher'))
  assert.is(checkHistory(history).type, 'linearizable')
})

test.run()
