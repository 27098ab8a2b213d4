// Records how far the replicas of a group have voted, to detect a data directory that was rolled
// back. Every promise and acceptance is a log record, and the number of durable records never
// falls, not even in a power cut. So a replica that starts with fewer records than it once reported
// was rolled back. Counting starts (rollback-detection.ts) misses that if the disk snapshot was
// taken while the replica was running.

import { DecodeError } from '../base/bytes.ts'
import { GROUP_SERVERS_MAX } from '../base/limits.ts'
import { list, type MessageOf, message, object, text, uint } from '../base/schema.ts'

/** The starts that a history keeps. A rollback goes unnoticed after this many further starts. */
export const STARTS_KEPT = 16

/**
 * One start of a replica: its ordinal (`count`), a random id, and the number of records that had
 * been written to the log by then, including truncated ones.
 */
type Start = { readonly count: number; readonly id: number; readonly records: number }

export type VoteHistory = {
  readonly replica: number
  readonly incarnation: string
  /** The replica's most recent starts, oldest first. */
  readonly starts: readonly Start[]
  /**
   * A lower bound on the replica's total of durable log records, as reported since its latest
   * start.
   */
  readonly records: number
  /** The count of the latest start after which the replica accepted a value or won an election. */
  readonly votedIn: number
}

const history = object<VoteHistory>({
  replica: uint,
  incarnation: text(64, /^[0-9a-f]+$/),
  starts: list(object<Start>({ count: uint, id: uint, records: uint }), STARTS_KEPT),
  records: uint,
  votedIn: uint,
})
const histories = list(history, GROUP_SERVERS_MAX + 1)

export const VOTE_MESSAGES = {
  /**
   * Reports the sender's progress since the handshake; `start` is the id of its current start. The
   * message is handled outside the core.
   */
  voted: message({ start: uint, records: uint, votedIn: uint }),
}

export type VotedMessage = MessageOf<typeof VOTE_MESSAGES>

declare module '../base/contract.ts' {
  interface Messages {
    readonly votes: VotedMessage
  }
}

/**
 * Parses the histories in a handshake. Missing or invalid text yields none, because lack of
 * evidence must not raise an alarm.
 */
export function parseHistories(json: string | undefined): readonly VoteHistory[] {
  try {
    const reading = { bytes: () => new Uint8Array(), isStrict: false, further: 0 }
    return histories.decode(JSON.parse(json ?? '[]'), reading)
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof DecodeError) return []
    throw error
  }
}

export function latestCount({ starts }: VoteHistory): number {
  return starts.at(-1)?.count ?? 0
}

export type Rollback = Pick<VoteHistory, 'replica' | 'incarnation'> & {
  /** The first start that contradicts the known history. */
  readonly start: Start
  /** Whether the replica has voted since that start. */
  readonly hasVoted: boolean
}

/** The rollback that `reported` shows; null if none. An outdated report contradicts nothing. */
export function rollbackOf(known: VoteHistory, reported: VoteHistory): Rollback | null {
  if (known.incarnation !== reported.incarnation) return null
  const isRolledBack = ({ count, id, records }: Start): boolean =>
    count > latestCount(known)
      ? records < known.records
      : known.starts.some(start => start.count === count && start.id !== id)
  const { replica, incarnation, starts, votedIn } = reported
  const start = starts.find(isRolledBack)
  if (start === undefined) return null
  return { replica, incarnation, start, hasVoted: votedIn >= start.count }
}
