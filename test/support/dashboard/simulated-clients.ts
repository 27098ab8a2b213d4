// What the nodes would report of their clients, for the recorder's memory and its detector.

import type { ClientList } from '../../../ops/cluster-state/clients.ts'

const IDLE = {
  requests: 0,
  refused: 0,
  errors: 0,
  otherFailures: 0,
  watches: 0,
  bytes: 0,
  reads: 0,
  misses: 0,
  writes: 0,
  conflicts: 0,
  hangups: 0,
  lockRefusals: 0,
  p50: null,
  p99: null,
  retries: 0,
  methods: [],
  lastFailure: null,
  lastRefusal: null,
}

/** Half reads and half writes of 200 bytes, in 2 ms. */
export function steady(requests: number, more = {}) {
  const halves = { reads: requests / 2, writes: requests / 2 }
  return { requests, ...halves, bytes: 200 * requests, p50: 0.002, p99: 0.008, ...more }
}

/** `clients`: name → its figures. */
export function clientList(clients: Record<string, object>, more = {}, limit = 200): ClientList {
  const all = Object.entries(clients)
    .map(([name, figures]) => ({ ...IDLE, name, ...figures }))
    .sort((one, other) => other.requests - one.requests)
  return {
    nodes: 3,
    missing: [],
    hasMore: all.length > limit,
    clients: all.slice(0, limit),
    ...more,
  }
}
