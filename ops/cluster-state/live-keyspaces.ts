// The keyspaces of a running cluster, for what counts or exports native keys and must say what it
// leaves out.

import { ShardglassError } from '../../server/client/clerk.ts'
import type { Catalog } from '../../server/client/keyspaces/catalog.ts'
import type { KeyspaceEntry } from '../../server/shardkv/inventory.ts'

export type LiveKeyspaces = {
  /** `bytes` includes the history. */
  readonly keyspaces: readonly (KeyspaceEntry & { readonly bytes: number })[]
  /** The keyspaces that could not be read, with their shards. */
  readonly unread: readonly { readonly name: string; readonly shard: number }[]
  /** Sentences on what could not be read. */
  readonly problems: readonly string[]
  /** Whether the token may not list keyspaces, so that nothing is known of them. */
  readonly isForbidden: boolean
}

export async function liveKeyspaces(catalog: Catalog): Promise<LiveKeyspaces> {
  try {
    const listing = await catalog.list()
    const problems = listing.keyspaces.flatMap(({ name, problem }) =>
      problem === null ? [] : `The keyspace ${name} is missing: ${problem}`,
    )
    if (listing.problem !== null)
      problems.push(`Keyspaces without a token may be missing: ${listing.problem}`)
    const keyspaces = listing.keyspaces.flatMap(({ id, name, status }) => {
      if (status === null) return []
      const state = status.loading ?? ('open' as const)
      return { id, name, state, keys: status.keys, bytes: status.bytes }
    })
    const unread = listing.keyspaces.filter(({ status }) => status === null)
    return { keyspaces, unread, problems, isForbidden: false }
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    const isForbidden = error.status === 403
    const problems = isForbidden ? [] : [`Keyspaces are missing: ${error.detail}`]
    return { keyspaces: [], unread: [], problems, isForbidden }
  }
}
