// The registry of machines, for observers of a cluster that may have lost its quorum.

import { callJson } from '../../../server/client/connection/call-node.ts'
import { decodeOrNull } from '../../../server/client/shardmaster/config-decode.ts'
import {
  type FleetView,
  fleetView,
  GROUP_IDS_HEADER,
} from '../../../server/shardmaster/fleet/view.ts'

const REGISTRY_MS = 3_000

/** Reads the registry from the shardmaster that responds first, which needs no quorum if `isStale`. */
export function registeredMachines(
  shardmasters: readonly string[],
  token: string,
  { isStale = true } = {},
): Promise<FleetView['machines']> {
  return new Promise(resolve => {
    const reads = shardmasters.map(async url => {
      const machines = await machinesAt(url, token, { isStale })
      if (machines.length > 0) resolve(machines)
    })
    void Promise.allSettled(reads).then(() => resolve([]))
  })
}

/** The machines that a shardmaster or an API port lists; none if it does not respond. */
export async function machinesAt(
  url: string,
  token: string,
  { isStale = false } = {},
): Promise<FleetView['machines']> {
  const path = `/v1/machines?history=0${isStale ? '&stale=true' : ''}`
  const call = { path, headers: { [GROUP_IDS_HEADER]: 'all' }, token, timeoutMs: REGISTRY_MS }
  return (await callJson(url, call, json => decodeOrNull(fleetView, json))).value?.machines ?? []
}
