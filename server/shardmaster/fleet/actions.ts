// Checks an operator's action on the leader, resolves its machine's name, and says what it would do.

import { unreachable } from '../../base/assert.ts'
import { periodText } from '../../base/duration.ts'
import { GROUP_SERVERS_MAX, REASON_LENGTH_MAX } from '../../base/limits.ts'
import { BALANCED_SHARDS_MAX, TOO_MANY_SHARDS } from '../balancer/balancer.ts'
import { type BalancerSettings, HOLD_MS_MAX } from '../balancer/settings.ts'
import { gidsOf, type Refusal } from '../changes/change.ts'
import { isRestoring, RESTORE_IN_PROGRESS } from '../recovery/restore.ts'
import { KEYS_CHARS_MAX } from './backup-schedule.ts'
import type { ControllerInputs } from './controller.ts'
import { groupName } from './controller-survey.ts'
import { countActive, GROUP_SIZE, isSmall, sizeIn } from './growth.ts'
import { DRAIN_MS_MAX, NOT_SCHEDULED, REPAIR_AFTER_MS_MAX, REPAIR_AFTER_MS_MIN } from './limits.ts'
import { type Preview, planGroup, previewDecommission, previewDrain } from './previews.ts'
import { planRefounding } from './refound-group.ts'
import type { Bar, MachineRecord } from './registry.ts'
import type { ActionResult, BackupAction, FleetAction } from './step.ts'
import { runningOf } from './step-effects.ts'
import type { Applicant } from './view.ts'

/** The fields of an `act` command. */
export type ActionPlan = {
  readonly type: 'planned'
  readonly action: FleetAction
  readonly machines: readonly string[]
  readonly reason: string
  readonly result: ActionResult
}

export type ActionInputs = ControllerInputs & {
  readonly applicants: readonly Applicant[]
  readonly bars: readonly Bar[]
  readonly balancer: BalancerSettings
}

type ActionOf<Op> = Extract<FleetAction, { op: Op }>
type OnMachine = Extract<FleetAction, { name: string }>

/** The most machines that a rejection names. */
const NAMED_MAX = 30

export function planAction(
  action: FleetAction,
  isPreview: boolean,
  inputs: ActionInputs,
): ActionPlan | Refusal {
  switch (action.op) {
    case 'pause':
      return planned(action, 'the controller is paused, and moves nothing')
    case 'resume':
      return planned(action, 'the controller runs again')
    case 'repairAfter':
      if (action.ms < REPAIR_AFTER_MS_MIN || action.ms > REPAIR_AFTER_MS_MAX) {
        const bounds = `${periodText(REPAIR_AFTER_MS_MIN)} to ${periodText(REPAIR_AFTER_MS_MAX)}`
        return refuse('bad-request', `the time before a repair must be from ${bounds}`)
      }
      return planned(action, `a replica is replaced once it is down for ${periodText(action.ms)}`)
    case 'balancer':
      return setBalancer(action, inputs)
    case 'addGroup':
      return addGroup(action, isPreview, inputs)
    case 'grow':
      return setGrowth(action, inputs)
    case 'refoundGroup':
      return refoundGroup(action, inputs)
    case 'scheduleBackups':
    case 'pauseBackups':
      return steerBackups(action, inputs)
    default:
      return onMachine(action, inputs)
  }
}

function setBalancer(action: ActionOf<'balancer'>, inputs: ActionInputs): ActionPlan | Refusal {
  const holdMs = action.holdMs ?? inputs.balancer.holdMs
  if (holdMs > HOLD_MS_MAX)
    return refuse('bad-request', `a hold lasts at most ${periodText(HOLD_MS_MAX)}: pin the shard`)
  if (!action.isOn) return planned(action, 'the balancer is off')
  if (inputs.config.shards.length > BALANCED_SHARDS_MAX) return refuse('conflict', TOO_MANY_SHARDS)
  return planned(
    action,
    `the balancer is on; a shard stays while it is pinned, and for ${periodText(holdMs)} after a move by hand`,
  )
}

function steerBackups(action: BackupAction, inputs: ActionInputs): ActionPlan | Refusal {
  const { registry, backup, obstacle } = inputs
  if (registry.machines.length === 0) return refuse('conflict', NO_MACHINES)
  // The agents may know a schedule that these shardmasters have lost.
  if (obstacle !== null) return refuse('conflict', obstacle)
  if (action.op === 'pauseBackups') {
    if (!backup) return refuse('conflict', NOT_SCHEDULED)
    const fate = action.isPaused ? 'paused' : 'resumed'
    return planned(action, `the backups to ${backup.schedule.url} are ${fate}`)
  }
  if (action.schedule === null) return planned(action, 'no backups are scheduled any more')
  const { url, recipients = [] } = action.schedule
  if (recipients.join('').length > KEYS_CHARS_MAX)
    return refuse('bad-request', `a schedule's keys have at most ${KEYS_CHARS_MAX} characters`)
  if (!action.isRestored) return planned(action, `backups are scheduled to ${url}`)
  if (backup) return planned(action, 'the cluster keeps its own schedule of backups')
  return planned(
    action,
    `the backups to ${url} are paused: if this cluster replaces the original, run shardctl backup schedule resume`,
  )
}

function setGrowth(action: ActionOf<'grow'>, inputs: ActionInputs): ActionPlan | Refusal {
  const { config, registry } = inputs
  if (registry.machines.length === 0) return refuse('conflict', NO_MACHINES)
  const present = [0, ...gidsOf(config.groups)]
  const unknown = action.gids.find(gid => !present.includes(gid))
  if (unknown !== undefined) return refuse('unknown-group', `there is no group ${unknown}`)
  const wanted = action.gids.length === 0 ? present : [...new Set(action.gids)]
  const gids = wanted.filter(gid => isSmall(sizeIn(config, gid)))
  if (gids.length === 0) {
    const subject = action.gids.length === 0 ? 'every group' : 'each of these groups'
    return planned({ ...action, gids }, `${subject} has ${GROUP_SIZE} replicas or more`)
  }
  const when =
    countActive(registry.machines) < GROUP_SIZE ? ` once there are ${GROUP_SIZE} machines` : ''
  const fate = action.isOn ? `grows to ${GROUP_SIZE} replicas${when}` : 'keeps its size'
  const effects = gids.map(gid => `${groupName(gid)} ${fate}`)
  const plan = planned({ ...action, gids }, effects.join(', ').slice(0, REASON_LENGTH_MAX))
  return { ...plan, result: { ...plan.result, effects } }
}

function onMachine(action: OnMachine, inputs: ActionInputs): ActionPlan | Refusal {
  const { name } = action
  const records = inputs.registry.machines.filter(record => record.name === name)
  if (action.op === 'admit' && inputs.bars.some(bar => bar.name === name))
    return planned(action, `machine ${name} may join again, with an empty data folder`)
  if (records.length === 0) return refuse('unknown-group', noSuchMachine(name, inputs))
  const live = records.filter(({ state }) => state !== 'retired')
  if (action.op === 'admit') return planned(action, `machine ${name} may join already`)
  if (action.op === 'readmit') return readmit(action, records, inputs)
  if (live.length === 0) {
    const retired = `machine ${name} is retired already`
    return action.op === 'decommission' ? planned(action, retired) : refuse('conflict', retired)
  }
  switch (action.op) {
    case 'drain':
      return drain(action, live, inputs)
    case 'decommission': {
      const reason = `machine ${name} is being decommissioned`
      const preview = previewDecommission(inputs, name)
      const isRepeated = live.every(({ state }) => state === 'decommissioning')
      if (preview.type === 'allowed' || !isRepeated)
        return previewed(planned(action, reason, live), preview)
      return warned(planned(action, reason, live), preview.reason)
    }
    case 'recommission':
      return planned(action, `machine ${name} is active; replicas that have moved stay away`, live)
    default:
      return unreachable(action)
  }
}

function drain(action: ActionOf<'drain'>, live: readonly MachineRecord[], inputs: ActionInputs) {
  const { name, forMs } = action
  if (forMs > DRAIN_MS_MAX) {
    return refuse('bad-request', `a drain lasts at most ${periodText(DRAIN_MS_MAX)}`)
  }
  if (forMs === 0) return planned(action, `machine ${name} is no longer drained`, live)
  const reason = `machine ${name} is drained for ${periodText(forMs)}`
  return previewed(planned(action, reason, live), previewDrain(inputs, name))
}

/** Takes the retired disk of that name whose agent is running, or else the last one. */
function readmit(
  action: ActionOf<'readmit'>,
  records: readonly MachineRecord[],
  { applicants }: ActionInputs,
): ActionPlan {
  const retired = records
    .filter(({ state }) => state === 'retired')
    .sort((one, other) => other.revision - one.revision)
  const running = retired.find(record => applicants.some(({ id }) => id === record.id))
  const chosen = running ?? (retired.length === records.length ? retired[0] : undefined)
  if (chosen === undefined) return planned(action, `machine ${action.name} is not retired`)
  const reason = `machine ${action.name} is readmitted, and starts the replicas that it still has`
  return planned(action, reason, [chosen])
}

function addGroup(action: ActionOf<'addGroup'>, isPreview: boolean, inputs: ActionInputs) {
  const { gid, size } = action
  const { registry, config, obstacle } = inputs
  if (size !== null && (size < 1 || size > GROUP_SERVERS_MAX)) {
    return refuse('bad-request', `a group has 1 to ${GROUP_SERVERS_MAX} replicas`)
  }
  if (gid === 0) return refuse('bad-request', 'group ids begin at 1')
  if (gid === null && !isPreview) {
    return refuse('bad-request', 'name the id of the new group: a preview chooses one')
  }
  if (gid !== null && exists(gid, inputs)) {
    const detail = `group ${gid} exists already`
    if (isPreview) return refuse('conflict', detail)
    const plan = planned(action, detail)
    return { ...plan, result: { ...plan.result, gid } }
  }
  if (registry.machines.length === 0) return refuse('conflict', NO_MACHINES)
  const objection = obstacle ?? (isRestoring(config) ? RESTORE_IN_PROGRESS : null)
  if (objection !== null) return refuse('conflict', objection)
  const plan = planGroup(inputs, action)
  if (plan.type === 'refused') return refuse('conflict', plan.reason)
  const added = planned({ ...action, gid: plan.gid }, plan.effects[0] ?? '')
  return previewed({ ...added, machines: plan.seats ?? [] }, plan)
}

function refoundGroup(action: ActionOf<'refoundGroup'>, inputs: ActionInputs) {
  if (inputs.obstacle !== null) return refuse('conflict', inputs.obstacle)
  const plan = planRefounding(inputs, action.gid)
  if (plan.type === 'refused') return refuse('conflict', plan.reason)
  return previewed({ ...planned(action, plan.effects[0] ?? ''), machines: plan.seats ?? [] }, plan)
}

/** Whether the group has joined, or has been founded and is about to. */
function exists(gid: number, { config, registry }: ActionInputs): boolean {
  const isFounded = registry.machines.some(record => runningOf(record, gid)?.founders)
  return isFounded || Object.hasOwn(config.groups, gid)
}

const NO_MACHINES = 'no machine runs under an agent'

function noSuchMachine(name: string, { registry }: ActionInputs): string {
  const live = registry.machines.filter(({ state }) => state !== 'retired')
  const names = [...new Set(live.map(record => record.name))].sort()
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : ''
  const known = `the machines are ${names.slice(0, NAMED_MAX).join(', ')}${more}`
  return `there is no machine ${name}: ${names.length === 0 ? NO_MACHINES : known}`
}

function planned(
  action: FleetAction,
  reason: string,
  records: readonly MachineRecord[] = [],
): ActionPlan {
  const result = { effects: [reason], warnings: [], gid: null }
  return { type: 'planned', action, machines: records.map(({ id }) => id), reason, result }
}

function previewed(plan: ActionPlan, preview: Preview): ActionPlan | Refusal {
  if (preview.type === 'refused') return refuse('conflict', preview.reason)
  const { effects, warnings, gid } = preview
  return { ...plan, result: { effects, warnings, gid } }
}

function warned(plan: ActionPlan, warning: string): ActionPlan {
  return { ...plan, result: { ...plan.result, warnings: [warning] } }
}

function refuse(kind: Refusal['kind'], detail: string): Refusal {
  return { type: 'refused', kind, detail }
}
