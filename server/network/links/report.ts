// What a node reports about its links and its clock, in `GET /v1/links` and in its metrics.

import type { Address } from '../../base/contract.ts'

/** The states of a link as one of its ends sees it, the worst first. */
export const LINK_STATES = [
  'unreachable', // no path works: the link is cut, or the peer is down
  'relayed', // the peer responds, but only through another node
  'oneWay', // the peer connects to this node, but this node cannot connect to the peer
  'lossy',
  'slow',
  'silent', // the direct link has failed, too recently to tell how
  'unknown', // not measured yet, or the peer rejects this node
  'ok',
] as const

export type LinkState = (typeof LINK_STATES)[number]

/** A clock is ahead of another by `offsetMs` ± `uncertaintyMs`. Negative: it is behind. */
export type ClockOffset = { readonly offsetMs: number; readonly uncertaintyMs: number }

export type LinkReport = Address & {
  readonly url: string
  readonly state: LinkState
  /** The base URL of the node that carries the traffic; null for the direct link. */
  readonly relay: string | null
  /** The shortest of the recent round trips on the direct link. */
  readonly roundTripMicros: number | null
  /** The share of recent pings that needed a retransmission; null for a peer of an older release. */
  readonly lossRatio: number | null
  /** The peer's clock against this node's. */
  readonly clock: ClockOffset | null
}

export type NetworkReport = Address & {
  readonly host: string
  /** This node's clock against the cluster's (clock-offset.ts). */
  readonly clock: ClockOffset | null
  readonly links: readonly LinkReport[]
}

/** An offset that is certain to exceed this is a finding. TTLs and expiries are given in seconds. */
export const CLOCK_OFFSET_MS_MAX = 1_000

export function exceeds(clock: ClockOffset | null, boundMs: number): boolean {
  return clock !== null && Math.abs(clock.offsetMs) - clock.uncertaintyMs > boundMs
}

export function isFailing(state: string | undefined): boolean {
  return state === 'unreachable' || state === 'silent' || provesCut(state)
}

/** Whether one end's report shows both that the direct link fails and that the peer is running. */
export function provesCut(state: string | undefined): boolean {
  return state === 'relayed' || state === 'oneWay'
}

/** The host without its port, and without the brackets of an IPv6 address. */
export function hostnameOf(url: string): string {
  return URL.canParse(url) ? new URL(url).hostname.replace(/^\[|\]$/g, '') : url
}
