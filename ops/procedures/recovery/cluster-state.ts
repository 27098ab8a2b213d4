// Reads what the preview of a recovery rests on. Shardmasters without a majority serve no
// linearizable read, so it then takes what a survivor has applied.

import { HISTORY_MAX } from '../../../server/base/limits.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import type { ShardmasterClient } from '../../../server/client/shardmaster/client.ts'
import type { ConfigView } from '../../../server/client/shardmaster/config-decode.ts'
import { placesOf } from '../../../server/shardmaster/config/config.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { FleetView, MachineView } from '../../../server/shardmaster/fleet/view.ts'
import { type NodeView, nodeViews, readStatus } from '../../cluster-state/cluster-view.ts'
import { leaderOf } from '../../cluster-state/model/leader.ts'
import { agentsAmong } from '../../cluster-state/reach/agent-states.ts'
import {
  type Observer,
  outOfReachIn,
  REACH_ADVICE,
  reachText,
} from '../../cluster-state/reach/out-of-reach.ts'

export type ClusterAccess = Observer & { readonly shardmasters: ShardmasterClient }

export type ClusterState = {
  /** Base URLs by gid and replica id, also of the shardmasters and of groups that have left. */
  readonly groups: ConfigView['groups']
  /** The gids that have not left. */
  readonly present: readonly number[]
  /** Newest first. */
  readonly configs: readonly ConfigView[]
  /** The registered machines that are not retired. */
  readonly machines: readonly MachineView[]
  /** The ids of the machines whose agent responds although none of their replicas does. */
  readonly awake: readonly string[]
  /** The controller is paused. */
  readonly isPaused: boolean
  /** The replicas in `groups`, and all other replicas of groups that agents run. */
  readonly views: readonly NodeView[]
}

const FLEET_VERSION = 4
const SECOND_TRY_MS = 5_000

/** Rejects with a ShardglassError if no shardmaster responds, or if a replica is out of reach. */
export async function readCluster(
  access: ClusterAccess,
  { hasHistory = true } = {},
): Promise<ClusterState> {
  const { shardmasters, token } = access
  const members = await shardmasters.members()
  const listed = Object.values(members).flat().filter(Boolean)
  const first = await withSecondTry(await nodeViews([...new Set(listed)], token), members, token)
  await requireReach(access, first)
  const masters = first.filter(({ status }) => status?.gid === 0)
  const configs = hasHistory ? await historyAt(shardmasters, masters) : []
  const fleet = await fleetAt(shardmasters, masters)
  const machines = fleet?.machines.filter(({ state }) => state !== 'retired') ?? []
  const isPaused = fleet !== null && fleet.pausedBy !== null
  const groups = { ...everyGroupIn(configs), ...members }
  const running = machines.flatMap(machine =>
    machine.replicas
      .filter(({ gid, order }) => gid !== 0 && order === 'run')
      .map(entry => urlAt(machine, portIndexOf(entry))),
  )
  const all = new Set([...Object.values(groups).flat(), ...running])
  const others = [...all].filter(url => url !== '' && !listed.includes(url))
  const views = [...first, ...(await nodeViews(others, token))]
  const present = Object.keys(members).map(Number)
  const awake = await awakeAmong({ machines, present, views })
  return { groups, present, configs, machines, awake, isPaused, views }
}

/** After a machine's start, its agent responds some seconds before the replicas of its groups. */
async function awakeAmong({
  machines,
  present,
  views,
}: Pick<ClusterState, 'machines' | 'present' | 'views'>): Promise<readonly string[]> {
  const responding = views.flatMap(({ url, status }) => (status === null ? [] : url))
  const asked = machines
    .filter(({ replicas }) => replicas.some(({ gid }) => present.includes(gid)))
    .map(async machine => (await agentsAmong([machine], responding)).map(() => machine.id))
  return (await Promise.all(asked)).flat()
}

/** Rejects if a preview would give up replicas only because this process cannot reach them. */
export async function requireReach(observer: Observer, views: readonly NodeView[]): Promise<void> {
  const urls = await outOfReachIn(observer, views)
  if (urls.length === 0) return
  const detail = `${reachText(urls)} ${REACH_ADVICE}`
  throw new ShardglassError({ code: 'unreachable', detail, outcome: 'not_applied' })
}

/**
 * Reads again the replicas that timed out though another one of their group is ready. They may only
 * be slow, and the preview would offer to recover a group that has a majority.
 */
async function withSecondTry(
  views: readonly NodeView[],
  groups: ConfigView['groups'],
  token: string,
): Promise<readonly NodeView[]> {
  const ready = views.flatMap(({ status }) => (status?.isReady ? (groups[status.gid] ?? []) : []))
  const call = { token, timeoutMs: SECOND_TRY_MS }
  return Promise.all(
    views.map(view =>
      view.error === 'timeout' && ready.includes(view.url) ? readStatus(view.url, call) : view,
    ),
  )
}

async function historyAt(
  shardmasters: ShardmasterClient,
  masters: readonly NodeView[],
): Promise<readonly ConfigView[]> {
  // A leader that has just lost its majority does not know it yet.
  const voters = leaderOf('0', masters)?.status?.members.length ?? Number.POSITIVE_INFINITY
  if (masters.length === 0 || masters.length * 2 > voters) return shardmasters.history(HISTORY_MAX)
  const configs: ConfigView[] = []
  let num = Math.max(...masters.map(({ status }) => status?.machine.config ?? -1))
  // Any shardmaster serves a configuration that it has. Those before a rebuild may be lost.
  while (num >= 0 && configs.length < HISTORY_MAX && configs.at(-1)?.cause.op !== 'rebuild') {
    configs.push(await shardmasters.query(num--))
  }
  return configs
}

async function fleetAt(
  shardmasters: ShardmasterClient,
  masters: readonly NodeView[],
): Promise<FleetView | null> {
  if (!masters.some(({ status }) => (status?.rules?.current ?? 0) >= FLEET_VERSION)) return null
  return shardmasters.machines(0, { isStale: true })
}

/** Each group's latest addresses in `configs`. A group that has left may still hold shards. */
function everyGroupIn(configs: readonly ConfigView[]): ConfigView['groups'] {
  const groups: Record<string, readonly string[]> = {}
  for (const config of configs) {
    for (const gid of Object.keys(config.groups))
      groups[gid] ??= placesOf(config, Number(gid)) ?? []
  }
  return groups
}
