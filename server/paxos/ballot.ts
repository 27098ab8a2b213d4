// Ballots are totally ordered, durable before use, and never issued twice. The incarnation keeps a
// replica whose disk was emptied from reusing a ballot that it issued before under the same id.

import type { ByteReader, ByteWriter } from '../base/bytes.ts'

/** Ordered by round, then replica, then incarnation (the data directory's id, in hex digits). */
export type Ballot = {
  readonly round: number
  readonly replica: number
  readonly incarnation: string
}

/** Below every ballot that is ever issued. */
export const ZERO_BALLOT: Ballot = { round: 0, replica: 0, incarnation: '' }

/** Negative when a is lower, 0 when they are the same, positive when a is higher. */
export function compareBallots(a: Ballot, b: Ballot): number {
  if (a.round !== b.round) return a.round - b.round
  if (a.replica !== b.replica) return a.replica - b.replica
  if (a.incarnation === b.incarnation) return 0
  return a.incarnation < b.incarnation ? -1 : 1
}

/** Formats a ballot as `round.replica`, for pages and traces. */
export function formatBallot(ballot: Ballot): string {
  return `${ballot.round}.${ballot.replica}`
}

/** The encoding of a ballot in log records, batches and the store. */
export function writeBallot(writer: ByteWriter, ballot: Ballot): ByteWriter {
  return writer.uint(ballot.round).uint(ballot.replica).byteString(ballot.incarnation)
}

export function readBallot(reader: ByteReader): Ballot {
  return { round: reader.uint(), replica: reader.uint(), incarnation: reader.byteString() }
}
