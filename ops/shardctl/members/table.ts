// The output of `shardctl members`: each replica's state and each group's fault tolerance.

import type { ConfigView } from '../../../server/client/clerk.ts'
import { cutsText } from '../../../server/shardmaster/members/connectivity.ts'
import { columns, type NodeView, slotOf } from '../../cluster-state/cluster-view.ts'
import { leaderOf } from '../../cluster-state/model/leader.ts'
import { strengthOf } from '../../cluster-state/model/strength.ts'
import { type Names, ownName } from '../../cluster-state/names.ts'
import type { Snapshot } from '../../cluster-state/node-status.ts'

export function memberTable(
  groups: ConfigView['groups'],
  views: readonly NodeView[],
  names: Names,
): string {
  const head = ['GROUP', 'REPLICA', 'ADDRESS', 'STATE', 'NAME']
  const rows = Object.entries(groups).flatMap(([gid, servers]) =>
    rowsOf(gid, servers, views, names),
  )
  const lines = Object.entries(groups).map(([gid, servers]) =>
    survivalLine(gid, servers, views, names),
  )
  return [columns([head, ...rows]), ...lines].join('\n')
}

/** One line of progress per learner, whose role is `stranger` in `/v1/status`. */
export function learnerLines(views: readonly NodeView[]): readonly string[] {
  return views.flatMap(view => {
    if (view.status?.role !== 'stranger') return []
    return `${ownName(view.status)} ${stateOf(view, leaderOf(view.status.gid, views))}`
  })
}

function rowsOf(
  gid: string,
  servers: readonly string[],
  views: readonly NodeView[],
  names: Names,
): string[][] {
  const leader = leaderOf(gid, views)
  const rows = [...servers.entries()].flatMap(([id, url]) => {
    const view = views.find(one => one.url === url)
    return url === ''
      ? []
      : [[nameOf(gid), String(id), url, stateOf(view, leader), names.node(url)]]
  })
  const { voters } = strengthOf({ gid: Number(gid), places: servers, replicas: views })
  const leaving = (voters ?? []).filter(id => !servers[id])
  return [...rows, ...leaving.map(id => [nameOf(gid), String(id), '-', 'voter, pending removal'])]
}

const STATES: Readonly<Record<string, string>> = {
  leader: 'leads',
  follower: 'votes',
  candidate: 'votes',
  forming: 'bootstrapping',
}

function stateOf(view: NodeView | undefined, leader: NodeView | undefined): string {
  const role = String(view?.status?.role)
  if (role === 'leader' && view?.status?.gid === leader?.status?.gid && view?.url !== leader?.url)
    return 'deposed leader'
  if (view?.status?.isDraining) return `${STATES[role] ?? 'learner'}, drained`
  if (role !== 'stranger') return STATES[role] ?? `silent (${view?.error ?? 'unknown'})`
  const snapshot = view?.status?.snapshot
  if (snapshot) return `learner: ${copyProgress(snapshot, leader)}`
  const behind = slotOf(leader, 'decided') - slotOf(view, 'decided')
  return `learner${behind > 0 ? `: ${behind} slots behind` : ''}`
}

/**
 * Describes the progress of a learner's copy. A store copy has a known total size; otherwise the
 * total is estimated, a little low, from the shards' sizes.
 */
function copyProgress({ bytes, total }: Snapshot, leader: NodeView | undefined): string {
  const shards = leader?.status?.machine.shards ?? []
  const all = total ?? shards.reduce((sum, shard) => sum + shard.bytes, 0)
  const of = all > bytes ? ` of about ${Math.ceil(all / 1e6)}` : ''
  return `${Math.floor(bytes / 1e6)}${of} MB copied`
}

function survivalLine(
  gid: string,
  servers: readonly string[],
  views: readonly NodeView[],
  names: Names,
): string {
  const name = gid === '0' ? 'the shardmasters' : `group ${gid}`
  const group = { gid: Number(gid), places: servers, replicas: views }
  const { voters, healthy, cuts, spare } = strengthOf(group)
  if (voters === null) return `${name}: no leader, unavailable`
  const head = `${name}: ${healthy.length} of ${voters.length} vote`
  if (cuts.length > 0) {
    const margin = spare < 0 ? 'no directly connected majority' : `${spare} more may fail`
    return `${head}, but ${cutsText(cuts, names.replicas(group.gid, servers))}: ${margin}`
  }
  if (spare < 0) return `${head}: no majority, unavailable`
  return `${head}: ${spare === 0 ? 'the next failure stops it' : `${spare} more may fail`}`
}

function nameOf(gid: string): string {
  return gid === '0' ? 'masters' : gid
}
