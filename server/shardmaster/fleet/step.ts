// The steps by which the controller and operators change the fleet. Each is a command in the
// shardmasters' log, and leaves a history entry. Machines are named by id.

import {
  described,
  flag,
  list,
  nullable,
  object,
  oneOf,
  optional,
  type Schema,
  text,
  uint,
  union,
  type ValueOf,
  variant,
} from '../../base/schema.ts'
import type { ShardMove } from '../config/config.ts'
import { gid, words } from '../config/schema.ts'
import { backupSchedule } from './backup-schedule.ts'
import { LISTED_MAX } from './limits.ts'
import type { Service } from './registry.ts'

/** The actor of the controller's steps and configurations. */
export const CONTROLLER = 'controller'

export type Step =
  /**
   * Sets a group's replicas in a new configuration: base URLs and machine ids by replica id, with
   * '' for an unused id or an unmanaged seat. Each named machine gets a `run` entry unless it has
   * one with that replica id. Entries of other machines stay as they are.
   */
  | {
      readonly op: 'place'
      readonly gid: number
      readonly servers: readonly string[]
      readonly seats: readonly string[]
    }
  /** Gives the machines the replicas of a new group, with ids in this order. */
  | { readonly op: 'found'; readonly gid: number; readonly seats: readonly string[] }
  /** Joins a group that was founded, and clears `founders` in its entries. */
  | {
      readonly op: 'join'
      readonly gid: number
      readonly servers: readonly string[]
      readonly seats: readonly string[]
    }
  /** Advances an entry: to `stop`, to `delete`, or out of the registry. */
  | {
      readonly op: 'stop' | 'delete' | 'forget'
      readonly machine: string
      readonly gid: number
      readonly since: number
    }
  /** Moves a service to the machine. From cluster version 5 it also stays on those in `keeps`. */
  | {
      readonly op: 'serve'
      readonly service: Service
      readonly machine: string
      readonly keeps?: readonly string[]
    }
  /** Makes the machine the one that runs the scheduled backup. */
  | { readonly op: 'backUp'; readonly machine: string }
  | { readonly op: 'retire'; readonly machine: string }
  /** The balancer moves shards between two groups. */
  | { readonly op: 'move'; readonly moves: readonly ShardMove[]; readonly isForLoad?: boolean }
  /** The balancer has a replica return its free pages to the file system. */
  | { readonly op: 'defrag'; readonly gid: number; readonly replica: number }
  /** Changes nothing: records why the controller cannot act. */
  | { readonly op: 'note' }

/** Clients of release 0.4.0 reject a history with any other purpose. */
export const PURPOSES = [
  'follow',
  'repair',
  'decommission',
  'spread',
  'even-out',
  'group',
  'clean-up',
] as const
/** Why a step is taken. `follow`: the assignments follow a change that an operator has made. */
export type Purpose = (typeof PURPOSES)[number]

/** `reason` is one sentence. */
export type ReasonedStep = {
  readonly step: Step
  readonly purpose: Purpose
  readonly reason: string
}

export const purpose = oneOf(...PURPOSES)

/** What an operator asks for. Machines are named by name. Every action may be repeated. */
export const fleetAction = union('op', {
  pause: variant({}),
  resume: variant({}),
  repairAfter: variant({ ms: uint }),
  /** `holdMs`: how long a shard stays after a move by hand. Null or absent keeps the setting. */
  balancer: variant({ isOn: flag, holdMs: optional(nullable(uint)) }),
  /** Holds off repair for a reboot; 0 ends that. */
  drain: variant({ name: words, forMs: uint }),
  decommission: variant({ name: words }),
  /** Undoes `decommission`, and the order of a machine that replaces this one. */
  recommission: variant({ name: words }),
  /** Lets a retired machine in again, so that `recover` can use its directories. */
  readmit: variant({ name: words }),
  /** Lets a machine with a new id join under the name of a retired one (bars.ts). */
  admit: variant({ name: words }),
  /** A preview chooses `gid` if it is null. The change itself needs it, to be safe to repeat. */
  addGroup: variant({ gid: nullable(uint), size: nullable(uint) }),
  /** Lets groups grow to three replicas, or keep their sizes. Without `gids`: all smaller ones. */
  grow: variant({ gids: list(gid, LISTED_MAX), isOn: flag }),
  /** Starts a group that has lost all its disks on empty directories. Refused once it has a log. */
  refoundGroup: variant({ gid: uint }),
  /**
   * Sets the backup's schedule, or removes it with null. A pause outlasts a change. `isRestored`: it
   * comes from a backup, so it begins paused, and replaces none.
   */
  scheduleBackups: variant({ schedule: nullable(backupSchedule), isRestored: flag }),
  pauseBackups: variant({ isPaused: flag }),
})
export type FleetAction = ValueOf<typeof fleetAction>

export type BackupAction = Extract<FleetAction, { op: 'scheduleBackups' | 'pauseBackups' }>

export function isBackupAction(action: FleetAction): action is BackupAction {
  return action.op === 'scheduleBackups' || action.op === 'pauseBackups'
}

export const actionResult = object({
  /** What happens, or would happen, one sentence each. */
  effects: list(words, LISTED_MAX),
  warnings: list(words, LISTED_MAX),
  /** The id of the group that `addGroup` or `refoundGroup` starts. */
  gid: nullable(gid),
})
export type ActionResult = ValueOf<typeof actionResult>

export const historyEntry = object({
  /** The registry's revision after the entry. */
  revision: uint,
  /** The slot of the shardmasters' log, which leads to its trace. */
  slot: uint,
  at: described(uint, 'ms since 1970'),
  // Any word: a client must be able to show the steps of a later release.
  op: text(40) as Schema<Step['op'] | FleetAction['op'] | 'merge' | 'relocate'>,
  /** Null for an operator's action, and for a machine's admission. */
  purpose: nullable(purpose),
  /** `controller`, a machine's name, or a token's name. */
  actor: words,
  reason: words,
  /** The name of the machine that a `decommission` concerns. Absent below cluster version 6. */
  machine: optional(words),
})
export type HistoryEntry = ValueOf<typeof historyEntry>
