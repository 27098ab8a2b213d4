// Estimates clock offsets from pings (Cristian's method). The peer read its clock at some point of
// the round trip, so half of that is the uncertainty. No clock is trusted: the cluster's time is
// the median of the hosts' clocks. Offsets serve findings and traces, never the protocol.

import type { ClockOffset } from './report.ts'

export type ClockVote = { readonly host: string; readonly clock: ClockOffset | null }

/** Both clocks are read in whole ms. */
const RESOLUTION_MS = 1
/** What a kept estimate loses with each later sample, since clocks drift. */
const DRIFT_MS = 1
/** With fewer hosts no majority of hosts can outvote one, so each node gets a vote. */
const HOSTS_MIN = 3

/** `aheadMs`: the time in a pong minus the local time at its arrival. */
export function offsetOf(aheadMs: number, roundTripMicros: number): ClockOffset {
  const halfMs = roundTripMicros / 2_000
  return {
    offsetMs: Math.round(aheadMs + halfMs),
    uncertaintyMs: Math.ceil(halfMs) + RESOLUTION_MS,
  }
}

/** The distance between two estimates' intervals. Above 0, they cannot both be right. */
export function gapMs(one: ClockOffset, other: ClockOffset): number {
  return Math.abs(one.offsetMs - other.offsetMs) - one.uncertaintyMs - other.uncertaintyMs
}

/** Keeps the more precise estimate, unless the new sample contradicts the old one. */
export function refine(known: ClockOffset | null, sample: ClockOffset): ClockOffset {
  if (known === null || gapMs(known, sample) > 0) return sample
  const uncertaintyMs = known.uncertaintyMs + DRIFT_MS
  return sample.uncertaintyMs <= uncertaintyMs ? sample : { ...known, uncertaintyMs }
}

/** The local clock against the cluster's. Null while too few peers have been measured. */
export function ownOffset(host: string, peers: readonly ClockVote[]): ClockOffset | null {
  const nodes = [{ host, clock: { offsetMs: 0, uncertaintyMs: 0 } }, ...peers]
  const byHost = new Map<string, ClockOffset | null>()
  for (const node of nodes) byHost.set(node.host, byHost.get(node.host) ?? node.clock)
  const voters = byHost.size >= HOSTS_MIN ? [...byHost.values()] : nodes.map(({ clock }) => clock)
  const votes = voters.filter(vote => vote !== null).sort((a, b) => a.offsetMs - b.offsetMs)
  const [lower, upper] = [votes[(votes.length - 1) >> 1], votes[votes.length >> 1]]
  if (votes.length < 2 || lower === undefined || upper === undefined) return null
  // A missing vote may break a tie either way. A true tie goes to the earlier clock on every node.
  const isOpen = votes.length < voters.length && Math.abs(upper.offsetMs) < Math.abs(lower.offsetMs)
  const median = isOpen ? upper : lower
  return { offsetMs: 0 - median.offsetMs, uncertaintyMs: median.uncertaintyMs }
}
