// The steps of a membership change, and how many more failures the group survives before, during and
// after it. The shardmasters' plan counts addresses; shardctl and the dashboard count live replicas.

import { parseBaseUrl } from './base-url.ts'
import { type Config, placesOf } from './config.ts'

/** A group as it is seen now, and as it is wanted. */
export type Regrouping = {
  /** Base URLs by replica id, '' where there is none. */
  readonly before: readonly string[]
  readonly after: readonly string[]
  /** Ids of those who vote, as the leader says; null: none answers. */
  readonly voters: readonly number[] | null
  /** Those of them that are well, and have no address any more. */
  readonly leavers?: readonly number[]
  /** Of the replica at a base URL; null: it does not answer. */
  readonly roleAt: (url: string) => string | null
}

/** Below 0: there is no majority. */
export type Survival = {
  readonly now: number
  readonly during: number
  /** Once those that come run, and vote. */
  readonly after: number
  /** Ids of those that stay where they are, and do not answer. */
  readonly silent: readonly number[]
}

const VOTING = ['leader', 'follower', 'candidate']

export function isVoting(role: unknown): boolean {
  return VOTING.includes(String(role))
}

export function spareOf(well: number, voters: number): number {
  return well - (Math.floor(voters / 2) + 1)
}

/**
 * A leader takes the silent out first and the well last (paxos/promotion.ts), so no step is worse than the first or the
 * last. One that is looked for at another address is away meanwhile.
 */
export function survivalOf({ before, after, voters, leavers = [], roleAt }: Regrouping): Survival {
  const present = voters ?? idsIn(before)
  const wanted = idsIn(after)
  const well = present.filter(id => leavers.includes(id) || isVoting(roleAt(before[id] ?? '')))
  const staying = well.filter(id => !after[id] || after[id] === before[id])
  const silent = wanted.filter(id => after[id] === before[id] && roleAt(after[id] ?? '') === null)
  const last = spareOf(wanted.length - silent.length, wanted.length)
  const during = Math.min(spareOf(staying.length, present.length), last)
  return { now: spareOf(well.length, present.length), during, after: last, silent }
}

export function survivalText(gid: number, { now, during, after, silent }: Survival): string {
  const counts = `now ${wordOf(now)}, during the change ${wordOf(during)}, afterwards ${wordOf(after)}`
  const names = silent.map(id => `${gid}/${id}`).join(', ')
  const parts = [`further failures tolerated: ${counts}`]
  if (silent.length > 0) parts.push(`${names} ${silent.length === 1 ? 'does' : 'do'} not respond`)
  if (now >= 0 && after < 0) parts.push('the group defers a change that would cost it its quorum')
  return parts.join('; ')
}

/** For a change that takes its majority from a group that has one; else null. */
export function quorumWarning(gid: number, { now, during }: Survival): string | null {
  if (now < 0 || during >= 0) return null
  const name = gid === 0 ? 'the shardmaster group' : `group ${gid}`
  return `${name} may stop serving: this change removes, or gives new addresses to, replicas that its majority needs`
}

/** One sentence for each replica that comes, goes or moves, and one on failures. */
export function wordsOfReplicas(latest: Config, next: Config, gid: number): readonly string[] {
  const before = placesOf(latest, gid)
  const after = placesOf(next, gid) ?? []
  if (before === null) return [] // of the shardmasters, before anybody told where they are
  const ifAllRun = survivalOf({ before, after, voters: null, roleAt: () => 'follower' })
  const words = stepsOf(gid, { before, after }).concat(quorumWarning(gid, ifAllRun) ?? [])
  const [now, then] = [before, after].map(idsIn).map(({ length }) => spareOf(length, length))
  if (now === then) return [...words, `it goes on surviving the failure of ${now}`]
  return [...words, `it survives the failure of ${now} now, and of ${then} afterwards`]
}

/** One sentence for each replica that is added, removed or moved. URLs may be as a user typed them. */
function stepsOf(
  gid: number,
  { before, after }: Pick<Regrouping, 'before' | 'after'>,
): readonly string[] {
  const ids = [...Array(Math.max(before.length, after.length)).keys()]
  const urlOf = (text = ''): string | null => parseBaseUrl(text)?.url ?? (text || null)
  return ids.flatMap(id => wordsOfOne(`${gid}/${id}`, urlOf(before[id]), urlOf(after[id])))
}

/** The same for a preview, which also says when there are none. */
export function previewSteps(
  gid: number,
  change: Pick<Regrouping, 'before' | 'after'>,
): readonly string[] {
  const steps = stepsOf(gid, change)
  return steps.length > 0 ? steps : ['nothing changes: these are its addresses already']
}

function wordsOfOne(name: string, before: string | null, after: string | null): readonly string[] {
  if (before === after) return []
  if (before === null)
    return [
      `${name} is added: start it at ${after} with --join; it is promoted to voter once it has caught up`,
    ]
  if (after === null)
    return [`${name} is removed: it remains a voter until its removal is committed`]
  return [`${name} moves to ${after}`]
}

function wordOf(spare: number): string {
  return spare < 0 ? 'no majority' : String(spare)
}

function idsIn(places: readonly string[]): readonly number[] {
  return places.flatMap((url, id) => (url === '' ? [] : [id]))
}
