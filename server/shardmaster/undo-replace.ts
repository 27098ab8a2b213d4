// Detects when removing a replica undoes a replacement. `shardctl replace` adds a new replica and
// marks an old one for removal. If the new one is removed before it votes, the old one must get its
// address back; otherwise the group would lose both.

import { type Config, placesOf } from './config.ts'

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
 * Returns the old replicas whose successors this change removes. The caller keeps any of them that
 * still run.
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

/** Sets the URL of replica `id`, padding unused lower ids with ''. */
export function withReplica(
  servers: readonly string[],
  id: number,
  url: string,
): readonly string[] {
  const length = Math.max(servers.length, id + 1)
  return Array.from({ length }, (_, at) => (at === id ? url : (servers[at] ?? '')))
}

export function keptText(gid: number, id: number, url: string): string {
  return `this undoes a replace: ${gid}/${id} stays at ${url}`
}
