// The protocol by which a process keeps its copy of the cluster's tokens current. The process
// long-polls every shardmaster, so a shardmaster that is frozen or cut off delays nothing. Each
// request also confirms the previous response.

import * as z from 'zod'
import { KEYSPACE_ID_MAX } from '../base/keyspace-rows.ts'
import { LIMITED_KINDS, LIMITED_MAX, LIMITED_NAME_LENGTH_MAX } from '../base/tenant-limits.ts'
import {
  ACCESSES,
  KEYSPACE_NAME,
  PERMISSION_BYTES_MAX,
  PERMISSIONS_MAX,
  ROLES,
  TOKEN_HASH,
  TOKEN_KEYSPACES_MAX,
  TOKEN_NAME,
  TOKEN_PREFIX_LENGTH_MAX,
  TOKEN_ROLES,
} from '../base/tokens.ts'

export const SYNC_PATH = '/v1/tokens/sync'
/** A shardmaster is silent for at most this long, even if nothing has changed. */
export const SYNC_HOLD_MS = 15_000
/** How many such holds a request with `takesSpaces` lasts. Its report must not seem retired. */
export const SYNC_HOLDS_MAX = 20
/** At most this many tokens of a tokens file can be listed and revoked through the cluster. */
export const REPORTED_TOKENS_MAX = 2_000

/** More replicas than a machine has ports for. */
export const NAMES_MAX = 1_000

export const TOKEN_RECORD = z.strictObject({
  name: z.string().regex(TOKEN_NAME),
  role: z.enum(ROLES),
  hash: z.string().regex(TOKEN_HASH),
  prefix: z.string().min(1).max(TOKEN_PREFIX_LENGTH_MAX).optional(),
})

const keyspace = z.object({
  name: z.string().regex(KEYSPACE_NAME),
  id: z.int().min(1).max(KEYSPACE_ID_MAX),
})
const permissions = z
  .array(z.strictObject({ access: z.enum(ACCESSES), prefix: z.string() }))
  .min(1)
  .max(PERMISSIONS_MAX)
  .refine(
    all => Buffer.byteLength(all.map(({ prefix }) => prefix).join('')) <= PERMISSION_BYTES_MAX,
    `the prefixes may have ${PERMISSION_BYTES_MAX} bytes together`,
  )
/** A token of the cluster, which unlike one of a file may have keyspaces and permissions. */
export const CLUSTER_RECORD = z.object({
  ...TOKEN_RECORD.shape,
  role: z.enum(TOKEN_ROLES),
  keyspaces: z.array(keyspace).min(1).max(TOKEN_KEYSPACES_MAX).readonly().optional(),
  permissions: permissions.readonly().optional(),
})

const time = z.int().min(0)
/** When a token was created or revoked, and by whom. */
const signature = z.object({ at: time, by: z.string().max(64) }).optional()
const entry = z.object({
  ...CLUSTER_RECORD.shape,
  expiresAt: time.optional(),
  created: signature,
  revoked: signature,
})
const amount = z.int().min(0).optional()
export const TENANT_LIMITS = z.strictObject({
  kind: z.enum(LIMITED_KINDS),
  name: z.string().min(1).max(LIMITED_NAME_LENGTH_MAX),
  callsPerSecond: amount,
  bytesPerSecond: amount,
  connections: amount,
  watchers: amount,
  quota: amount,
})
const limits = z
  .object({ at: time, entries: z.array(TENANT_LIMITS.strip()).max(LIMITED_MAX).readonly() })
  .optional()
export const TOKEN_LIST = z.object({ entries: z.array(entry), forgottenUpTo: time, limits })

/**
 * A version of a shardmaster's token list. `run` is a random id of the shardmaster's current
 * process; revisions can be compared only within one run.
 */
const position = z.object({ run: z.string().max(64), revision: z.int().min(0) })

export const SYNC_REQUEST = z.object({
  /** The sender's name: `GROUP/REPLICA`, `archive`, or `dashboard URL`. */
  process: z.string().max(300),
  /** The other replicas in the sender's process, for which the request also speaks. */
  neighbours: z.array(z.string().max(300)).max(NAMES_MAX).optional(),
  /** The sender's cluster id. Null for an archive or dashboard that has no copy yet. */
  cluster: z.string().nullable(),
  /** Whether the sender exports traces to an archive, which must then confirm changes too. */
  usesArchive: z.boolean(),
  /** The position in this shardmaster's previous response; null in the first request. */
  position: position.nullable(),
  /** False if the sender could not write its copy to disk, so that a restart would lose it. */
  isSaved: z.boolean(),
  /** The tokens in the sender's tokens file, except those in `jobTokens`. */
  fileTokens: z.array(TOKEN_RECORD).max(REPORTED_TOKENS_MAX),
  /** The roles `monitor` and `backup`. Without it, release 0.6.0 withholds such tokens. */
  jobTokens: z.array(TOKEN_RECORD).max(REPORTED_TOKENS_MAX).optional(),
  /** Entries that the sender has and the last response lacked. The shardmaster merges them. */
  missing: z.array(entry),
  /** The sender's limits, if they are later than those of the last response. */
  laterLimits: limits,
  /**
   * The shardmaster may show that it is alive by a space before its response's JSON, which costs
   * both sides less than a new request.
   */
  takesSpaces: z.boolean().optional(),
  /** Without this, release 0.6.0 withholds the tokens with the role `keyspace`. */
  takesKeyspaces: z.boolean().optional(),
  /** Release 0.6.0 does not set it, and gets no token that has permissions. */
  takesPermissions: z.boolean().optional(),
})

export const SYNC_RESPONSE = z.object({
  cluster: z.string(),
  position,
  /** The cluster's tokens, or null if they have not changed since the request's position. */
  tokens: TOKEN_LIST.nullable(),
  /** Without this, release 0.6.0 sends a request for each replica. */
  takesNeighbours: z.boolean().optional(),
})

export type SyncRequest = z.infer<typeof SYNC_REQUEST>
export type SyncPosition = z.infer<typeof position>
