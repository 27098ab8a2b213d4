// Learns the registry back from the agents, after the shardmasters have lost data. Each agent
// reports the record, the retired ids and the preferences of its last orders.
//
// 1. A loss shows in a rebuild of the shardmasters, or in a report that is ahead of the registry.
//    The controller is paused, and the revision leaps over all that the lost history may have used.
// 2. A record below that revision (`continuedAt`) is unconfirmed, and is never sent as an order.
// 3. The machine's next report confirms it. The newer of the two records wins, and gets the next
//    revision, so the agent accepts it. A retirement wins over any record.

import type { Applied } from '../../base/machine.ts'
import type { Rules } from '../../base/rules.ts'
import { type Explained, firstEntries } from './admit.ts'
import type { FleetCommandOf } from './command.ts'
import { GROUP_PORTS } from './ports.ts'
import { learnedFrom } from './preferences.ts'
import type { MachineRecord } from './registry.ts'
import { seatedStrangers } from './seated-strangers.ts'
import type { FleetState, Settings } from './state.ts'
import { asRetired, runningOf, type Scene } from './step-effects.ts'

type Knowledge = Omit<FleetCommandOf<'merge'>, 'op'>

export const PAUSED_BY_RECOVERY = 'the recovery of the shardmasters'

/** How far the revision leaps if the clock is behind. */
const LEAP = 1_000_000

/** Whether the agent's knowledge must be merged before it may get orders. */
export function needsMerge({ id, record, retired }: Knowledge, fleet: FleetState): boolean {
  const own = fleet.get(id)
  if (own === undefined) return record !== null
  if (own.revision < fleet.settings.continuedAt) return true
  return (record !== null && isNewer(record, own)) || lostRetirements(retired, fleet).length > 0
}

/** Whether the machine is retired, or was retired so long ago that its record has been dropped. */
export function wasRetired({ id, record }: Knowledge, fleet: FleetState): boolean {
  if (fleet.isRetired(id)) return true
  const { forgottenUpTo } = fleet.settings
  return fleet.get(id) === undefined && record !== null && record.revision <= forgottenUpTo
}

/** The effect of the command; null if there is nothing to merge any more. */
export function effectOfMerge(known: Knowledge, scene: Scene, rules: Rules): Explained | null {
  const { fleet } = scene
  const { id, record: theirs } = known
  if (wasRetired(known, fleet) || !needsMerge(known, fleet)) return null
  const own = fleet.get(id)
  const isLearned = theirs !== null && (own === undefined || isNewer(theirs, own))
  const winner = isLearned ? theirs : own
  if (winner === undefined || (own === undefined && fleet.barOn(winner, rules))) return null
  const retirements = lostRetirements(known.retired, fleet).filter(other => other.id !== id)
  const records = new Map(retirements.map(record => [record.id, asRetired(record)]))
  // Any of several copies may have the history, so the controller removes those that are surplus.
  const served = rules.serviceCopies > 1 ? winner : withServices(winner, records, fleet)
  const merged = withFirstStart(served, known, scene)
  const unknown = known.retired.filter(other => !fleet.get(other) && !fleet.isRetired(other))
  const settings = {
    ...learnedFrom(known.preferences, fleet, rules),
    retired: [...new Set(unknown.filter(other => other !== id)), ...fleet.settings.retired],
    lastGid: Math.max(fleet.settings.lastGid, ...merged.replicas.map(({ gid }) => gid)),
  }
  // The record may show the port of a group, and with it the base ports of its other machines.
  const showsPort = fleet.settings.continuedAt > 0 && merged.replicas.some(one => one.portIndex)
  const strangers = showsPort
    ? seatedStrangers(scene, rules, merged).filter(one => !unknown.includes(one.id))
    : []
  const edit = { records: [merged, ...records.values(), ...strangers], settings, confirms: id }
  const learned = [
    ...(isLearned ? ['its record'] : []),
    ...retirements.map(({ name }) => `the retirement of ${name}`),
  ]
  if (learned.length === 0) return { edit, reason: null }
  const reason = `the shardmasters had lost data, and machine ${merged.name} has restored ${learned.join(' and ')}`
  return { edit: { ...edit, settings: { ...settings, pausedBy: PAUSED_BY_RECOVERY } }, reason }
}

/**
 * The settings with which the registry continues if the agent's knowledge shows a loss that was not
 * known yet; otherwise null.
 */
export function lossShownBy(known: Knowledge, fleet: FleetState, wallMs: number) {
  const revision = known.record?.revision ?? 0
  return revision >= fleet.settings.continuedAt ? afterLoss(fleet, revision, wallMs) : null
}

/** The effect of a rebuild of the shardmasters; null in a cluster without agents. */
export function effectOfRebuild(scene: Scene, { wallMs, rules }: Applied): Explained | null {
  const { fleet, latest } = scene
  if (fleet.isEmpty && latest.seats === undefined) return null
  const gids = Object.keys({ ...latest.abandoned, ...latest.addresses, ...latest.groups })
  const runsByHand = (gid: number): boolean => gid in latest.groups && !latest.seats?.[gid]
  const managed = gids
    .map(Number)
    .filter(gid => gid <= GROUP_PORTS || (rules.recordsPorts && !runsByHand(gid)))
  const lastGid = Math.max(fleet.settings.lastGid, ...managed)
  const settings = { ...afterLoss(fleet, 0, wallMs), lastGid, pausedBy: PAUSED_BY_RECOVERY }
  const reason = 'the shardmasters were recovered, and learn the machines back from their agents'
  return { edit: { records: seatedStrangers(scene, rules), settings }, reason }
}

/** The revision follows the clock, so that it also exceeds the revisions that were lost. */
function afterLoss(fleet: FleetState, seen: number, wallMs: number): Partial<Settings> {
  const revision = Math.max(wallMs, Math.max(fleet.settings.revision, seen) + LEAP)
  return { revision, continuedAt: revision + 1, readmitted: [] }
}

/** The live records that an agent lists as retired, and that were not readmitted since. */
function lostRetirements(retired: readonly string[], fleet: FleetState): readonly MachineRecord[] {
  const records = [...new Set(retired)].flatMap(id => fleet.live(id) ?? [])
  return records.filter(({ id }) => !fleet.settings.readmitted.includes(id))
}

/** A service stays with the newer of two records that have it. Adds the loser to `changed`. */
function withServices(
  record: MachineRecord,
  changed: Map<string, MachineRecord>,
  fleet: FleetState,
): MachineRecord {
  const services = record.services.filter(service => {
    const [stored] = fleet.hostsOf(service)
    const host = stored && (changed.get(stored.id) ?? stored)
    if (host === undefined || host.id === record.id || host.state === 'retired') return true
    if (isNewer(host, record)) return false
    changed.set(host.id, { ...host, services: host.services.filter(one => one !== service) })
    return true
  })
  return { ...record, services }
}

/** Adds the replicas of a machine that was founded again, as for new shardmasters. */
function withFirstStart(record: MachineRecord, { firstStart }: Knowledge, scene: Scene) {
  const added = firstEntries({ ...record, firstStart }, [], scene).filter(
    ({ gid }) =>
      !runningOf(record, gid) && !record.replicas.some(one => one.gid === gid && one.since === 0),
  )
  return { ...record, replicas: [...record.replicas, ...added] }
}

export function isNewer(one: MachineRecord, other: MachineRecord): boolean {
  return one.epoch === other.epoch ? one.revision > other.revision : one.epoch > other.epoch
}
