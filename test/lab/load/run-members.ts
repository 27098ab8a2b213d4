// npm run lab -- members [--help]: what clients feel while machines are replaced. First a follower in a group that holds
// all data, then every machine of the cluster, one after the other, while shards move; puts of random keys go on all
// the time. Restarts are a control: new processes are slow and take the cores from the others, whether members change
// or not.

import { join } from 'node:path'
import { columns, type NodeView } from '../../../ops/views/cluster-view.ts'
import { assert } from '../../../server/base/assert.ts'
import type { ChaosCluster } from '../chaos/cluster.ts'
import { command, eventually, pause } from '../chaos/command.ts'
import type { Member } from '../chaos/member.ts'
import { commandOf } from '../launcher.ts'
import { coresFromNow, coresHead } from './headroom.ts'
import { GIVE_UP_MS, onCluster } from './on-cluster.ts'
import { OpenPuts, putsHead, putsOptions } from './open-puts.ts'
import { SteadyMoves } from './steady-moves.ts'

const QUIET_MS = 20_000
/** About as long as all replacements take: rare delays then count alike. */
const CONTROL_MS = 100_000
const CHANGE_MS = 1_800_000
const LOOK_MS = 500
const GROUPS = 2
const HEAD = [...putsHead, 'moves', ...coresHead]

const options = putsOptions('npm run lab -- members', {
  'new-id': 'the first change alone, by shardctl members replace',
  restarts: 'at last every node is only restarted, at the same pace',
})
const isNewId = options.has('new-id')

/** It is stopped as an operator does it, if it still runs, and another machine takes its place and its id. */
async function replace(cluster: ChaosCluster, gone: Member): Promise<number> {
  await gone.kill('SIGTERM')
  return await secondsToVote(cluster, await cluster.replace(gone))
}

/** By `shardctl members replace`, which gives the successor another id. */
async function replaceByCommand(cluster: ChaosCluster, gone: Member): Promise<number> {
  const successor = await cluster.grow(gone.gid)
  cluster.forget(gone)
  const [program, ...shardctl] = commandOf('ops/shardctl.js')
  const access = ['--shardmasters', cluster.urls(0).join(','), '--token', cluster.token]
  const change = ['members', 'replace', `${gone.gid}/${gone.fields.replica}`, successor.url]
  const startedAt = performance.now()
  await command(program, [...shardctl, ...access, ...change])
  await secondsToVote(cluster, successor)
  return (performance.now() - startedAt) / 1_000
}

/** Starts it. Until it votes, and others look for it there, no other one may go. */
async function secondsToVote(cluster: ChaosCluster, successor: Member): Promise<number> {
  const masters = cluster.shardmasters(GIVE_UP_MS)
  const startedAt = performance.now()
  successor.start()
  const doesVote = await eventually(
    async () => {
      const [view] = await cluster.views([successor])
      if (!['leader', 'follower'].includes(String(view?.status?.role))) return false
      return (await masters.members())[String(successor.gid)]?.includes(successor.url) === true
    },
    CHANGE_MS,
    LOOK_MS,
  )
  if (!doesVote) throw new Error(`${successor.name} got no vote: ${successor.output.slice(-500)}`)
  return (performance.now() - startedAt) / 1_000
}

/** Takes so many seconds at least. */
async function restart(cluster: ChaosCluster, member: Member, seconds: number): Promise<void> {
  await member.kill('SIGTERM')
  member.start()
  await pause(1_000 * seconds)
  if (!(await cluster.ready(CHANGE_MS))) throw new Error(`${member.name} does not get ready`)
}

/** The order in which an operator replaces a group: its leader last, so that it changes leaders once. */
async function followersFirst(cluster: ChaosCluster, gid: number): Promise<readonly Member[]> {
  const group = cluster.group(gid)
  const views = await cluster.views(group)
  const leaders = group.filter((_, index) => views[index]?.status?.role === 'leader')
  return [...group.filter(member => !leaders.includes(member)), ...leaders]
}

/** Seconds that a plain copy of its data takes, until it is on the disk. */
async function copyingSeconds({ fields }: Member, folder: string): Promise<number> {
  const startedAt = performance.now()
  await command('cp', ['-r', fields.folder, join(folder, 'copy')])
  await command('sync', ['-f', folder])
  return (performance.now() - startedAt) / 1_000
}

/** One after the other: to ask all at once would take the cores for longer than a put lasts. */
async function readyView(cluster: ChaosCluster, gid: number): Promise<NodeView | null> {
  for (const member of cluster.group(gid).filter(({ isRunning }) => isRunning)) {
    const [view] = await cluster.views([member])
    if (view?.status?.isReady === true) return view
  }
  return null
}

async function oneByOne(
  cluster: ChaosCluster,
  change: (member: Member) => Promise<unknown>,
): Promise<void> {
  for (const gid of [0, 1, GROUPS]) {
    for (const member of await followersFirst(cluster, gid)) await change(member)
  }
}

async function measureOne(cluster: ChaosCluster, load: OpenPuts, folder: string): Promise<void> {
  const rows = [await load.during(QUIET_MS, 'one group')]
  const [follower] = await followersFirst(cluster, 1)
  assert(follower !== undefined, 'a group has replicas')
  // A row of its own: here the memory of the lost machine is that of all others, and a host may stall them all
  // while it takes gigabytes back.
  await follower.kill('SIGTERM')
  rows.push(await load.during(2 * QUIET_MS, 'a follower is stopped'))
  const voted = await (isNewId ? replaceByCommand : replace)(cluster, follower)
  rows.push(load.row('it is replaced'))
  rows.push(await load.during(QUIET_MS, 'afterwards'))
  // Last: it keeps the disk from all others for longer than it lasts.
  const copied = await copyingSeconds(follower, folder)
  rows.push(load.row('beside cp of its data'))
  console.log(columns([putsHead, ...rows]))
  console.log(
    `the replica voted after ${voted.toFixed(1)} s; cp of its data: ${copied.toFixed(1)} s`,
  )
}

async function measureAll(cluster: ChaosCluster, load: OpenPuts): Promise<void> {
  const masters = cluster.shardmasters(GIVE_UP_MS)
  await load.during(QUIET_MS / 2, 'what is left of the copy')
  await masters.join(GROUPS, cluster.urls(GROUPS))
  const viewOf = (gid: number) => readyView(cluster, gid)
  const moves = new SteadyMoves({ masters, gids: [1, GROUPS], viewOf, lookMs: LOOK_MS })
  if (!(await eventually(() => moves.count > 0, CHANGE_MS))) throw new Error('no shard moves')
  load.row('group 2 joins')
  const rowOf = async (name: string, work: () => Promise<void>): Promise<readonly string[]> => {
    const [cores, before] = [coresFromNow(), moves.count]
    await work()
    return [...load.row(name), String(moves.count - before), ...cores()]
  }
  const seconds: number[] = []
  const rows = [
    await rowOf('shards move', () => pause(CONTROL_MS)),
    await rowOf('and every machine is replaced', () =>
      oneByOne(cluster, async member => seconds.push(await replace(cluster, member))),
    ),
    await rowOf('the new nodes warm up', () => pause(QUIET_MS)),
    await rowOf('shards move, afterwards', () => pause(CONTROL_MS)),
  ]
  if (options.has('restarts')) {
    const restartOne = (member: Member) => restart(cluster, member, seconds.shift() ?? 0)
    rows.push(await rowOf('and every node is restarted', () => oneByOne(cluster, restartOne)))
  }
  await moves.end()
  console.log(columns([HEAD, ...rows]))
}

await onCluster(async (cluster, folder) => {
  const load = await OpenPuts.begin(cluster.clerk(GIVE_UP_MS), options)
  console.log(`${options.keys / 1_000} MB, ${load.rate} puts a second`)
  await load.during(QUIET_MS / 2, 'warm up')
  await measureOne(cluster, load, folder)
  if (!options.isOne && !isNewId) await measureAll(cluster, load)
  load.stop()
  for (const [reason, count] of load.reasons) console.log(`${count} failed: ${reason}`)
})
