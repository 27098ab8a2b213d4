// Stopped clusters of the versions below the floor, as record.ts found them: each replica's log,
// and what the clients and the checkers had seen.

import { readFileSync } from 'node:fs'
import { brotliDecompressSync } from 'node:zlib'
import type { Operation } from '../../lab/history/history.ts'
import type { ShardHistory } from '../shard-oracle.ts'

/** A call that had no outcome yet. `number` is that of its request in the client's session. */
export type OpenCall = Pick<Operation, 'client' | 'key' | 'action' | 'calledAt'> & {
  readonly number: number
}

export type Recording = {
  readonly version: number
  /** µs. */
  readonly endedAt: number
  readonly membersWindow: number
  /** By place in the cluster. A record is its bytes as Latin-1. */
  readonly replicas: readonly { readonly incarnation: string; readonly records: string[] }[]
  /** `returnedAt` is null in place of Infinity. */
  readonly history: readonly Operation[]
  readonly open: readonly OpenCall[]
  readonly shards: ShardHistory
}

/** What all recorded clusters share. */
export const RECORDED = { groups: 3, shardCount: 5, keys: ['a1', 'b1', 'c1', 'd1', 'e1'] } as const
/** From the project's root, since the workers of a long run are bundled elsewhere (jobs.ts). */
export const RECORDINGS_FILE = 'test/simulation/floor/recordings.json.br'

export function readRecordings(): readonly Recording[] {
  return JSON.parse(brotliDecompressSync(readFileSync(RECORDINGS_FILE)).toString())
}
