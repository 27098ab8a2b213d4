// Completes the response to a committed transaction that requests results. A shard's versions have
// no gaps, so a participant assigns them only when it applies the commit, and the coordinator
// fetches them afterwards. The transaction has committed by then, so no response from here may say
// that it had no effect.

import { ATOMIC_MS } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Item } from '../kv/operation.ts'
import type { RunReply, ShardkvReply } from '../wire/reply.ts'
import { decodeResults, encodeResults, type WriteResult } from './results.ts'
import { nameOf, type Task, type TaskResult, type Txn } from './task.ts'
import type { TaskDispatcher } from './task-dispatcher.ts'

type Context = MachineContext<ShardkvReply>
type Commit = Extract<RunReply, { type: 'ok' }>

type Committed = {
  readonly txn: Txn
  readonly parts: readonly { readonly shard: number; readonly items: readonly Item[] }[]
  /** Requests that wait for the response. */
  readonly ids: readonly number[]
}

/** The response to one transaction, while its `pending` participants have yet to report. */
type Collection = {
  readonly name: string
  readonly ids: number[]
  readonly commit: Commit
  readonly results: WriteResult[]
  readonly pending: Set<Task>
  /** The deadline for collecting the results, µs. */
  readonly until: number
}

export class ResultCollector {
  private readonly tasks: TaskDispatcher
  private readonly collections = new Map<string, Collection>()

  constructor(tasks: TaskDispatcher) {
    this.tasks = tasks
  }

  get size(): number {
    return this.collections.size
  }

  /** Responds at once if `commit`, the coordinator's own reply, has all requested results. */
  respond({ txn, parts, ids }: Committed, commit: Commit, context: Context): void {
    const results = [...decodeResults(commit.value)]
    const known = new Set(results.map(({ index }) => index))
    const isMissing = ({ resultIndex, get }: Item) =>
      [resultIndex, get?.index].some(index => index !== undefined && !known.has(index))
    const missing = parts.filter(({ items }) => items.some(isMissing))
    if (missing.length === 0) {
      for (const id of ids) context.reply(id, commit)
      return
    }
    const name = nameOf({ type: 'report', txn, shard: txn.home })
    const running = this.collections.get(name)
    if (running !== undefined) return void running.ids.push(...ids)
    const pending = new Set<Task>(missing.map(({ shard }) => ({ type: 'report', txn, shard })))
    const until = context.now.micros + ATOMIC_MS * 1000
    const collection = { name, ids: [...ids], commit, results, pending, until }
    this.collections.set(name, collection)
    for (const task of pending) {
      this.tasks.submit(
        task,
        (result, now) => this.onReport(collection, task, result, now),
        context,
      )
    }
  }

  /**
   * Ends the collections that are overdue. No timer is needed, because the retries of the pending
   * tasks wake the replica.
   */
  tick(context: Context): void {
    const lateMicros = this.tasks.timeout.excessMicros(context)
    for (const collection of this.collections.values()) {
      if (context.now.micros < collection.until + lateMicros) return // all later collections are newer
      this.end(collection, { type: 'unknown' }, context)
    }
  }

  /** Ends all collections with the leadership. A retry at the next leader collects them again. */
  clear(context: Context): void {
    for (const one of this.collections.values()) this.end(one, { type: 'unknown' }, context)
  }

  private onReport(collection: Collection, task: Task, result: TaskResult, context: Context): void {
    if (result.type !== 'decided' || result.reply.type !== 'ok') {
      return this.end(collection, { type: 'sessionExpired' }, context)
    }
    const { commit, results, pending } = collection
    results.push(...decodeResults(result.reply.value))
    pending.delete(task)
    if (pending.size > 0) return
    this.end(collection, { ...commit, value: encodeResults(results) }, context)
  }

  private end({ name, ids, pending }: Collection, reply: ShardkvReply, context: Context): void {
    this.collections.delete(name)
    for (const task of pending) this.tasks.drop(task)
    for (const id of ids) context.reply(id, reply)
  }
}
