// The transport's counters, as plain numbers that are read when metrics are scraped.

import type { OnSkipped } from './frame.ts'

/** The reasons why a message was not sent or received. The names are metric labels. */
const NO_FAILURES = {
  /** The connection was refused, or the host name or URL is invalid. */
  refused: 0,
  /** No response within the deadline. */
  timeout: 0,
  /** The connection broke. */
  reset: 0,
  /** Pings on an open connection were not answered. */
  silent: 0,
  /** The peer responded with an HTTP error status. */
  status: 0,
  /** A frame or body could not be decoded. The connection is closed. */
  invalid: 0,
  /** The oldest frames were dropped, because the peer reads too slowly. */
  queueFull: 0,
  /** A message was dropped with the queue of a peer that could not be reached. */
  unreachable: 0,
  /** The peer has neither a known URL nor a connection to this process. */
  noRoute: 0,
  /** The message exceeded MESSAGE_BYTES_MAX. */
  tooLarge: 0,
  /** A connection or POST was rejected for a wrong token, cluster, address or incarnation. */
  stranger: 0,
  /** A peer was rejected because it lacks the required wire version or cluster version. */
  tooOld: 0,
  /**
   * Two processes run one incarnation of a replica, and the later one was rejected, here or by a
   * peer.
   */
  twin: 0,
}

export const SKIPPED_TYPES_MAX = 40
const OTHER = 'other'
const TYPE = /^[A-Za-z]{1,40}$/

export type PeerFailure = keyof typeof NO_FAILURES

export type PeerCounters = {
  /** Messages sent, by type. The types include `call`, `callReply`, `ping` and `pong`. */
  readonly sent: Record<string, number>
  readonly received: Record<string, number>
  readonly failures: Record<PeerFailure, number>
  /** Message type → how many messages of a later release were skipped, wholly or partly. */
  readonly skipped: Map<string, number>
  sentBytes: number
  receivedBytes: number
  /** Connections opened by this side. */
  dials: number
  /** Bytes carried between two other nodes (relay.ts). */
  relayedBytes: number
  /** The peers that are now reached through a relay. */
  relayedPeers: number
}

/** The failure to count for a peer that was rejected with this HTTP status. */
export function failureOfStatus(status: number): 'tooOld' | 'stranger' {
  return status === 426 ? 'tooOld' : 'stranger'
}

export function createPeerCounters(): PeerCounters {
  return {
    sent: {},
    received: {},
    failures: { ...NO_FAILURES },
    skipped: new Map([[OTHER, 0]]),
    sentBytes: 0,
    receivedBytes: 0,
    dials: 0,
    relayedBytes: 0,
    relayedPeers: 0,
  }
}

export function countSent(counters: PeerCounters, type: string, bytes: number): void {
  counters.sent[type] = (counters.sent[type] ?? 0) + 1
  counters.sentBytes += bytes
}

export function countReceived(counters: PeerCounters, type: string, bytes: number): void {
  counters.received[type] = (counters.received[type] ?? 0) + 1
  counters.receivedBytes += bytes
}

/**
 * Returns a callback that counts skipped parts of a peer's messages. Unless `type` is given, the
 * metric label is the type that the peer sent, so the number and length of labels are bounded.
 */
export function skippingOf({ skipped }: PeerCounters, type?: string): OnSkipped {
  return sentType => {
    const named = type ?? sentType
    const hasOwnLabel = skipped.has(named) || (skipped.size < SKIPPED_TYPES_MAX && TYPE.test(named))
    const name = hasOwnLabel ? named : OTHER
    skipped.set(name, (skipped.get(name) ?? 0) + 1)
  }
}
