// Tracks which peers are reachable, and reports lost, recovered and rejected peers to the operator
// as *notes*, which become log lines. Counters say how often something fails; a note says which
// peer and why. The logger limits the rate of notes.

import type { Address } from '../base/contract.ts'
import { isRecord } from '../base/json.ts'
import { PEER_START_MS } from '../base/limits.ts'
import { TlsError } from '../client/connection/tls-error.ts'
import type { PeerFailure } from './counters.ts'
import { addressKey, type PeerHeaders, type Range, type Versions } from './identity.ts'

export type PeerNote =
  /** This process rejected a peer. */
  | {
      readonly type: 'peerRefused'
      readonly status: number
      readonly detail: string
      /** The address that the peer claimed, as `gid/replica`. It may be unauthenticated. */
      readonly says: string
      /** The address that the peer meant to reach, or `?`. */
      readonly wanted: string
      /** The peer's IP address, if known. */
      readonly from: string | null
    }
  /** The process at `url` is not the expected replica, or rejected this one. */
  | {
      readonly type: 'refusedByPeer'
      readonly status: number
      readonly detail: string
      readonly peer: Address | null
      readonly url: string
    }
  | { readonly type: 'peerLost'; readonly peer: Address; readonly failure: PeerFailure }
  | { readonly type: 'peerBack'; readonly peer: Address; readonly afterMs: number }
  /** The peer at `url` is now reached through the node at `relay`; null: no longer. */
  | { readonly type: 'peerPath'; readonly url: string; readonly relay: string | null }

/** The HTTP status and reason with which a peer was rejected. */
export type Refused = { readonly status: number; readonly detail: string }

/** Describes a failed TLS handshake as a rejection with status 0. Null for any other error. */
export function tlsRefusal(error: Error): Refused | null {
  return error instanceof TlsError ? { status: 0, detail: error.message } : null
}

/**
 * The note for a rejected connection or POST. The headers are untrusted, so only numbers are taken
 * from them.
 */
export function refusedNote(
  { status, detail }: Refused,
  headers: PeerHeaders,
  from: string | null,
): PeerNote {
  const gid = numberIn(headers['shardglass-gid'])
  const replica = numberIn(headers['shardglass-replica'])
  const wanted = /^\d{1,10}\/\d{1,5}$/.exec(String(headers['shardglass-to']))?.[0] ?? '?'
  const says = `${gid}/${replica}`
  return { type: 'peerRefused', status, detail, says, wanted, from }
}

function numberIn(header: PeerHeaders[string]): string {
  return /^\d{1,10}$/.exec(String(header))?.[0] ?? '?'
}

/** The `detail` of a node's problem response, or an empty string for any other body. */
export function detailOf(body: string): string {
  try {
    const value: unknown = JSON.parse(body)
    return isRecord(value) && typeof value.detail === 'string' ? value.detail : ''
  } catch {
    return ''
  }
}

/** A peer that has been unreachable since `since`, in ms of `performance.now`. */
type Missing = { readonly since: number; isReported: boolean }

/**
 * Decides when to report a peer as lost or back. A peer that was reached before is lost at its
 * first failure. A peer that was never reached has PEER_START_MS of grace, since it may simply
 * start later.
 */
export class Reachability {
  private readonly report: (note: PeerNote) => void
  private readonly onRules: (peer: Address, rules: Range) => void
  /** Address key → the cluster versions that the peer supports. */
  private readonly met = new Map<number, Range>()
  private readonly missing = new Map<number, Missing>()

  constructor(report: (note: PeerNote) => void, onRules: (peer: Address, rules: Range) => void) {
    this.report = report
    this.onRules = onRules
  }

  rulesOf(peer: Address): Range | null {
    return this.met.get(addressKey(peer)) ?? null
  }

  /** Records a failed request to the peer. */
  onFailed(peer: Address, failure: PeerFailure): void {
    const key = addressKey(peer)
    const missing = this.missing.getOrInsertComputed(key, () => ({
      since: performance.now(),
      isReported: false,
    }))
    if (missing.isReported) return
    if (!this.met.has(key) && performance.now() - missing.since < PEER_START_MS) return
    missing.isReported = true
    this.report({ type: 'peerLost', peer, failure })
  }

  /** Records the versions that the peer reports. They change when it is upgraded. */
  onHeard(peer: Address, { rules }: Versions): void {
    const key = addressKey(peer)
    const known = this.met.get(key)
    this.met.set(key, rules)
    if (known?.from !== rules.from || known.to !== rules.to) this.onRules(peer, rules)
  }

  /** Records an open connection to the peer, or a successful request. */
  onMet(peer: Address, versions: Versions): void {
    this.onHeard(peer, versions)
    const key = addressKey(peer)
    const missing = this.missing.get(key)
    this.missing.delete(key)
    if (missing === undefined || !missing.isReported) return
    const { gid, replica } = peer
    const afterMs = Math.round(performance.now() - missing.since)
    this.report({ type: 'peerBack', peer: { gid, replica }, afterMs })
  }
}
