// Detects when removing a replica undoes a replacement. `shardctl replace` adds a new replica and
// marks an old one for removal. If the new one is removed before it votes, the old one must get its
// address back; otherwise the group would lose both.

import { type Config, placesOf } from '../config/config.ts'
import { withReplica } from './member-changes.ts'

export type Removal = {
  readonly gid: number
  /** The group's base URLs before the removal, by replica id; '' where there is no replica. */
  readonly before: readonly string[]
  /** The same list after the removal. */
  readonly after: readonly string[]
  readonly voters: readonly number[]
  /** Recent configurations, newest first. */
  readonly history: readonly Pick<Config, 'groups' | 'addresses'>[]
}

/**
 * A replica that was to be replaced. `url` is null for a shardmaster whose address appears in no
 * configuration.
 */
export type Replaced = { readonly id: number; readonly url: string | null }

/**
 * Returns the old replicas whose successors this change removes. The caller passes them to
 * `keepReplaced`.
 */
export function replacedBy({ gid, before, after, voters, history }: Removal): readonly Replaced[] {
  const addsAnother = after.some((url, id) => url !== '' && !before[id])
  if (addsAnother || voters.length === 0) return []
  const versions = history.map(config => placesOf(config, gid))
  const withdrawn = [...before.keys()].filter(
    id => before[id] && !after[id] && !voters.includes(id),
  )
  return withdrawn.flatMap(successor => {
    const index = versions.findIndex(places => !places?.[successor])
    const [added, earlier] = [versions[index - 1], versions[index]]
    if (!added || earlier === undefined) return []
    const ids = [...(earlier ?? added).keys()].filter(id => earlier?.[id] !== '')
    return ids
      .filter(id => !added[id] && !after[id])
      .map(id => ({ id, url: earlier?.[id] ?? null }))
  })
}

/**
 * Returns `after` plus the replaced replicas that still run, and a sentence on each. `url` is where
 * the caller has reached the replica, or null if it has not.
 */
export function keepReplaced(
  { gid, after }: Pick<Removal, 'gid' | 'after'>,
  replaced: readonly Replaced[],
): { readonly servers: readonly string[]; readonly notes: readonly string[] } {
  let servers = after
  for (const { id, url } of replaced) if (url !== null) servers = withReplica(servers, id, url)
  const notes = replaced.map(({ id, url }) =>
    url === null
      ? `${gid}/${id} does not respond, and is removed without a replacement`
      : `this undoes a replace: ${gid}/${id} stays at ${url}`,
  )
  return { servers, notes }
}
