// The routes to which every node of a kind gives the same response, and which can therefore be
// forwarded. Any other route is about one replica.

/** A path's server: any shardkv node, any shardmaster, either, the agent, or the port itself. */
export type PathKind = 'keys' | 'shardmasters' | 'any' | 'agent' | 'port'

/** Each stands for the paths below it too. */
const PATHS: readonly (readonly [PathKind, readonly string[]])[] = [
  [
    'keys',
    ['/v1/kv', '/v1/puthash', '/v1/add', '/v1/touch', '/v1/keys', '/v1/batch', '/v1/atomic'],
  ],
  ['keys', ['/v1/locks', '/v1/watch', '/v1/changes', '/v1/history', '/v1/key-hash', '/v1/sizes']],
  ['keys', ['/v1/keyspace-calls', '/v1/keyspace-usage']],
  ['shardmasters', ['/v1/config', '/v1/machines', '/v1/tokens', '/v1/upgrade', '/v1/rebuild']],
  ['shardmasters', ['/v1/last-backup', '/v1/backup-jobs', '/v1/limits']],
  ['any', ['/v1/members', '/v1/targets']],
  ['agent', ['/v1/cluster']],
  ['port', ['/healthz', '/readyz', '/docs', '/openapi.json']],
]
const KINDS = new Map(PATHS.flatMap(([kind, paths]) => paths.map(path => [path, kind])))

/** Null for a route about one replica, and for an unknown path. */
export function kindOf(path: string): PathKind | null {
  const end = endOfBase(path)
  return KINDS.get(end < 0 ? path : path.slice(0, end)) ?? null
}

/** The index of the slash after `/v1/NAME`; -1 if there is none. */
export function endOfBase(path: string): number {
  return path.indexOf('/', '/v1/'.length)
}
