// What the transport knows of peers, and tells an operator: which cannot be reached, from failed dials
// and answered ones, and who was turned away. Counters say how often something fails, this says whom, where,
// and what they answered. Whoever prints it bounds it.

import type { Address } from '../base/contract.ts'
import { isRecord } from '../base/json.ts'
import { PEER_START_MS } from '../base/limits.ts'
import { TlsError } from '../client/tls-error.ts'
import type { PeerFailure } from './counters.ts'
import { addressKey, type PeerHeaders, type Range, type Versions } from './identity.ts'

export type PeerNote =
  /** Turned away here. `says`: who it says it is, which its token may not have proven. */
  | {
      readonly type: 'peerRefused'
      readonly status: number
      readonly detail: string
      readonly says: string
      readonly wanted: string
      /** Its IP address, where that is known. */
      readonly from: string | null
    }
  /** Whoever listens at `url` is not, or does not want, what is looked for there. */
  | {
      readonly type: 'refusedByPeer'
      readonly status: number
      readonly detail: string
      readonly peer: Address | null
      readonly url: string
    }
  | { readonly type: 'peerLost'; readonly peer: Address; readonly failure: PeerFailure }
  | { readonly type: 'peerBack'; readonly peer: Address; readonly afterMs: number }

/** What another process answers to a replica that it does not want. */
export type Refused = { readonly status: number; readonly detail: string }

/** A failed handshake has a cause to report, but no HTTP status. Null for any other error. */
export function tlsRefusal(error: Error): Refused | null {
  return error instanceof TlsError ? { status: 0, detail: error.message } : null
}

/** Of a connection or POST that was turned away, before or after its token was looked at. */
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

/** Of a problem as nodes answer it; whatever else may listen there says nothing here. */
export function detailOf(body: string): string {
  try {
    const value: unknown = JSON.parse(body)
    return isRecord(value) && typeof value.detail === 'string' ? value.detail : ''
  } catch {
    return ''
  }
}

type Missing = { readonly since: number; isTold: boolean }

/**
 * A peer that was there is lost at once; one that was not met yet may only start later than this process,
 * and is given time.
 */
export class Reach {
  private readonly tell: (note: PeerNote) => void
  private readonly onRules: (peer: Address, rules: Range) => void
  /** Who was met → the rules that its build knows. */
  private readonly met = new Map<number, Range>()
  private readonly missing = new Map<number, Missing>()

  constructor(tell: (note: PeerNote) => void, onRules: (peer: Address, rules: Range) => void) {
    this.tell = tell
    this.onRules = onRules
  }

  rulesOf(peer: Address): Range | null {
    return this.met.get(addressKey(peer)) ?? null
  }

  /** A request to it failed. */
  onFailed(peer: Address, failure: PeerFailure): void {
    const key = addressKey(peer)
    const missing = this.missing.get(key) ?? { since: performance.now(), isTold: false }
    this.missing.set(key, missing)
    if (missing.isTold) return
    if (!this.met.has(key) && performance.now() - missing.since < PEER_START_MS) return
    missing.isTold = true
    this.tell({ type: 'peerLost', peer, failure })
  }

  /** It says what it knows; it may be another build than before. */
  onHeard(peer: Address, { rules }: Versions): void {
    const key = addressKey(peer)
    const known = this.met.get(key)
    this.met.set(key, rules)
    if (known?.from !== rules.from || known.to !== rules.to) this.onRules(peer, rules)
  }

  /** A connection to it is open, or a request was answered. */
  onMet(peer: Address, versions: Versions): void {
    this.onHeard(peer, versions)
    const key = addressKey(peer)
    const missing = this.missing.get(key)
    this.missing.delete(key)
    if (missing === undefined || !missing.isTold) return
    const { gid, replica } = peer
    const afterMs = Math.round(performance.now() - missing.since)
    this.tell({ type: 'peerBack', peer: { gid, replica }, afterMs })
  }
}
