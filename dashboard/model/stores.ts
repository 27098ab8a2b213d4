// The replicas' stores on disk, and what a defragmentation of each would free.

import type { NodeStatus } from '../../ops/cluster-state/node-status.ts'
import type { ClusterReader } from './cluster-reader.ts'
import { groupsOf } from './groups.ts'
import { isResponding } from './node-status.ts'

export type Store = {
  /** GROUP/REPLICA. */
  readonly id: string
  readonly gid: number
  readonly name: string
  readonly machine: string
  readonly url: string
  /** The size of its log and store; null until it is scraped. */
  readonly diskBytes: number | null
  readonly reclaimableBytes: number
  /** Its latest defragmentation since it started, whoever ordered it. */
  readonly defrag: NonNullable<NodeStatus['disk']>['defrag']
  /** Whether its group keeps a majority if the copy stalls this replica. */
  readonly hasSpare: boolean
}

/** Null selects all. */
export type StoreFilter = { readonly gid: number | null; readonly machine: string | null }

export const ALL_STORES: StoreFilter = { gid: null, machine: null }

/** Every store has a few free pages, which its next writes use again. */
export const RECLAIMABLE_BYTES_MIN = 2 ** 20

/** The stores of the configured replicas that respond, the most rewarding first. */
export function storesOf(reader: ClusterReader, filter: StoreFilter): readonly Store[] {
  const groups = groupsOf(reader.view).filter(
    ({ gid, isMember }) => isMember && (filter.gid ?? gid) === gid,
  )
  const stores = groups.flatMap(({ gid, replicas, places, spare }) =>
    replicas.filter(isResponding).flatMap(({ url, name, status }): Store[] => {
      if (!status?.disk || places[status.replica] !== url) return []
      const { reclaimableBytes, defrag } = status.disk
      const place = { id: `${gid}/${status.replica}`, gid, name, url }
      const diskBytes = reader.metrics.diskOf(url)?.used ?? null
      const machine = reader.names.machine(url)
      return [{ ...place, machine, diskBytes, reclaimableBytes, defrag, hasSpare: spare > 0 }]
    }),
  )
  return stores
    .filter(({ machine }) => (filter.machine ?? machine) === machine)
    .sort((one, other) => other.reclaimableBytes - one.reclaimableBytes)
}

export function isWorthCopying({ reclaimableBytes }: Store): boolean {
  return reclaimableBytes >= RECLAIMABLE_BYTES_MIN
}

export function reclaimableOf(stores: readonly Store[]): number {
  return stores.reduce((sum, { reclaimableBytes }) => sum + reclaimableBytes, 0)
}
