// Applies the commands of the fleet to the replicated state. Each change gets a history entry and
// an event.

import { unreachable } from '../../base/assert.ts'
import type { Applied } from '../../base/machine.ts'
import type { StoreReader, StoreTransaction } from '../../base/store.ts'
import { applyChange } from '../changes/change.ts'
import type { Config } from '../config/config.ts'
import type { ConfigHistory } from '../config/history.ts'
import type { ShardmasterEvent } from '../event.ts'
import type { Change } from '../operation.ts'
import { effectOfAction } from './action-effects.ts'
import { type Explained, effectOfAdmit } from './admit.ts'
import type { FleetCommand, FleetCommandOf } from './command.ts'
import { choicesOfChange, withGrowth } from './growth.ts'
import { NO_FLEET_YET } from './limits.ts'
import { effectOfMerge, effectOfRebuild, lossShownBy } from './merge.ts'
import { effectOfRelocate } from './relocation.ts'
import type { Edit, FleetState, Note } from './state.ts'
import { CONTROLLER, type Purpose, type Step } from './step.ts'
import { effectOfStep, runningOf, type Scene, type StepScene } from './step-effects.ts'

/** The shardmasters' replicated state. */
export type Replicated = { readonly fleet: FleetState; readonly history: ConfigHistory }

type Context = Replicated & {
  readonly applied: Applied
  readonly transaction: StoreTransaction
  readonly isLeader: boolean
  readonly emit: (event: ShardmasterEvent) => void
  readonly append: (config: Config) => void
}

/** Returns why an operator's action is refused; null for any other outcome. */
export function applyFleetCommand(command: FleetCommand, context: Context): string | null {
  const { applied, fleet, transaction } = context
  if (applied.rules.machinesMax === 0) return NO_FLEET_YET
  const scene = sceneOf(context, transaction)
  if (scene === null) return 'the cluster has no configuration yet'
  switch (command.op) {
    case 'admit':
      explain(effectOfAdmit(command, scene, applied.rules), 'admit', command.machine.name, context)
      return null
    case 'relocate': {
      const effect = effectOfRelocate(command.moves, fleet, applied.rules)
      explain(effect, 'relocate', fleet.get(command.id)?.name ?? '', context)
      return null
    }
    case 'merge': {
      const merge = effectOfMerge(command, scene, applied.rules)
      if (merge === null) return null
      const loss = merge.reason === null ? null : lossShownBy(command, fleet, applied.wallMs)
      const edit = { ...merge.edit, settings: { ...merge.edit.settings, ...loss } }
      explain({ ...merge, edit }, 'merge', edit.records?.[0]?.name ?? '', context)
      return null
    }
    case 'steps':
      if (command.revision === fleet.settings.revision && command.config === scene.latest.num)
        takeSteps(command, context)
      return null
    case 'act': {
      const { action, actor, reason, result } = command
      const { wallMs, rules } = applied
      const inputs = { wallMs, rules, actor, reason, isSettled: false }
      const edit = effectOfAction(command, stepSceneOf(scene, inputs), applied)
      if (edit === null || typeof edit === 'string') return edit
      if (edit.config) context.append(edit.config)
      const isNamed = rules.namesOperators && action.op === 'decommission'
      const subject = isNamed && { machine: action.name }
      const note = { op: action.op, purpose: null, actor, reason, ...subject }
      commit(edit, note, result.gid, context)
      return null
    }
    default:
      return unreachable(command)
  }
}

/** Called once the configurations of a rebuild have been appended. */
export function applyRebuild(context: Context): void {
  const { applied, transaction } = context
  const scene = applied.rules.machinesMax === 0 ? null : sceneOf(context, transaction)
  explain(scene && effectOfRebuild(scene, applied), 'merge', 'shardmasters', context)
}

/** Called once an operator's change has made the configuration `after`. */
export function applyChosenSize(before: Config, after: Config, context: Context): void {
  const { fleet, applied } = context
  const settings = withGrowth(fleet, choicesOfChange(before, after), applied.rules)
  if (settings !== null && !fleet.isEmpty) commit({ settings }, null, null, context)
}

/** Null before the first configuration. */
export function sceneOf({ fleet, history }: Replicated, store: StoreReader): Scene | null {
  const { latest } = history
  return latest && { fleet, latest, formerServers: gid => history.formerServers(store, gid) }
}

/** The scene for a step of the controller, which changes a configuration as a person does. */
export function stepSceneOf(
  scene: Scene,
  inputs: Pick<Applied, 'wallMs' | 'rules'> & {
    reason: string
    isSettled: boolean
    actor?: string
  },
): StepScene {
  const { latest, formerServers } = scene
  const { wallMs: at, actor = CONTROLLER, ...rest } = inputs
  const all = { ...rest, at, formerServers, actor, lastLeaveKeys: null }
  return {
    ...scene,
    rules: inputs.rules,
    wallMs: at,
    change: (change: Change) => applyChange(latest, change, all),
  }
}

/** Skips a step that fails. The leader finds out why when the controller asks for it again. */
function takeSteps({ steps, isSettled, identity }: FleetCommandOf<'steps'>, context: Context) {
  const { wallMs, rules } = context.applied
  for (const { step, purpose, reason } of steps) {
    const scene = sceneOf(context, context.transaction)
    if (scene === null) return
    const actor = (rules.namesOperators && operatorBehind(step, purpose, scene)) || CONTROLLER
    const inputs = { wallMs, rules, reason, isSettled, actor }
    const edit = effectOfStep(step, stepSceneOf(scene, inputs))
    if (typeof edit === 'string') continue
    const known = scene.latest.identity ?? identity
    if (edit.config) context.append({ ...edit.config, ...(known && { identity: known }) })
    const note = { op: step.op, purpose, actor: CONTROLLER, reason }
    commit(edit, note, 'gid' in step ? step.gid : null, context)
  }
}

/** The operator who ordered a step's group or decommission, if the history still has the order. */
function operatorBehind(
  step: Step,
  purpose: Purpose,
  { fleet, latest }: Scene,
): string | undefined {
  if (step.op !== 'join' && step.op !== 'place') return undefined
  const history = fleet.newestFirst(Number.POSITIVE_INFINITY)
  if (purpose === 'group') {
    const assignedAt = step.seats.map(id => {
      const record = fleet.get(id)
      return record && runningOf(record, step.gid)?.since
    })
    const orders = history.filter(({ op }) => op === 'addGroup' || op === 'refoundGroup')
    return orders.find(({ revision }) => assignedAt.includes(revision))?.actor
  }
  const vacated = latest.seats?.[step.gid]?.find(id => id !== '' && !step.seats.includes(id))
  const machine = fleet.get(vacated ?? '')
  if (purpose !== 'decommission' || machine?.successor !== null) return undefined
  return history.find(one => one.op === 'decommission' && one.machine === machine.name)?.actor
}

function explain(effect: Explained | null, op: Note['op'], actor: string, context: Context): void {
  if (effect === null) return
  const { edit, reason } = effect
  commit(edit, reason === null ? null : { op, purpose: null, actor, reason }, null, context)
}

function commit(edit: Edit, note: Note | null, gid: number | null, context: Context): void {
  const { fleet, history, applied, transaction, isLeader } = context
  const epoch = history.latest?.epoch ?? 0
  const entry = fleet.commit(edit, note, { applied, transaction, epoch })
  if (entry !== null) context.emit({ type: 'fleetChanged', entry, gid, isLeader })
}
