// Describes a change of a group's replicas: its steps, and how many more failures the group
// survives before, during and after it. The shardmasters' plan assumes that every replica runs;
// shardctl and the dashboard use the observed state.

import { parseBaseUrl } from '../config/base-url.ts'
import { type Config, placesOf } from '../config/config.ts'
import { type Cut, connectedSpare, cutsText } from './connectivity.ts'

/** A group's observed and desired membership. */
export type MembershipChange = {
  /** The present base URLs by replica id, with '' for a removed replica. */
  readonly before: readonly string[]
  /** The desired base URLs, in the same form. */
  readonly after: readonly string[]
  /** Ids of the voters, according to the leader; null if no leader responds. */
  readonly voters: readonly number[] | null
  /** Healthy voters that are pending removal, and so have no address any more. */
  readonly leavers?: readonly number[]
  readonly cuts?: readonly Cut[]
  /** The role of the replica at a base URL; null if it does not respond. */
  readonly roleAt: (url: string) => string | null
}

/** How many further failures the group tolerates. Negative if it has no majority. */
export type Survival = {
  readonly now: number
  readonly during: number
  /** The count once the new replicas are running and have been promoted. */
  readonly after: number
  /** Ids of the replicas that keep their address and do not respond. */
  readonly silent: readonly number[]
  /** The broken links that the counts allow for; absent if there are none. */
  readonly cuts?: readonly Cut[]
  /** The change would cost the group its majority only because of those links. */
  readonly isCutOff?: boolean
}

/** `isManaged`: agents start the group's replicas. */
type ListChange = Pick<MembershipChange, 'before' | 'after'> & { readonly isManaged?: boolean }

const VOTING = ['leader', 'follower', 'candidate']

/** Whether the group runs under agents. */
export function isManaged({ seats }: Pick<Config, 'seats'>, gid: number): boolean {
  return seats?.[String(gid)]?.some(Boolean) === true
}

export function isVoting(role: unknown): boolean {
  return VOTING.includes(String(role))
}

/** How many of the healthy voters may fail before the majority is lost. */
export function spareOf(healthy: number, voters: number): number {
  return healthy - (Math.floor(voters / 2) + 1)
}

/**
 * The zones whose failure costs a group its majority, given each replica's zone or ''. None for a
 * group that is too small to survive any failure.
 */
export function criticalZones(zones: readonly string[]): readonly string[] {
  const spare = spareOf(zones.length, zones.length)
  if (spare < 1) return []
  return [...new Set(zones)].filter(
    zone => zone !== '' && zones.filter(other => other === zone).length > spare,
  )
}

/**
 * Counts the failures that the group tolerates. A leader removes unresponsive voters first and
 * healthy ones last (paxos/promotion.ts), so no step is worse than the first or the last. A replica
 * whose address changes counts as down during the change.
 */
export function survivalOf({
  before,
  after,
  voters,
  leavers = [],
  cuts = [],
  roleAt,
}: MembershipChange): Survival {
  const present = voters ?? idsIn(before)
  const wanted = idsIn(after)
  const healthy = present.filter(id => leavers.includes(id) || isVoting(roleAt(before[id] ?? '')))
  const staying = healthy.filter(id => !after[id] || after[id] === before[id])
  const silent = wanted.filter(id => after[id] === before[id] && roleAt(after[id] ?? '') === null)
  const lasting = cuts.filter(cut => cut.every(id => after[id] === before[id]))
  const last = connectedSpare(
    wanted.filter(id => !silent.includes(id)),
    wanted.length,
    lasting,
  )
  const during = Math.min(connectedSpare(staying, present.length, cuts), last)
  const now = connectedSpare(healthy, present.length, cuts)
  const counts = { now, during, after: last, silent }
  if (cuts.length === 0) return counts
  const ifLinked = survivalOf({ before, after, voters, leavers, roleAt })
  return { ...counts, cuts, isCutOff: now >= 0 && during < 0 && ifLinked.during >= 0 }
}

/** A replica's name by its id. */
export type NameOf = (id: number) => string

/** For the shardmasters themselves, which do not know the names of nodes. */
function byId(gid: number): NameOf {
  return id => `${gid}/${id}`
}

export function survivalText(
  { now, during, after, silent, cuts }: Survival,
  nameOf: NameOf,
): string {
  const counts = `now ${spareText(now)}, during the change ${spareText(during)}, afterwards ${spareText(after)}`
  const names = silent.map(nameOf).join(', ')
  const parts = [`further failures tolerated: ${counts}`]
  if (silent.length > 0) parts.push(`${names} ${silent.length === 1 ? 'does' : 'do'} not respond`)
  if (cuts !== undefined) parts.push(cutsText(cuts, nameOf))
  else if (now >= 0 && after < 0)
    parts.push('the group defers a change that would cost it its quorum')
  return parts.join('; ')
}

/** A warning if the change would cost the group its majority; otherwise null. */
export function quorumWarning(
  gid: number,
  { now, during, cuts = [], isCutOff }: Survival,
  nameOf = byId(gid),
): string | null {
  if (now < 0 || during >= 0) return null
  const name = gid === 0 ? 'the shardmaster group' : `group ${gid}`
  if (isCutOff)
    return `${name} would have no directly connected majority: ${cutsText(cuts, nameOf)}`
  return `${name} may stop serving: this change removes, or gives new addresses to, replicas that its majority needs`
}

/** One sentence for each replica that is added, removed or moved, and one on fault tolerance. */
export function describeReplicaChange(
  latest: Config,
  next: Config,
  gid: number,
): readonly string[] {
  const before = placesOf(latest, gid)
  const after = placesOf(next, gid) ?? []
  if (before === null) return [] // no configuration lists the shardmasters yet
  const ifAllRun = survivalOf({ before, after, voters: null, roleAt: () => 'follower' })
  const sentences = stepsOf({ before, after, isManaged: isManaged(latest, gid) }, byId(gid)).concat(
    quorumWarning(gid, ifAllRun) ?? [],
  )
  const [now, then] = [before, after].map(idsIn).map(({ length }) => spareOf(length, length))
  if (now === then) return [...sentences, `it goes on surviving the failure of ${now}`]
  return [...sentences, `it survives the failure of ${now} now, and of ${then} afterwards`]
}

/**
 * One sentence for each replica that is added, removed or moved. URLs may be as a user typed them.
 */
function stepsOf(change: ListChange, nameOf: NameOf): readonly string[] {
  const { before, after, isManaged: hasAgent = false } = change
  const ids = [...Array(Math.max(before.length, after.length)).keys()]
  const urlOf = (text = ''): string | null => parseBaseUrl(text)?.url ?? (text || null)
  return ids.flatMap(id => describeStep(nameOf(id), urlOf(before[id]), urlOf(after[id]), hasAgent))
}

/** Like `stepsOf`, but with a sentence for the case that nothing changes. */
export function previewSteps(change: ListChange, nameOf: NameOf): readonly string[] {
  const steps = stepsOf(change, nameOf)
  return steps.length > 0 ? steps : ['nothing changes: these are its addresses already']
}

function describeStep(
  name: string,
  before: string | null,
  after: string | null,
  hasAgent: boolean,
): readonly string[] {
  if (before === after) return []
  if (before === null) {
    const start = hasAgent
      ? `its machine's agent starts it at ${after}`
      : `start it at ${after} with --join`
    return [`${name} is added: ${start}; it is promoted to voter once it has caught up`]
  }
  if (after === null)
    return [`${name} is removed: it remains a voter until its removal is committed`]
  return [`${name} moves to ${after}`]
}

function spareText(spare: number): string {
  return spare < 0 ? 'no majority' : String(spare)
}

function idsIn(urls: readonly string[]): readonly number[] {
  return urls.flatMap((url, id) => (url === '' ? [] : [id]))
}
