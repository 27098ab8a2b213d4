// The log commands that change the registry. The leader has checked each against its soft state;
// applying one checks it again against the replicated state alone.

import { GROUP_SERVERS_MAX } from '../../base/limits.ts'
import {
  flag,
  list,
  nullable,
  object,
  optional,
  text,
  uint,
  union,
  type ValueOf,
  variant,
} from '../../base/schema.ts'
import { type ClusterIdentity, identitySchema } from '../config/identity.ts'
import { gid, servers, shardMoves, words } from '../config/schema.ts'
import { LISTED_MAX } from './limits.ts'
import { preferences } from './preferences.ts'
import {
  type MachineAddress,
  machineId,
  machineName,
  machineRecord,
  placeFields,
  replicaId,
  service,
} from './registry.ts'
import { applicationFields, firstStart, type MachineReport, retiredIds } from './report.ts'
import {
  type ActionResult,
  actionResult,
  type FleetAction,
  fleetAction,
  purpose,
  type ReasonedStep,
  type Step,
} from './step.ts'

const seats = list(text(16), GROUP_SERVERS_MAX)
const entry = variant({ machine: machineId, gid, since: uint })
const step = union<Step, 'op'>('op', {
  place: variant({ gid, servers, seats }),
  found: variant({ gid, seats }),
  join: variant({ gid, servers, seats }),
  stop: entry,
  delete: entry,
  forget: entry,
  serve: variant({ service, machine: machineId, keeps: optional(list(machineId, LISTED_MAX)) }),
  backUp: variant({ machine: machineId }),
  retire: variant({ machine: machineId }),
  move: variant({ moves: shardMoves, isForLoad: optional(flag) }),
  defrag: variant({ gid, replica: replicaId }),
  note: variant({}),
} as never)
const reasonedSteps = list(object<ReasonedStep>({ step, purpose, reason: words }), LISTED_MAX)

/** The part of a report that a record is made from. */
export type Application = MachineAddress & Pick<MachineReport, 'id' | 'isFilled' | 'firstStart'>

const relocation = object({
  id: machineId,
  from: object(placeFields),
  to: object({ ...placeFields, name: machineName }),
})
export type Relocation = ValueOf<typeof relocation>

export type FleetCommand =
  /** Adds a machine, or updates the name, zone and `isFilled` of a known one. */
  | {
      readonly op: 'admit'
      readonly machine: Application
      /** The machines with its name or address that the leader has found silent. */
      readonly silent: readonly string[]
    }
  /** Gives machines new addresses, all at once. `id` is the one whose report gets the reply. */
  | { readonly op: 'relocate'; readonly id: string; readonly moves: readonly Relocation[] }
  /** What an agent knows, for shardmasters that have lost data. */
  | ({ readonly op: 'merge' } & Pick<
      MachineReport,
      'id' | 'record' | 'retired' | 'firstStart' | 'preferences'
    >)
  /** A decision of the controller. Void unless the registry and configuration are as it saw them. */
  | {
      readonly op: 'steps'
      readonly revision: number
      readonly config: number
      readonly steps: readonly ReasonedStep[]
      /** As in a `change` command. */
      readonly isSettled: boolean
      readonly identity?: ClusterIdentity
    }
  | {
      readonly op: 'act'
      readonly action: FleetAction
      readonly actor: string
      /** The ids that the action's name stands for, or the seats of a new group. */
      readonly machines: readonly string[]
      /** The sentence for the history. */
      readonly reason: string
      /** The reply. */
      readonly result: ActionResult
    }

export type FleetCommandOf<Op> = Extract<FleetCommand, { op: Op }>

const ids = list(machineId, Number.POSITIVE_INFINITY)

export const fleetCommand = union<FleetCommand, 'op'>('op', {
  admit: variant({ machine: object<Application>(applicationFields), silent: ids }),
  relocate: variant({ id: machineId, moves: list(relocation, LISTED_MAX) }),
  merge: variant({
    id: machineId,
    record: nullable(machineRecord),
    retired: retiredIds,
    firstStart: nullable(firstStart),
    preferences: optional(preferences),
  }),
  steps: variant({
    revision: uint,
    config: uint,
    steps: reasonedSteps,
    isSettled: flag,
    identity: optional(identitySchema),
  }),
  act: variant({
    action: fleetAction,
    actor: words,
    machines: ids,
    reason: words,
    result: actionResult,
  }),
})
