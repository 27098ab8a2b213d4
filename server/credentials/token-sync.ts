// How a process keeps its copy of the cluster's tokens current: it long-polls every shardmaster, so
// one that is frozen or cut off delays nothing. Each request also confirms the previous response.

import * as z from 'zod'
import { ROLES, TOKEN_HASH, TOKEN_NAME, TOKEN_PREFIX_LENGTH_MAX } from '../base/tokens.ts'

export const SYNC_PATH = '/v1/tokens/sync'
/** A shardmaster responds after this long even if nothing has changed. */
export const SYNC_HOLD_MS = 15_000
/** At most this many tokens of a tokens file can be listed and revoked through the cluster. */
export const REPORTED_TOKENS_MAX = 2_000

export const TOKEN_RECORD = z.strictObject({
  name: z.string().regex(TOKEN_NAME),
  role: z.enum(ROLES),
  hash: z.string().regex(TOKEN_HASH),
  prefix: z.string().min(1).max(TOKEN_PREFIX_LENGTH_MAX).optional(),
})

const time = z.int().min(0)
const signature = z.object({ at: time, by: z.string().max(64) }).optional()
const entry = z.object({
  ...TOKEN_RECORD.shape,
  expiresAt: time.optional(),
  created: signature,
  revoked: signature,
})
export const TOKEN_LIST = z.object({ entries: z.array(entry), forgottenUpTo: time })

/** A revision means something only to the run of the shardmaster that issued it. */
const position = z.object({ run: z.string().max(64), revision: z.int().min(0) })

export const SYNC_REQUEST = z.object({
  /** `GROUP/REPLICA`, `archive`, or `dashboard URL`. */
  process: z.string().max(300),
  /** Null: an archive or dashboard that has no copy yet. */
  cluster: z.string().nullable(),
  usesArchive: z.boolean(),
  position: position.nullable(),
  /** False: the copy could not be written, so a restart would lose it. */
  isSaved: z.boolean(),
  fileTokens: z.array(TOKEN_RECORD).max(REPORTED_TOKENS_MAX),
  /**
   * The file's tokens with the roles `monitor` and `backup`, for which an earlier shardmaster would
   * reject the whole request. Absent: the process is of a release that does not know these roles.
   */
  jobTokens: z.array(TOKEN_RECORD).max(REPORTED_TOKENS_MAX).optional(),
  /** Entries that the last response lacked. */
  missing: z.array(entry),
})

export const SYNC_RESPONSE = z.object({
  cluster: z.string(),
  position,
  /** Null: unchanged. */
  tokens: TOKEN_LIST.nullable(),
})

export type SyncRequest = z.infer<typeof SYNC_REQUEST>
export type SyncPosition = z.infer<typeof position>
