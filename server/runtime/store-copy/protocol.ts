// The protocol by which a new replica copies the store of a peer, the donor, as a file. A snapshot
// (server/paxos/snapshot.ts) reads, sends and writes each key separately, which takes CPU from
// clients. The copy is only an optimization: after any failure the replica falls back to a
// snapshot.
//
// The requests are OFFER, BEGIN, CHUNK (repeated) and END: POSTs to the peer endpoint, each with a
// `CopyRequest`.

import { crc32 } from 'node:zlib'
import * as z from 'zod'
import { GROUP_SERVERS_MAX } from '../../base/limits.ts'

/** Asks whether a copy is worthwhile. Each replica that is ready responds with an `Offer`. */
export const OFFER = 'storeOffer'
/** The donor pins its file and retains the log after it. It responds with a `CopyGrant`. */
export const BEGIN = 'storeBegin'
/** The donor responds with the bytes from offset `at` on. */
export const CHUNK = 'storePiece'
/** The copy is complete. The donor responds with an `End`. */
export const END = 'storeEnd'

/** The header with a chunk's checksum. */
export const CHECKSUM_HEADER = 'shardglass-sum'
/** Present if the donor has served clients since the previous chunk. */
export const BUSY_HEADER = 'shardglass-busy'

const count = z.int().nonnegative()

export const copyRequestSchema = z.object({
  cluster: z.string(),
  gid: count,
  replica: count.lt(GROUP_SERVERS_MAX),
  /** The file format that the requester can open, and the newest cluster version that it knows. */
  form: z.string(),
  rules: count,
  /** The id of the copy session, in CHUNK and END. */
  loan: z.string().optional(),
  at: count.optional(),
})

/** `unfit`: why a snapshot is better than a copy, or null. */
export const offerSchema = z.object({
  unfit: z.string().nullable(),
  isLarge: z.boolean(),
  isLeader: z.boolean(),
})

/** `loan`: the id of the copy session. `records`: the start of the new replica's log, in base64. */
export const grantSchema = z.object({
  loan: z.string(),
  bytes: count,
  records: z.array(z.string()),
})

/** `decided`: the last slot of the retained log. */
export const endSchema = z.object({ decided: count })

export type End = z.infer<typeof endSchema>
export type CopyRequest = z.infer<typeof copyRequestSchema>
export type Offer = z.infer<typeof offerSchema>
export type CopyGrant = z.infer<typeof grantSchema>

/** Null if the body does not match the schema. */
export function parsed<T>(schema: z.ZodType<T>, body: Buffer): T | null {
  try {
    return schema.parse(JSON.parse(body.toString()))
  } catch {
    return null
  }
}

/** Covers the offset too, so that a chunk from the wrong position is detected. */
export function checksumOf(chunk: Uint8Array, at: number): string {
  return String(crc32(chunk, crc32(String(at))))
}
