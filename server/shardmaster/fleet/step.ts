// The steps by which the controller and operators change the fleet. Each is a command in the
// shardmasters' log, and leaves a history entry. Machines are named by id.

import type { ShardMove } from '../config/config.ts'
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
  | { readonly op: 'retire'; readonly machine: string }
  /** The balancer moves shards between two groups. */
  | { readonly op: 'move'; readonly moves: readonly ShardMove[] }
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

/** What an operator asks for. Machines are named by name. Every action may be repeated. */
export type FleetAction =
  | { readonly op: 'pause' }
  | { readonly op: 'resume' }
  | { readonly op: 'repairAfter'; readonly ms: number }
  /** `holdMs`: how long a shard stays after a move by hand. Null or absent keeps the setting. */
  | { readonly op: 'balancer'; readonly isOn: boolean; readonly holdMs?: number | null }
  /** Holds off repair for a reboot; 0 ends that. */
  | { readonly op: 'drain'; readonly name: string; readonly forMs: number }
  | { readonly op: 'decommission'; readonly name: string }
  /** Undoes `decommission`, and the order of a machine that replaces this one. */
  | { readonly op: 'recommission'; readonly name: string }
  /** Lets a retired machine in again, so that `recover` can use its directories. */
  | { readonly op: 'readmit'; readonly name: string }
  /** Lets a machine with a new id join under the name of a retired one (bars.ts). */
  | { readonly op: 'admit'; readonly name: string }
  /** A preview chooses `gid` if it is null. The change itself needs it, to be safe to repeat. */
  | { readonly op: 'addGroup'; readonly gid: number | null; readonly size: number | null }
  /** Starts a group that has lost all its disks on empty directories. Refused once it has a log. */
  | { readonly op: 'refoundGroup'; readonly gid: number }

export type ActionResult = {
  /** What happens, or would happen, one sentence each. */
  readonly effects: readonly string[]
  readonly warnings: readonly string[]
  /** The id of the group that `addGroup` or `refoundGroup` starts. */
  readonly gid: number | null
}

export type HistoryEntry = {
  /** The registry's revision after the entry. */
  readonly revision: number
  /** The slot of the shardmasters' log, which leads to its trace. */
  readonly slot: number
  /** Wall time, in ms since 1970. */
  readonly at: number
  readonly op: Step['op'] | FleetAction['op'] | 'merge'
  /** Null for an operator's action, and for a machine's admission. */
  readonly purpose: Purpose | null
  /** `controller`, a machine's name, or a token's name. */
  readonly actor: string
  readonly reason: string
}
