// Describes what holds at one poll as states, which episodes.ts turns into timeline events:
// unresponsive nodes, outages, moves and recording problems.

import { roleOf } from '../../ops/monitoring/alerts/scrape.ts'
import { isPlanned } from '../../ops/monitoring/health/planned-work.ts'
import type { ClusterReader } from '../model/cluster-reader.ts'
import { groupsOf } from '../model/groups.ts'
import type { TrackedHandoff } from '../model/handoff-tracker.ts'
import { plural } from '../views/format.ts'
import type { State } from './episodes.ts'
import type { Probe } from './prober.ts'

const ROLES: Readonly<Record<string, string>> = {
  leader: 'leader',
  follower: 'follower',
  stranger: 'learner',
}

export function theGroup(gid: number): string {
  return gid === 0 ? 'the shardmasters' : `group ${gid}`
}

/**
 * One state per node that has stopped responding. A node that never responded is skipped: it may be
 * starting, and otherwise a finding reports it. The state is a note if planned work explains it.
 */
export function unresponsiveNodes({ view, fleet, names }: ClusterReader): readonly State[] {
  const nodes = groupsOf(view).flatMap(({ replicas }) => replicas)
  return nodes.flatMap((node): State[] => {
    const { url, name, status, error } = node
    if (status === null || error === null || node.rejectsToken || status.machine.isSafeToStop)
      return []
    const { gid, role, replica } = status
    const process = { url, name, machine: names.machine(url), role: roleOf(gid), gid, replica }
    const isExpected = fleet.view !== null && isPlanned(process, fleet.view, view.at)
    const level = isExpected ? 'note' : 'warn'
    const text = isExpected
      ? `${name} went down for planned work.`
      : `${name} (last seen as ${ROLES[role] ?? 'replica'} of ${theGroup(gid)}) did not respond: ${error}.`
    const href = `/groups/${gid}`
    return [{ key: `node/${url}`, kind: 'node', level, text, href, gids: [gid], node: url }]
  })
}

/** One failed probe may have met an election, so only a second in a row is an outage. */
export function outages(probes: ReadonlyMap<number, Probe>): readonly State[] {
  return [...probes].flatMap(([gid, { error, at: lastAt, failingSince: at }]): State[] => {
    if (at === null) return []
    const [level, reads] = lastAt > at ? (['bad', 'Reads'] as const) : (['warn', 'A read'] as const)
    const text = `${reads} through ${theGroup(gid)} failed: ${error}.`
    const href = `/groups/${gid}`
    return [{ key: `outage/${gid}`, at, kind: 'outage', level, text, href, gids: [gid] }]
  })
}

/** One state per configuration whose shards are still in transit. */
export function moves(handoffs: readonly TrackedHandoff[]): readonly State[] {
  const open = handoffs.filter(({ phase }) => phase !== 'arrived')
  return [...new Set(open.map(({ config }) => config))].map(config => {
    const own = open.filter(handoff => handoff.config === config)
    const [only] = own.length === 1 ? own : []
    const what = only
      ? `Shard ${only.shard} was moving from group ${only.from} to group ${only.to}`
      : `${plural(own.length, 'shard')} were still moving`
    return {
      key: `move/${config}`,
      kind: 'move',
      level: 'note',
      text: `${what} for configuration ${config}.`,
      href: `/configs?show=handoffs&config=${config}`,
      gids: [...new Set(own.flatMap(({ from, to }) => [from, to]))],
    }
  })
}

export function recorderTrouble(text: string | null): readonly State[] {
  if (text === null) return []
  return [{ key: 'recorder', kind: 'recorder', level: 'warn', text, href: null, gids: [] }]
}
