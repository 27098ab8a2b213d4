// The history of a key, as the archive and `GET /v1/history` return it.

import * as z from 'zod'

/** Which part of a shard's history to search. */
export type HistoryRange = {
  readonly shard: number
  /** The shard's current version; null if its group did not respond. */
  readonly head: number | null
  /** The cluster's floor of versions since its last recovery or restore. */
  readonly epoch: number
  /** Only versions below this one. */
  readonly before: number | null
  readonly limit: number
}

const whole = z.int().min(0)

const write = z.object({
  type: z.literal('write'),
  atMs: whole.describe('ms since 1970'),
  op: z
    .string()
    .describe('put, delete, puthash, add, touch, expire, import, restore or restore-delete'),
  isTransaction: z.boolean(),
  token: z.string().nullable().describe("the token's name; null if unknown, and for expire"),
  version: whole.nullable().describe('null for a touch, which keeps the version'),
  count: whole.describe("a token's successive touches are one entry, which shows the last"),
  gid: whole,
  slot: whole,
})

const gap = z.object({
  type: z.literal('gap'),
  reason: z.enum(['unconfirmed', 'pending', 'missing', 'secret', 'recovery', 'earlier']),
  writes: whole.nullable().describe("how many writes to any of the shard's keys are not known"),
  fromMs: whole.nullable(),
  toMs: whole.nullable(),
})

export const archivedHistory = z.object({
  entries: z.array(z.discriminatedUnion('type', [write, gap])).describe('newest first'),
  next: whole.nullable().describe('`before` for older entries; null at the end'),
  retention: z.object({
    oldestMs: whole.nullable().describe('when the oldest record of any key was archived'),
    ageMsMax: whole,
  }),
})

export const keyHistory = z.object({ key: z.string(), shard: whole, ...archivedHistory.shape })

export type HistoryWrite = z.infer<typeof write>
export type HistoryGap = z.infer<typeof gap>
export type ArchivedHistory = z.infer<typeof archivedHistory>
export type KeyHistory = z.infer<typeof keyHistory>
