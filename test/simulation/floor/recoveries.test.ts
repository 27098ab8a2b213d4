// A recorded cluster below the floor has lost a majority of one group, and is recovered by force.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FLOOR_VERSION, RULES } from '../../../server/base/rules.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { ticketOf } from '../../../server/shardkv/recovery/ticket.ts'
import { Random } from '../../support/random.ts'
import { Admin } from '../admin.ts'
import { Cluster, newIncarnation } from '../cluster.ts'
import { CALM } from '../network.ts'
import type { AnyNode, SpecialStart } from '../node.ts'
import { drawOptions } from '../options.ts'
import { RECORDED, type Recording } from './recordings.ts'
import { loadDisks, recordingOf } from './run-seed.ts'

const test = suite('forced recoveries below the floor')
const SECOND = 1_000_000
/** The oracles know one log for each group. */
const UNWATCHED = { watcher: new Proxy({}, { get: () => () => {} }), isConnected: () => true }

/** Of group `gid`, only the replica with the longest log starts. */
function bereft(recording: Recording, gid: number) {
  const options = {
    ...drawOptions(1, { isSingle: false, seconds: 8, isLight: true }),
    ...RECORDED,
    kind: 'sharded',
    shardmasters: 3,
    weather: CALM,
    rules: RULES,
    settings: { ...DEFAULT_SETTINGS, membersWindow: recording.membersWindow },
  } as const
  const cluster = new Cluster(options, UNWATCHED)
  cluster.shards.onConfig = () => {} // as the other oracles
  cluster.world.pollEvery = 50_000
  loadDisks(cluster, recording)
  const [survivor, ...lost] = cluster
    .group(gid)
    .sort((one, other) => other.disk.recordCount - one.disk.recordCount)
  for (const node of lost) node.isOff = true
  cluster.startAll()
  return { cluster, survivor, admin: new Admin(cluster, new Random(1, 'admin')) }
}

function restartAlone(survivor: AnyNode, recovery: SpecialStart['recovery']): void {
  survivor.crash()
  survivor.incarnation = newIncarnation(new Random(1, 'survivor'))
  survivor.beforeStart = () => ({ isForcedRecovery: true, recovery })
  survivor.start()
}

/** Repeats a change until it is not refused. */
function change(cluster: Cluster, admin: Admin, wanted) {
  const { world } = cluster
  let reply = null
  const ask = () =>
    admin.change(wanted, answer => {
      reply = answer
      if (answer.type !== 'config') world.after(SECOND, ask)
    })
  ask()
  world.runWhile(() => reply?.type === 'config', world.now + 30 * SECOND)
  assert.is(reply?.type, 'config', reply?.detail)
  return reply.config
}

/** Every move ends, so each group has taken part at the floor. */
function assertAllShardsGoTo(cluster: Cluster, admin: Admin, gid: number): void {
  const { world } = cluster
  const moves = [...Array(RECORDED.shardCount).keys()].map(shard => ({ shard, gid }))
  change(cluster, admin, { op: 'join', gid, servers: cluster.servers(gid) })
  change(cluster, admin, { op: 'moves', moves, pin: null })
  const status = () => cluster.leader(gid)?.status()
  const served = () =>
    status()?.machine.shards.filter(
      one => one.phase === 'serving' && !one.isLost && !one.isSuspended,
    )
  world.runWhile(() => served()?.length === moves.length, world.now + 60 * SECOND)
  assert.is(served()?.length, moves.length, JSON.stringify(status()?.machine.shards))
  assert.is(status().rules.current, FLOOR_VERSION)
}

for (const version of [0, 2, 5]) {
  test(`a group at version ${version} is recovered, and hands over its shards`, () => {
    const { cluster, survivor, admin } = bereft(recordingOf(version), 1)
    const { formation, replica, rules } = survivor.status()
    const decision = change(cluster, admin, { op: 'recover', gid: 1, replica, formation })
    assert.is(survivor.status().rules.current, rules.current, 'alone, it has not raised itself')
    restartAlone(survivor, ticketOf(decision))
    assertAllShardsGoTo(cluster, admin, 2)
  })

  test(`shardmasters at version ${version} are recovered, and move shards`, () => {
    const { cluster, survivor, admin } = bereft(recordingOf(version), 0)
    restartAlone(survivor, null)
    assertAllShardsGoTo(cluster, admin, 2)
  })
}

test.run()
