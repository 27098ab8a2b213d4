// Wrote recordings.json.br. It needs a core that serves below the floor, so it runs only in a
// checkout of b931c1ab, with this folder copied there:
//
//   node --import tsx test/simulation/floor/record.ts
//
// Each recording is a cluster that loses its power while a shard moves and, from cluster version 2
// on, a transaction holds locks.

import { writeFileSync } from 'node:fs'
import { brotliCompressSync } from 'node:zlib'
import { RULES } from '../../../server/base/rules.ts'
import { encodeRecord } from '../../../server/paxos/record.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { lockRange } from '../../../server/shardkv/layout.ts'
import { Random } from '../../support/random.ts'
import { Admin } from '../admin.ts'
import { Bank } from '../bank.ts'
import { randomAction } from '../clerk.ts'
import type { Cluster } from '../cluster.ts'
import { CALM } from '../network.ts'
import type { AnyNode } from '../node.ts'
import { drawOptions } from '../options.ts'
import { Run } from '../run-seed.ts'
import { type OpenCall, RECORDED, RECORDINGS_FILE, type Recording } from './recordings.ts'

const PER_VERSION = 3
const SECOND = 1_000_000

function newRun(version: number, seed: number): Run {
  const drawn = drawOptions(seed, { isSingle: false, seconds: 8, isLight: true })
  return new Run({
    ...drawn,
    ...RECORDED,
    isLight: false,
    upgradesFrom: version,
    rules: RULES,
    settings: { ...DEFAULT_SETTINGS, membersWindow: drawn.settings.membersWindow },
    shardkv: { ...drawn.shardkv, handoffChunkBytes: 30, wholeShardBytes: 0 },
    segmentRecords: 1e9,
    syncMax: 10_000,
    drift: 0,
  })
}

/** Starts three clients, and returns their open calls. */
function startClients(run: Run, seed: number): ReadonlyMap<string, OpenCall> {
  const { world } = run.cluster
  const open = new Map<string, OpenCall>()
  for (const client of ['old1', 'old2', 'old3']) {
    const clerk = run.newClerk(client)
    const random = new Random(seed, client)
    const next = (number: number): void => {
      const key = random.pick(RECORDED.keys)
      const action = randomAction(random, { value: `${client}.${number}`, version: 1 })
      open.set(client, { client, number, key, action, calledAt: world.now })
      clerk.run(key, action, () => {
        open.delete(client)
        world.after(random.between(0, 30_000), () => next(number + 1))
      })
    }
    next(1)
  }
  return open
}

function hasLocks({ store }: AnyNode): boolean {
  const shards = [...Array(RECORDED.shardCount).keys()]
  return shards.some(shard => [...store.range(lockRange(shard))].length > 0)
}

function isBusy(cluster: Cluster, version: number): boolean {
  const leaders = [1, 2, 3].flatMap(gid => cluster.leader(gid) ?? [])
  const states = leaders.map(node => cluster.machineOf(node).state)
  return (
    states.some(({ moving }) => moving.size > 0) &&
    leaders.some(node => node.status()!.log.inFlight > 0) &&
    (version < 2 || leaders.some(hasLocks))
  )
}

function record(version: number, seed: number): Recording | null {
  const run = newRun(version, seed)
  const { cluster } = run
  const { world, shards } = cluster
  const random = new Random(seed, 'record')
  const admin = Object.assign(new Admin(cluster, random), { name: 'old-admin' })
  const join = (gid: number, done: () => void) =>
    admin.change({ op: 'join', gid, servers: cluster.servers(gid) }, done)
  cluster.startAll()
  world.runTo(2 * SECOND)
  join(1, () => join(2, () => admin.wander({ every: 150_000, until: 9 * SECOND })))
  const open = startClients(run, seed)
  for (const name of ['old-bank1', 'old-bank2'])
    new Bank(world, new Random(seed, name), run.newClerk(name, [])).open()
  world.runTo(3 * SECOND)
  // One replica falls behind its group, or a whole group behind the configurations.
  const lagging = seed % 2 === 0 ? cluster.group(3) : [random.pick(cluster.nodes)]
  for (const node of lagging) node.crash()
  cluster.network.weather = { ...CALM, delayMax: 10_000, loss: 0.05 }
  world.runTo(3 * SECOND + random.between(0, SECOND))
  world.pollEvery = 3_000
  if (!world.runWhile(() => isBusy(cluster, version), 6 * SECOND)) return null
  for (const node of cluster.nodes) node.crash()
  const replicas = cluster.nodes.map(({ incarnation, disk }) => {
    const { records } = disk.open()
    return {
      incarnation,
      records: records.map(one => Buffer.from(encodeRecord(one)).toString('latin1')),
    }
  })
  const { configs, serving, looked, frozen } = shards
  return {
    version,
    endedAt: world.now,
    membersWindow: cluster.options.settings.membersWindow,
    replicas,
    history: run.history,
    open: [...open.values()],
    shards: {
      configs: [...configs.values()],
      serving: [...serving],
      looked: [...looked],
      frozen: [...frozen],
    },
  }
}

const recordings: Recording[] = []
for (let version = 0, seed = 1; version < 6; seed++) {
  const recording = record(version, seed)
  if (recording !== null && recordings.push(recording) % PER_VERSION === 0) version += 1
}
writeFileSync(RECORDINGS_FILE, brotliCompressSync(JSON.stringify(recordings)))
