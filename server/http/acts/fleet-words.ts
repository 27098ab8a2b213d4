// The audit log's words for an operator's order to the controller, which one route takes for all.

import { isRecord } from '../../base/json.ts'
import type { FleetAction } from '../../shardmaster/fleet/step.ts'

type Order = Readonly<Record<string, unknown>>

/** An order is not validated yet, so its fields may be of any type. */
const WORDS: Readonly<Record<FleetAction['op'], (order: Order) => string>> = {
  pause: () => 'pause repairs',
  resume: () => 'resume repairs',
  repairAfter: () => 'set the delay of repairs',
  balancer: ({ isOn }) => `turn the balancer ${isOn ? 'on' : 'off'}`,
  drain: ({ forMs }) => (forMs === 0 ? 'end the drain of a machine' : 'drain a machine'),
  decommission: () => 'decommission a machine',
  recommission: () => 'undo the decommission of a machine',
  readmit: () => 'readmit a machine',
  admit: () => 'readmit a machine with an empty data folder',
  addGroup: () => 'add a group',
  grow: ({ isOn }) => (isOn ? 'let groups grow' : 'keep the sizes of groups'),
  refoundGroup: () => 'refound a group',
  scheduleBackups: ({ schedule }) =>
    isRecord(schedule) ? 'schedule backups' : 'remove the schedule of backups',
  pauseBackups: ({ isPaused }) => `${isPaused ? 'pause' : 'resume'} the scheduled backups`,
}

/** Null if there is no such order, or if the request was refused before its body was read. */
export function fleetWords(order: Order): string | null {
  return Object.entries(WORDS).find(([op]) => op === order.op)?.[1](order) ?? null
}

/** The fields that the words do not already say. */
export function fleetFields(order: Order): Order {
  if (fleetWords(order) === null) return order
  return { ...order, op: null, isOn: null, isPaused: null, isRestored: order.isRestored || null }
}
