// A node's status with the fields that concern recoveries.

import type { RecoveryState } from '../../server/shardkv/recovery/state.ts'
import type * as view from './cluster-view.ts'
import type * as plain from './node-status.ts'

export type HeldShard = plain.HeldShard & {
  isLost?: boolean
  isSuspended?: boolean
  unfinished?: number
}

export type NodeStatus = Omit<plain.NodeStatus, 'machine'> & {
  machine: Omit<plain.NodeStatus['machine'], 'shards'> & {
    shards: HeldShard[]
    recovery?: RecoveryState
  }
}

export type NodeView =
  | Extract<view.NodeView, { status: null }>
  | { readonly url: string; readonly status: NodeStatus; readonly error: null }
