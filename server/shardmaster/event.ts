// The events of the shardmasters' state machine. Every replica emits the events of the commands
// that it applies. In all events, `isLeader` says whether the emitting replica was the leader, and
// `loggedMs` is the wall time at which the leader logged the command.

import type { Cause } from './config/config.ts'
import type { HistoryEntry } from './fleet/step.ts'

export type ShardmasterEvent =
  | {
      readonly type: 'configDecided'
      readonly num: number
      readonly digest: string
      readonly slot: number
      readonly loggedMs: number
      readonly cause: Cause
      readonly movedShards: number
      readonly groups: number
      readonly isLeader: boolean
    }
  | {
      readonly type: 'changeRefused'
      readonly op: string
      readonly kind: string
      readonly actor: string
      readonly reason: string
      /** The latest configuration, which remains in effect. */
      readonly config: number
      readonly slot: number
      readonly loggedMs: number
      readonly isLeader: boolean
    }
  | {
      readonly type: 'tokenChanged'
      readonly name: string
      readonly isRevoked: boolean
      readonly actor: string
      readonly isLeader: boolean
    }
  /** The fleet's history has a new entry. `gid` is the group that it concerns, if any. */
  | {
      readonly type: 'fleetChanged'
      readonly entry: HistoryEntry
      readonly gid: number | null
      readonly isLeader: boolean
    }
  /** The leader has found that a group knows a configuration which the shardmasters have lost. */
  | {
      readonly type: 'historyMissing'
      readonly gid: number
      readonly config: number
      readonly latest: number
    }

declare module '../base/contract.ts' {
  interface Events {
    readonly shardmaster: ShardmasterEvent
  }
}
