// The protocol by which a replica copies the store of a peer, the donor, as a file. A snapshot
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

const count = z.int().nonnegative()

export const copyRequestSchema = z.object({
  cluster: z.string(),
  gid: count,
  replica: count.lt(GROUP_SERVERS_MAX),
  /** The format of store files that the requester can open. */
  form: z.string(),
  /** The newest cluster version that the requester knows. */
  rules: count,
  /** The id of the copy session, in CHUNK and END. */
  loan: z.string().optional(),
  /** The offset of the requested chunk, in CHUNK. */
  at: count.optional(),
})

/** A replica's response to OFFER. */
export const offerSchema = z.object({
  /** Why a snapshot is better than a copy of this replica's file, or null. */
  unfit: z.string().nullable(),
  /** Whether the store is large enough for a copy to be worthwhile. */
  isLarge: z.boolean(),
  isLeader: z.boolean(),
})

/** The donor's response to BEGIN. */
export const grantSchema = z.object({
  /** The id of the copy session. */
  loan: z.string(),
  /** The size of the file. */
  bytes: count,
  /** The records with which the new replica's log starts, in base64. */
  records: z.array(z.string()),
})

/** The donor's response to END. `decided` is the last decided slot in its log. */
export const endSchema = z.object({ decided: count })

export type End = z.infer<typeof endSchema>
export type CopyRequest = z.infer<typeof copyRequestSchema>
export type Offer = z.infer<typeof offerSchema>
export type CopyGrant = z.infer<typeof grantSchema>

/** Computes a chunk's checksum. It covers the offset too, to detect a misplaced chunk. */
export function checksumOf(chunk: Uint8Array, at: number): string {
  return String(crc32(chunk, crc32(String(at))))
}
