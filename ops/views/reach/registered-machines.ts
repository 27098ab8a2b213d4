// The registry of machines, for observers of a cluster that may have lost its quorum.

import { callNode, jsonOf } from '../../../server/client/connection/call-node.ts'
import { decodeOrNull } from '../../../server/client/shardmaster/config-decode.ts'
import { fleetView } from '../../../server/shardmaster/fleet/schema.ts'
import { GROUP_IDS_HEADER } from '../../../server/shardmaster/fleet/view.ts'
import type { NamedMachine } from '../names.ts'

const REGISTRY_MS = 3_000

/** Reads the registry from the shardmaster that responds first, which needs no quorum. */
export function registeredMachines(
  shardmasters: readonly string[],
  token: string,
): Promise<readonly NamedMachine[]> {
  const headers = { [GROUP_IDS_HEADER]: 'all' }
  const call = { path: '/v1/machines?history=0&stale=true', headers, token, timeoutMs: REGISTRY_MS }
  return new Promise(resolve => {
    const reads = shardmasters.map(async url => {
      const response = await callNode(url, call)
      const fleet = response.type === 'answer' && decodeOrNull(fleetView, jsonOf(response.body))
      if (fleet && fleet.machines.length > 0) resolve(fleet.machines)
    })
    void Promise.allSettled(reads).then(() => resolve([]))
  })
}
