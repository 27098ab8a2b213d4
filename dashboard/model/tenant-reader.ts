// Reads what the page of a keyspace shows: its live and recorded traffic, and for an admin its
// settings, limits and tokens.

import type { Client, ClientList } from '../../ops/cluster-state/clients.ts'
import { KEYSPACES_MAX } from '../../server/base/limits.ts'
import type { TenantLimits } from '../../server/base/tenant-limits.ts'
import type { ListedToken } from '../../server/base/tokens.ts'
import type { Catalog, ListedKeyspace } from '../../server/client/keyspaces/catalog.ts'
import type { ShardmasterClient } from '../../server/client/shardmaster/client.ts'
import { type ClientFigures, clientFiguresOf } from '../recorder/client-sample.ts'
import type { Samples } from '../recorder/sample-store.ts'
import { clientsOf } from './client-reader.ts'
import type { KeyAccess } from './key-client.ts'

export const TENANT_PAGE = '/clients/keyspace'

export type TenantTraffic = {
  /** Null if no node knows the keyspace. */
  readonly total: Client | null
  /** Each is named by its method. */
  readonly methods: readonly Client[]
  readonly missing: ClientList['missing']
}

export type TenantSettings = {
  readonly status: ListedKeyspace['status']
  readonly limits: TenantLimits | undefined
  readonly tokens: readonly ListedToken[]
}

/** `figures` is null where the keyspace was not recorded. */
export type Points = readonly { readonly at: number; readonly figures: ClientFigures | null }[]

export function tenantUrl(name: string): string {
  return `${TENANT_PAGE}?name=${encodeURIComponent(name)}`
}

/** All keyspaces that are written or called, the busiest first. */
export function readTenants(access: KeyAccess): Promise<ClientList> {
  return clientsOf(access, { of: 'keyspaces', sort: 'requests', limit: KEYSPACES_MAX })
}

export async function readTraffic(access: KeyAccess, name: string): Promise<TenantTraffic> {
  const query = { sort: 'requests', limit: KEYSPACES_MAX } as const
  const [keyspaces, methods] = await Promise.all([
    clientsOf(access, { ...query, of: 'keyspaces', name }),
    clientsOf(access, { ...query, of: 'methods', search: `${name}/` }),
  ])
  const own = methods.clients.filter(one => one.name.startsWith(`${name}/`))
  return {
    total: keyspaces.clients[0] ?? null,
    missing: keyspaces.missing,
    methods: own.map(one => ({ ...one, name: one.name.slice(name.length + 1) })),
  }
}

export async function readSettings(
  catalog: Catalog,
  { tokens }: Pick<ShardmasterClient, 'tokens'>,
  name: string,
): Promise<TenantSettings> {
  const keyspace = await catalog.resolve(name)
  const [{ status }, limits, own] = await Promise.all([
    catalog.describe(keyspace),
    tokens.limits(),
    catalog.tokensOf(keyspace),
  ])
  return {
    status,
    limits: limits.find(one => one.kind === 'keyspace' && one.name === name),
    tokens: own,
  }
}

/** The keyspace's own points, and those of each method that it has called. */
export function historyIn(
  { samples }: Samples,
  name: string,
): { readonly total: Points; readonly methods: readonly (readonly [string, Points])[] } {
  const pointsOf = (row: string): Points =>
    samples.map(({ at, keyspaces = {} }) => ({
      at,
      figures: Object.hasOwn(keyspaces, name) ? clientFiguresOf(keyspaces[row]) : null,
    }))
  const rows = new Set(samples.flatMap(({ keyspaces = {} }) => Object.keys(keyspaces)))
  const methods = [...rows].filter(row => row.startsWith(`${name}/`)).sort()
  return {
    total: pointsOf(name),
    methods: methods.map(row => [row.slice(name.length + 1), pointsOf(row)]),
  }
}
