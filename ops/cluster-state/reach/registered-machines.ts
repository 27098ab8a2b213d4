// The registry of machines, for observers of a cluster that may have lost its quorum.

import { callJson } from '../../../server/client/connection/call-node.ts'
import { decodeOrNull } from '../../../server/client/shardmaster/config-decode.ts'
import {
  type FleetView,
  fleetView,
  GROUP_IDS_HEADER,
} from '../../../server/shardmaster/fleet/view.ts'

const REGISTRY_MS = 3_000

/** The machines of the first shardmaster that responds, which needs no quorum. */
export async function registeredMachines(
  shardmasters: readonly string[],
  token: string,
): Promise<FleetView['machines']> {
  return (await firstFleet(shardmasters, token, { isStale: true }))?.machines ?? []
}

/** The view of the first shardmaster that lists machines; only the leader does, unless `isStale`. */
export function firstFleet(
  shardmasters: readonly string[],
  token: string,
  { isStale = false } = {},
): Promise<FleetView | null> {
  return new Promise(resolve => {
    const reads = shardmasters.map(async url => {
      const fleet = await fleetAt(url, token, isStale)
      if (fleet !== null && fleet.machines.length > 0) resolve(fleet)
    })
    void Promise.allSettled(reads).then(() => resolve(null))
  })
}

/** The machines that a shardmaster or an API port lists; none if it does not respond. */
export async function machinesAt(url: string, token: string): Promise<FleetView['machines']> {
  return (await fleetAt(url, token, false))?.machines ?? []
}

async function fleetAt(url: string, token: string, isStale: boolean): Promise<FleetView | null> {
  const path = `/v1/machines?history=0${isStale ? '&stale=true' : ''}`
  const call = { path, headers: { [GROUP_IDS_HEADER]: 'all' }, token, timeoutMs: REGISTRY_MS }
  return (await callJson(url, call, json => decodeOrNull(fleetView, json))).value ?? null
}
