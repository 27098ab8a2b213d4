// What a node reports about its links and its clock, in `GET /v1/links` and in its metrics.

import { anyInteger, anyList, anyText, orElse } from '../../base/lenient-schema.ts'
import { described, measured, nullable, object, oneOf, type ValueOf } from '../../base/schema.ts'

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
const clockOffset = object({ offsetMs: measured, uncertaintyMs: measured })
export type ClockOffset = ValueOf<typeof clockOffset>

const address = { gid: anyInteger, replica: anyInteger }

const linkReport = object({
  ...address,
  url: anyText,
  state: orElse(oneOf(...LINK_STATES), 'unknown'),
  /** Null for the direct link. */
  relay: described(nullable(anyText), 'base URL of the node that carries the traffic'),
  /** The shortest of the recent round trips on the direct link. */
  roundTripMicros: nullable(measured),
  lossRatio: described(nullable(measured), 'share of recent pings that were resent'),
  clock: described(nullable(clockOffset), "how far the peer's clock is ahead of this node's"),
})
export type LinkReport = ValueOf<typeof linkReport>

export const networkReport = object({
  ...address,
  host: anyText,
  clock: described(
    nullable(clockOffset),
    "how far this node's clock is ahead of the median of the hosts",
  ),
  links: anyList(linkReport),
})
export type NetworkReport = ValueOf<typeof networkReport>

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
