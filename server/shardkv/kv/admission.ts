// Admission control for a group with full disks (replica/disk-space.ts): whatever adds data is kept
// out of the log. Deletes, TTL renewals, expiry and outgoing shards are always admitted, because
// they free space or need none.

import type { Message } from '../../base/contract.ts'
import type { MachineContext } from '../../base/machine.ts'
import { OPERATIONS } from '../../base/operations.ts'
import type { Task } from '../atomic/task.ts'
import type { GroupState } from '../state.ts'
import { COPY_END } from '../wire/message.ts'
import type { ShardkvRequest, Write } from './operation.ts'

type Context = Pick<MachineContext<unknown>, 'space' | 'hasTightDisk' | 'rules'>
export type WritingRequest = Extract<ShardkvRequest, { type: 'write' | 'writes' }>

/**
 * A write that was not admitted. It waits like a read for the leader to be confirmed, so that a
 * retry of a write that has already run gets its stored reply.
 */
export class UnadmittedWrite {
  readonly request: WritingRequest

  constructor(request: WritingRequest) {
    this.request = request
  }
}

export function addsData(write: Write | null): boolean {
  return write !== null && OPERATIONS[write.op].operand !== 'none'
}

export function admitsWrite(request: WritingRequest, { space }: Context): boolean {
  if (space === 'free') return true
  const writes = request.type === 'write' ? [request] : request.writes
  return !writes.some(({ write }) => addsData(write))
}

/**
 * Whether the task may be logged. Only locking and committing can be refused, so a transaction that
 * has been decided is always finished.
 */
export function admitsTask(task: Task, { space }: Context): boolean {
  if (space === 'free') return true
  const mayWrite = task.type === 'hold' || (task.type === 'decide' && task.failure === null)
  return !mayWrite || !task.items.some(({ write }) => addsData(write))
}

/**
 * Whether to handle the message; false for a chunk of an incoming shard that has to wait for space.
 * The source then gets no response, backs off and keeps serving. The last chunks are admitted,
 * because the source has frozen the shard for them. A group that is not full yet, but has a tight
 * disk, admits every chunk of a frozen shard.
 */
export function admitsMessage(message: Message, state: GroupState, context: Context): boolean {
  if (message.type !== 'receiveShard' && message.type !== 'copyPart') return true
  const { phase, config } = state.shard(message.shard)
  if (phase !== 'awaited' || config !== message.config || message.total !== null) return true
  if (message.type === 'copyPart' && message.at.cursor === COPY_END) return true
  if (context.space !== 'free') return false
  // A small shard is frozen only after the response to a probe.
  const canWait = message.type === 'copyPart' ? message.isServed : message.after === COPY_END
  return !(canWait && context.hasTightDisk)
}
