// Reduces a replica's status to what its agent reports.

import { isRecord } from '../../base/json.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import type { ReplicaObservation } from './report.ts'

export function observe(status: ReplicaStatus): ReplicaObservation {
  const { incarnation, role, formation, members, slots, snapshot, machine } = status
  // A shardmaster lists no shards, nor does a node that is still copying a store.
  const shards = Array.isArray(machine.shards) ? machine.shards.filter(isRecord) : null
  return {
    ...{ incarnation, role, formation, members },
    config: typeof machine.config === 'number' ? machine.config : null,
    ...(typeof machine.membersConfig === 'number' && { membersConfig: machine.membersConfig }),
    clusterVersion: status.rules.current,
    decided: slots.decided,
    durable: slots.durable,
    bytes: (shards ?? []).reduce((sum, { bytes }) => sum + Number(bytes), 0),
    receivedBytes: snapshot?.bytes ?? 0,
    // The list includes frozen and kept copies, and a transaction's state lies in its shard.
    isEmpty: shards?.length === 0,
    needsRecovery: needsRecovery(status),
  }
}

/** The newest recovery epoch that the replica's log has followed; 0 if it knows none. */
export function epochOf(status: ReplicaStatus): number {
  const { machine } = status
  const { epoch } = isRecord(machine.recovery) ? machine.recovery : machine
  return typeof epoch === 'number' && !needsRecovery(status) ? epoch : 0
}

export function needsRecovery({ machine }: ReplicaStatus): boolean {
  const isFenced = isRecord(machine.recovery) && machine.recovery.isFenced === true
  return isFenced || machine.isDataMissing === true
}
