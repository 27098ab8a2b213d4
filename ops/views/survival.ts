// How many more failures a group survives before, during and after a change of its replicas. The shardmasters' plan
// counts addresses; this counts those who are there.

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
  const parts = [`further failures that it survives: ${counts}`]
  if (silent.length > 0) parts.push(`${names} ${silent.length === 1 ? 'does' : 'do'} not answer`)
  if (now >= 0 && after < 0) parts.push('the group waits with a change that would stop it')
  return parts.join('; ')
}

/** The sentence of the shardmasters' plan that `survivalText` takes the place of. */
export function isOfAddresses(warning: string): boolean {
  return /^it (survives|goes on surviving) the failure/.test(warning)
}

function wordOf(spare: number): string {
  return spare < 0 ? 'no majority' : String(spare)
}

function idsIn(places: readonly string[]): readonly number[] {
  return places.flatMap((url, id) => (url === '' ? [] : [id]))
}
