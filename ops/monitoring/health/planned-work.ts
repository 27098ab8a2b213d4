// Turns the warnings that planned work causes into notes. The alert rules cannot tell a drained
// machine from a dead one, or a replica that is being added from one that has failed.

import { GROUP_SIZE } from '../../../server/shardmaster/fleet/growth.ts'
import {
  type FleetView,
  isSilent,
  MACHINE_SILENT_MS,
} from '../../../server/shardmaster/fleet/view.ts'
import { type Finding, unknown, type Verdict, verdictOf } from '../alerts/findings/verdict.ts'
import { machineOf, roleOf, type Scraped, type Target } from '../alerts/scrape.ts'

export type Fleet = Pick<FleetView, 'machines' | 'history'>

/** The condition of the note on a drained machine that is down. */
export const MAINTENANCE = 'Maintenance'
const REPLICA_CHANGE = 'ReplicaChange'
/** The conditions that only say that a process is away, or is catching up. */
const ABSENCES = [
  'ShardglassMachineSilent',
  'ShardglassReplicaDown',
  'ShardglassReplicaSilent',
  'ShardglassReplicaLagging',
  'ShardglassReplicaNotReady',
  'ShardglassReplicaHasNoVote',
  'ShardglassArchiveDown',
]
/** The window in which ShardglassLeaderFlapping counts changes of the leader. */
const FLAPPING_MS = 900_000

/** During an outage, and for whatever clients feel, it does not matter that the work was planned. */
export function withPlannedWork(
  verdict: Verdict,
  fleet: Fleet,
  scraped: readonly Scraped[],
): Verdict {
  if (verdict.status !== 'warning') return verdict
  const ranked = verdict.findings.map(one =>
    one.impact === 'none' ? (noteFor(one, { fleet, scraped, now: verdict.at }) ?? one) : one,
  )
  const distinct = new Map(ranked.map(one => [one.key, one])).values()
  const isAtWork = ranked.some(({ condition }) => [MAINTENANCE, REPLICA_CHANGE].includes(condition))
  const headline = `All groups are serving${isAtWork ? ' during planned work' : ''}.`
  return verdictOf(verdict.at, [...distinct, ...verdict.notes], headline)
}

/** Whether planned work explains that the process does not respond. */
export function isPlanned(process: Target, fleet: Fleet, now: number): boolean {
  return isDrained(process, fleet, now) || isSurplus(process, fleet)
}

type Scene = { readonly fleet: Fleet; readonly scraped: readonly Scraped[]; readonly now: number }

/** Null unless planned work explains the finding and all of its symptoms. */
function noteFor(finding: Finding, { fleet, scraped, now }: Scene): Finding | null {
  const { condition, since } = finding
  if (condition === 'ShardglassLeaderFlapping' && hasMovedLeaders(fleet, now))
    return { ...finding, level: 'note', action: 'A recent drain or decommission may explain that.' }
  const nodes = [finding, ...finding.symptoms].flatMap(one => one.nodes)
  const processes = scraped.filter(({ url }) => nodes.includes(url))
  const [first] = processes
  if (first === undefined || !ABSENCES.includes(condition)) return null
  if (!processes.every(one => isPlanned(one, fleet, now))) return null
  const drained = processes.find(one => isDrained(one, fleet, now))
  const note = drained === undefined ? replicaChangeNote(first) : maintenanceNote(drained)
  return unknown({ ...note, level: 'note', since, href: '/machines' })
}

type Note = Pick<Finding, 'key' | 'condition' | 'text' | 'action'>

function maintenanceNote(process: Target): Note {
  return {
    key: `${MAINTENANCE} ${machineOf(process)}`,
    condition: MAINTENANCE,
    text: `Machine ${machineOf(process)} is drained, and down for maintenance.`,
    action: 'Stop no other machine until it is back.',
  }
}

function replicaChangeNote({ gid }: Target): Note {
  return {
    key: `${REPLICA_CHANGE} ${gid}`,
    condition: REPLICA_CHANGE,
    text: `A replica of ${gid === 0 ? 'the shardmasters' : `group ${gid}`} is being added or removed; all voters are up.`,
    action: '',
  }
}

function isDrained(process: Target, { machines }: Fleet, now: number): boolean {
  return machines.some(one => one.name === machineOf(process) && one.drainedUntil > now)
}

/** Whether it is a replica without a vote, on a running machine, in a group at full strength. */
function isSurplus(process: Target, { machines }: Fleet): boolean {
  const { role, gid, replica } = process
  const reporting = machines.filter(one => !isSilent(one))
  if (role !== roleOf(gid) || !reporting.some(one => one.name === machineOf(process))) return false
  const leader = reporting
    .flatMap(({ last }) => last?.replicas ?? [])
    .find(one => one.gid === gid && one.observed?.role === 'leader')
  const voters = leader?.observed?.members ?? []
  return (
    voters.length >= GROUP_SIZE &&
    voters.every(one => one.replica !== replica) &&
    voters.every(({ silentMicros }) => (silentMicros ?? 0) < 1000 * MACHINE_SILENT_MS)
  )
}

function hasMovedLeaders({ history }: Fleet, now: number): boolean {
  return history.some(
    ({ op, at }) => (op === 'drain' || op === 'decommission') && now - at < FLAPPING_MS,
  )
}
