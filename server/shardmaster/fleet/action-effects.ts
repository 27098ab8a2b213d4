// What an operator's action does to the registry. actions.ts has checked it, and resolved its name.

import { unreachable } from '../../base/assert.ts'
import type { Applied } from '../../base/machine.ts'
import { type BackupPlan, PAUSED_BY_RESTORE } from './backup-schedule.ts'
import { withBars } from './bars.ts'
import type { FleetCommandOf } from './command.ts'
import { choicesOfNewGroup, withGrowth } from './growth.ts'
import { NO_SCHEDULE_YET } from './limits.ts'
import { portIndexOf } from './ports.ts'
import { dated } from './preferences.ts'
import { refound } from './refound-group.ts'
import type { AssignedReplica, Bar, MachineRecord } from './registry.ts'
import type { Edit, FleetState } from './state.ts'
import type { BackupAction } from './step.ts'
import { found, runningOf, type StepScene } from './step-effects.ts'

/** The action's edit, null if all is as the action wants it, or why the action is refused. */
export function effectOfAction(
  { action, actor, machines }: FleetCommandOf<'act'>,
  scene: StepScene,
  { wallMs, rules }: Pick<Applied, 'wallMs' | 'rules'>,
): Edit | string | null {
  const { fleet } = scene
  const { pausedBy, repairAfterMs, readmitted } = fleet.settings
  const live = machines.flatMap(id => fleet.live(id) ?? [])
  const bars = fleet.bars(rules)
  const setBars = (next: readonly Bar[]): Edit | null =>
    rules.barredMachinesKept === 0 || next.length === bars.length
      ? null
      : { settings: { bars: next } }
  switch (action.op) {
    case 'pause':
      return pausedBy === null ? { settings: { pausedBy: actor || 'an operator' } } : null
    case 'resume':
      return pausedBy === null ? null : { settings: { pausedBy: null } }
    case 'repairAfter':
      return repairAfterMs === action.ms
        ? null
        : { settings: dated({ repairAfterMs: action.ms }, fleet, rules) }
    case 'balancer': {
      const { isOn, holdMs } = fleet.balancer
      const balancer = { isOn: action.isOn, holdMs: action.holdMs ?? holdMs }
      return balancer.isOn === isOn && balancer.holdMs === holdMs
        ? null
        : { settings: dated({ balancer }, fleet, rules) }
    }
    case 'drain':
      return setAll(live, { drainedUntil: action.forMs === 0 ? 0 : wallMs + action.forMs })
    case 'decommission': {
      // Repeated on a machine that is out already, it takes back an `admit`.
      const named = fleet.registry.machines.filter(({ name }) => name === action.name)
      return setAll(live, { state: 'decommissioning' }) ?? setBars(withBars(bars, named))
    }
    case 'admit':
      return setBars(bars.filter(({ name }) => name !== action.name))
    case 'recommission':
      if (live.length === 0) return `machine ${action.name} is retired already`
      return setAll(live, { state: 'active', successor: null })
    case 'readmit': {
      const retired = machines.flatMap(id => (fleet.isRetired(id) && fleet.get(id)) || [])
      if (retired.length === 0) return null
      const settings = { readmitted: [...readmitted, ...retired.map(({ id }) => id)] }
      return { records: retired.map(asReadmitted), settings }
    }
    case 'addGroup': {
      const gid = action.gid ?? 0
      const isRepeated = machines.length === 0 || isFoundedOn(gid, machines, fleet)
      const edit = isRepeated ? null : found(gid, machines, scene)
      if (edit === null || typeof edit === 'string') return edit
      const group = { gid, size: machines.length, isSizeGiven: action.size !== null }
      const chosen = withGrowth(fleet, choicesOfNewGroup(fleet, scene.latest, group), rules)
      return { ...edit, settings: { ...edit.settings, ...chosen } }
    }
    case 'grow': {
      const choices = Object.fromEntries(action.gids.map(gid => [gid, action.isOn]))
      const settings = withGrowth(fleet, choices, rules)
      return settings && { settings }
    }
    case 'refoundGroup':
      return refound(action.gid, machines, scene)
    case 'scheduleBackups':
    case 'pauseBackups': {
      if (!rules.schedulesBackups) return NO_SCHEDULE_YET
      const { backup: before = null, revision } = fleet.settings
      const chosen = backupAfter(action, before, actor || 'an operator')
      if (chosen === before) return null
      const backup = chosen && { ...chosen, revision: revision + 1, changedAt: wallMs }
      return { settings: dated({ backup }, fleet, rules) }
    }
    default:
      return unreachable(action)
  }
}

/** Returns `before` itself if the action has no effect. */
function backupAfter(
  action: BackupAction,
  before: BackupPlan | null,
  actor: string,
): Pick<BackupPlan, 'schedule' | 'pausedBy'> | null {
  if (action.op === 'pauseBackups') {
    if (before === null || (action.isPaused && before.pausedBy !== null)) return before
    return { schedule: before.schedule, pausedBy: action.isPaused ? actor : null }
  }
  const { schedule, isRestored } = action
  if (schedule === null) return null
  if (isRestored) return before ?? { schedule, pausedBy: PAUSED_BY_RESTORE }
  return { schedule, pausedBy: before?.pausedBy ?? null }
}

function setAll(records: readonly MachineRecord[], fields: Partial<MachineRecord>): Edit | null {
  const names = Object.keys(fields) as (keyof MachineRecord)[]
  const changed = records.filter(record => names.some(name => record[name] !== fields[name]))
  return changed.length === 0 ? null : { records: changed.map(one => ({ ...one, ...fields })) }
}

/**
 * Runs the newest directory of each port again, even one that was to be deleted: a silent machine
 * has not received that order. The controller stops those that their groups do not need.
 */
function asReadmitted(record: MachineRecord): MachineRecord {
  const newest = new Map<number, AssignedReplica>()
  for (const entry of record.replicas)
    if (entry.founders === null) newest.set(portIndexOf(entry), entry)
  const replicas = record.replicas.map(
    (entry): AssignedReplica =>
      newest.get(portIndexOf(entry)) === entry ? { ...entry, order: 'run' } : entry,
  )
  return { ...record, state: 'active', replicas }
}

function isFoundedOn(gid: number, seats: readonly string[], fleet: FleetState): boolean {
  return seats.every((id, replica) => {
    const record = fleet.get(id)
    return record !== undefined && runningOf(record, gid)?.replica === replica
  })
}
