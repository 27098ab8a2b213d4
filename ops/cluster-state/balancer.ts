// The balancer's state and recent steps, for `shardctl balancer` and the dashboard.

import type { BalancerView } from '../../server/shardmaster/balancer/settings.ts'
import type { HistoryEntry } from '../../server/shardmaster/fleet/step.ts'
import type { FleetView } from '../../server/shardmaster/fleet/view.ts'

/** `history` is ordered newest first. */
export type BalancerReport = BalancerView & { readonly history: readonly HistoryEntry[] }

const OWN_OPS: readonly HistoryEntry['op'][] = ['balancer', 'move', 'defrag']

/** The balancer with at most `limit` of its steps; null if the view has none. */
export function balancerOf({ balancer, history }: FleetView, limit: number): BalancerReport | null {
  if (balancer === undefined) return null
  return { ...balancer, history: history.filter(({ op }) => OWN_OPS.includes(op)).slice(0, limit) }
}
