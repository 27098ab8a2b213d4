// What a new replica and another one of its group say to each other to copy that one's store as a file. A snapshot
// (server/paxos/snapshot.ts) reads, sends and writes each key by itself, which takes the cores from
// clients. The copy is only a short cut: whatever goes wrong with it, the replica learns by a snapshot.
// All four are POSTs at the peers' door, with a `Wish`.

import { crc32 } from 'node:zlib'
import * as z from 'zod'
import { GROUP_SERVERS_MAX } from '../../base/limits.ts'

/** Would it help? Answered with an `Offer`, by each replica that is ready. */
export const OFFER = 'storeOffer'
/** The file as it is now is kept for the asker, and the log behind it. Answered with a `Loan`. */
export const BEGIN = 'storeBegin'
/** Answered with the bytes from `at` on. */
export const PIECE = 'storePiece'
/** All has come. Answered with an `End`. */
export const END = 'storeEnd'

/** Headers of a piece. */
export const SUM_HEADER = 'shardglass-sum'
/** There: the giver has worked for clients since the last piece. */
export const BUSY_HEADER = 'shardglass-busy'

const count = z.int().nonnegative()

export const wishSchema = z.object({
  cluster: z.string(),
  gid: count,
  replica: count.lt(GROUP_SERVERS_MAX),
  /** Of the files that it can open, and the newest rules that it knows. */
  form: z.string(),
  rules: count,
  /** From the first piece on. */
  loan: z.string().optional(),
  at: count.optional(),
})

/** `unfit`: why a snapshot is better; null: it is not. */
export const offerSchema = z.object({
  unfit: z.string().nullable(),
  isLarge: z.boolean(),
  isLeader: z.boolean(),
})

/** `records`: what the log of the new replica begins with, in base64. */
export const loanSchema = z.object({ loan: z.string(), bytes: count, records: z.array(z.string()) })

/** `decided`: how far the log goes that is kept. */
export const endSchema = z.object({ decided: count })

export type End = z.infer<typeof endSchema>
export type Wish = z.infer<typeof wishSchema>
export type Offer = z.infer<typeof offerSchema>
export type Loan = z.infer<typeof loanSchema>

/** Null: it is no such thing. */
export function parsed<T>(schema: z.ZodType<T>, body: Buffer): T | null {
  try {
    return schema.parse(JSON.parse(body.toString()))
  } catch {
    return null
  }
}

/** Of a piece in its place. */
export function sumOf(piece: Uint8Array, at: number): string {
  return String(crc32(piece, crc32(String(at))))
}
