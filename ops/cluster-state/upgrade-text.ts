// Describes an upgrade for the terminal: the cluster version that each replica supports, and what
// to do next. Fields named `rules` hold the cluster version in use; `newest` and `knows` hold the
// highest one supported.

import type { Address } from '../../server/base/contract.ts'
import { FLOOR_VERSION } from '../../server/base/rules.ts'
import { isFinished, type UpgradeState } from '../../server/client/shardmaster/upgrade-state.ts'
import { columns, type NodeView } from './cluster-view.ts'

/** GROUP/REPLICA → the replica's name. One that is missing goes by its id. */
export type NamesById = ReadonlyMap<string, string>

export const NO_ROLLBACK =
  'older releases cannot open this data afterwards, so rollback is impossible'

/** The complete output of `shardctl upgrade`. `excluded` are the words for `state.without`. */
export function upgradeText(
  state: UpgradeState,
  views: readonly NodeView[],
  names?: NamesById,
  excluded = state.without,
): string {
  const { rules, newest, groups } = state
  const used = new Set(groups.flatMap(({ members }) => members.map(({ replica }) => replica)))
  const ids = [...used].sort((one, other) => one - other)
  const headings = ids.map(replica => `REPLICA ${replica}`)
  const rows = groups.map(({ gid, rules, members }) => [
    gid === 0 ? 'masters' : String(gid),
    String(rules ?? '-'),
    ...ids.map(replica => {
      const knows = members.find(member => member.replica === replica)?.knows
      if (knows === undefined) return ''
      return knows === null ? reasonOf({ gid, replica }, newest, views) : `knows ${knows}`
    }),
  ])
  const head =
    rules < newest
      ? `the cluster is at version ${rules}; this release supports version ${newest}`
      : `the cluster is at version ${rules}, the latest that this release supports`
  const lost = excluded.length === 0 ? [] : [`not waited for: ${excluded.join(', ')}`]
  const table = columns([['GROUP', 'RULES', ...headings], ...rows])
  return [head, '', table, '', ...lost, ...nextLines(state, views, names)].join('\n')
}

/** What the upgrade is waiting for, and the next command to run. */
export function nextLines(
  state: UpgradeState,
  views: readonly NodeView[],
  names?: NamesById,
): readonly string[] {
  const { rules, newest, waitsFor, isHeld, startsInMs } = state
  if (isFinished(state)) return ['nothing to do']
  if (rules === newest)
    return [`${progressText(state)}; the others follow once their leaders respond`]
  if (waitsFor.length > 0) return waitingLines(waitsFor, newest, views, names)
  const start = isHeld ? 'the upgrade is on hold (--hold-upgrade)' : startText(startsInMs)
  return [
    `all replicas support cluster version ${newest}: ${start}. To upgrade now: shardctl upgrade finish`,
    'until then you can roll back to the previous release',
  ]
}

export function progressText({ groups, newest }: UpgradeState): string {
  const done = groups.filter(({ rules }) => rules !== null && rules >= newest).length
  return `${done} of ${groups.length} groups (including the shardmasters) are at cluster version ${newest}`
}

const NAMED_MAX = 20

/** Lists the replicas that block the upgrade, each with its remedy. */
export function waitingLines(
  waitsFor: readonly string[],
  newest: number,
  views: readonly NodeView[],
  names?: NamesById,
): readonly string[] {
  const shown = waitsFor.slice(0, NAMED_MAX).map(id => {
    const [address, name] = [addressOf(id), names?.get(id) ?? id]
    return { name, reason: reasonOf(address, newest, views), url: viewOf(address, views)?.url }
  })
  const lines = shown.map(({ name, reason, url }) => {
    return `waiting for ${name}${url === undefined ? '' : ` (${url})`}: ${REASONS[reason]}`
  })
  const more = waitsFor.length - shown.length
  if (more > 0) lines.push(`waiting for ${more} more`)
  const silent = shown.filter(({ reason }) => reason === 'silent').map(({ name }) => name)
  if (silent.length === 0) return lines
  const command = `shardctl upgrade finish --without ${silent.join(' ')}`
  return [...lines, `if the unreachable replicas are permanently lost: ${command}`]
}

/** What the replica itself shows, which the shardmasters may not have learned yet. */
export function waitReason(
  name: string,
  newest: number,
  views: readonly NodeView[],
): keyof typeof REASONS {
  return reasonOf(addressOf(name), newest, views)
}

function addressOf(name: string): Address {
  const [gid = 0, replica = 0] = name.split('/').map(Number)
  return { gid, replica }
}

/** Reasons why a leader may not know which cluster version a replica supports. */
const REASONS = {
  silent: 'it is unreachable',
  older: 'it runs an older release; start this one there',
  new: 'it has just started this release, which is detected within seconds',
} as const

/** One line for `shardctl status`; null if no upgrade is pending and no node is too old. */
export function upgradeLine(
  views: readonly NodeView[],
  label = (url: string): string => url,
): string | null {
  const known = views.filter(({ status }) => status !== null)
  const rules = Math.max(0, ...known.map(view => clusterVersionsOf(view).current))
  const newest = Math.max(0, ...known.map(view => clusterVersionsOf(view).newest))
  // A node that supports the floor refuses those that do not, also before it has reached it.
  const needed = newest > FLOOR_VERSION ? Math.max(rules, FLOOR_VERSION) : rules
  const old = known.filter(view => clusterVersionsOf(view).newest < needed).map(({ url }) => url)
  if (old.length > 0) {
    const verb = old.length === 1 ? 'runs a release' : 'run releases'
    return `${old.map(url => label(url)).join(', ')} ${verb} without support for cluster version ${needed}: start a newer one there`
  }
  return newest > rules
    ? `an upgrade to cluster version ${newest} is pending: see shardctl upgrade`
    : null
}

function startText(ms: number | null): string {
  if (ms === null) return 'the upgrade starts automatically in an hour'
  const minutes = Math.ceil(ms / 60_000)
  return `the upgrade starts automatically in ${minutes} min`
}

function reasonOf(
  address: Address,
  newest: number,
  views: readonly NodeView[],
): keyof typeof REASONS {
  const view = viewOf(address, views)
  if (view === undefined) return 'silent'
  return clusterVersionsOf(view).newest < newest ? 'older' : 'new'
}

function viewOf({ gid, replica }: Address, views: readonly NodeView[]): NodeView | undefined {
  return views.find(({ status }) => status?.gid === gid && status?.replica === replica)
}

/** The first release reports no cluster version, and supports only version 0. */
function clusterVersionsOf({ status }: NodeView): {
  readonly current: number
  readonly newest: number
} {
  return status?.rules ?? { current: 0, newest: 0 }
}
