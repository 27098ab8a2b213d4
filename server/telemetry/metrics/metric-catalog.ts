// The catalog of all metrics. Registries are built from it, and dashboards, alert rules and tests
// are checked against it. A family without a source in each process that exports it does not
// compile (metric-sources.ts).

import { AGENT_FAMILIES } from './families-agent.ts'
import { BALANCER_FAMILIES } from './families-balancer.ts'
import { CLIENT_FAMILIES, LOCK_FAMILIES } from './families-clients.ts'
import { DASHBOARD_FAMILIES } from './families-dashboard.ts'
import { FLEET_FAMILIES } from './families-fleet.ts'
import { HEALTH_FAMILIES } from './families-health.ts'
import { KEY_FAMILIES } from './families-keys.ts'
import { KEYSPACE_FAMILIES } from './families-keyspaces.ts'
import { LINK_FAMILIES } from './families-links.ts'
import { PAXOS_FAMILIES } from './families-paxos.ts'
import { PROCESS_FAMILIES } from './families-process.ts'
import { REQUEST_FAMILIES } from './families-requests.ts'
import { SHARD_FAMILIES } from './families-shards.ts'
import { STORAGE_FAMILIES } from './families-storage.ts'
import { type Family, PREFIX, type ProcessKind } from './metric-family.ts'

/** All metric families, by name without the `shardglass_` prefix. */
export const FAMILIES = {
  ...REQUEST_FAMILIES,
  ...CLIENT_FAMILIES,
  ...LOCK_FAMILIES,
  ...PAXOS_FAMILIES,
  ...STORAGE_FAMILIES,
  ...HEALTH_FAMILIES,
  ...LINK_FAMILIES,
  ...SHARD_FAMILIES,
  ...FLEET_FAMILIES,
  ...BALANCER_FAMILIES,
  ...KEY_FAMILIES,
  ...KEYSPACE_FAMILIES,
  ...PROCESS_FAMILIES,
  ...DASHBOARD_FAMILIES,
  ...AGENT_FAMILIES,
} as const

export type FamilyName = keyof typeof FAMILIES

/** The families of one kind of process. */
export type FamilyNameOn<Kind extends ProcessKind> = {
  [Name in FamilyName]: Kind extends (typeof FAMILIES)[Name]['on'][number] ? Name : never
}[FamilyName]

export type CatalogEntry = Family & {
  /** The exported name, including the prefix. */
  readonly name: string
}

/**
 * All families with their exported names. A histogram is exported as NAME_bucket, NAME_sum and
 * NAME_count.
 */
export const CATALOG: readonly CatalogEntry[] = Object.entries<Family>(FAMILIES).map(
  ([name, family]) => ({ ...family, name: PREFIX + name }),
)
