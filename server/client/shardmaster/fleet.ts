// What callers of `ShardmasterClient.machines` and `changeMachines` send and receive.

export type { ActionResult, FleetAction, HistoryEntry } from '../../shardmaster/fleet/step.ts'
export type { FleetView, MachineView, Work } from '../../shardmaster/fleet/view.ts'
export { isSilent, repairDelayMs, strandedReplicas } from '../../shardmaster/fleet/view.ts'
