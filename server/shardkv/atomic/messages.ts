// The messages of two-phase commit between groups. task.ts explains the tasks and their results.

import { ATOMIC_KEYS_MAX, ATOMICS_MAX, KEY_BYTES_MAX } from '../../base/limits.ts'
import {
  byteString,
  flag,
  list,
  type MessageOf,
  message,
  nullable,
  object,
  optional,
  type Schema,
  text,
  uint,
  uint32,
  union,
  variant,
} from '../../base/schema.ts'
import { leader, number } from '../../shardmaster/calls.ts'
import { labelledClient as client, items, keyReply, runReply } from '../wire/calls.ts'
import type { RefusedReply } from '../wire/reply.ts'
import type { AnyTask, TaskResult, Txn } from './task.ts'

const txn = object<Txn>({ client, number, acked: uint, fingerprint: uint32, home: uint })
const shard = uint
const keys = list(byteString(KEY_BYTES_MAX), ATOMIC_KEYS_MAX)

const task = union<AnyTask, 'type'>('type', {
  hold: variant({ txn, shard, items, hasLocks: optional(flag) }),
  precheck: variant({ txn, shard, items, keys }),
  decide: variant({
    ...{ txn, shard, items },
    others: list(uint, ATOMIC_KEYS_MAX),
    failure: nullable(runReply),
  }),
  finish: variant({ txn, shard, isDone: flag }),
  settle: variant({ txn, shard }),
  report: variant({ txn, shard }),
  reserve: variant({ txn, shard, keys }),
  withdraw: variant({ txn, shard }),
})

const result = union<TaskResult, 'type'>('type', {
  held: variant({}),
  reserved: variant({}),
  decided: variant({ reply: runReply }),
  finished: variant({}),
  settled: variant({ isDone: flag }),
  failed: variant({ reply: runReply }),
  refused: variant({ reply: keyReply as Schema<RefusedReply> }),
  busy: variant({}),
  queued: variant({}),
  elsewhere: variant({ gid: nullable(uint) }),
  notLeader: variant({ leader }),
})

/** The limit on a task's name (`nameOf`), which consists of a client's name and a few numbers. */
const NAME_LENGTH_MAX = 200
/** A transaction waits in one shard at a time. */
const names = list(text(NAME_LENGTH_MAX), ATOMICS_MAX)

/** The token that began the transaction, for the history of keys. */
const tokenName = optional(text(64))

export const ATOMIC_MESSAGES = {
  /** Asks another group's leader to run a task. A duplicate has the same outcome. */
  task: message<{ task: AnyTask; tokenName?: string }>({ task, tokenName }, ['taskDone']),
  taskDone: message({ name: text(NAME_LENGTH_MAX), result }),
  /** Keeps the sender's `queued` tasks in their queues, without sending their values again. */
  renewWaits: message({ names }, ['waitsRenewed']),
  /** The `lost` tasks have to be sent again. A task in neither list is in the log. */
  waitsRenewed: message({ queued: names, lost: names }),
}

export type AtomicMessage = MessageOf<typeof ATOMIC_MESSAGES>

declare module '../../base/contract.ts' {
  interface Messages {
    readonly atomic: AtomicMessage
  }
}
