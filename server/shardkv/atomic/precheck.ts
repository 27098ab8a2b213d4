// The coordinator's own keys come last in the lock order. On busy keys their checks would mostly
// fail only after the participants had been locked for nothing. So a
// `precheck` task tests them before the prepare, and watches them until the decision.
//
// The task also reserves the keys that the transaction both checks and changes. Of all transactions
// that have read the same version only one can commit, and the others wait for its outcome without
// a message or a lock. The reservation ends as soon as the transaction has to wait for a participant.

import type { MachineContext } from '../../base/machine.ts'
import { type Item, isTouch } from '../kv/operation.ts'
import type { ShardkvReply } from '../wire/reply.ts'
import type { Part, TaskOf, TaskResult, Txn } from './task.ts'
import type { TaskDispatcher } from './task-dispatcher.ts'

type Context = MachineContext<ShardkvReply>

type Run = {
  /** The shards that the `decide` will check. */
  readonly parts: readonly Part[]
  /** Called at most once, when the prepare may begin. */
  readonly onPassed: (context: Context) => void
  /** Called, before or after `onPassed`, if the coordinator's log has the transaction's outcome. */
  readonly onDecided: (result: TaskResult, context: Context) => void
}

export class Precheck {
  private readonly txn: Txn
  private readonly tasks: TaskDispatcher
  private task: TaskOf<'precheck'> | null = null
  private hasPassed = false

  constructor(txn: Txn, tasks: TaskDispatcher) {
    this.txn = txn
    this.tasks = tasks
  }

  run({ parts, onPassed, onDecided }: Run, context: Context): void {
    const checked = parts.flatMap(({ items }) => items.filter(one => one.condition.type !== 'none'))
    if (checked.length === 0) return onPassed(context)
    this.task = {
      type: 'precheck',
      txn: this.txn,
      shard: this.txn.home,
      items: checked.map(({ key, condition }) => ({ key, condition, write: null })),
      keys: checked.filter(excludesOthers).map(({ key }) => key),
    }
    const done = (result: TaskResult, later: Context) => {
      if (result.type === 'decided' || result.type === 'refused') return onDecided(result, later)
      if (this.hasPassed) return
      this.hasPassed = true
      onPassed(later)
    }
    this.tasks.submit(this.task, done, context)
  }

  /** Ends the watch and the reservation. No callback is called afterwards. */
  cancel(): void {
    if (this.task !== null) this.tasks.drop(this.task)
    this.task = null
  }
}

/** Whether committing the item makes its own condition fail for every other transaction. */
function excludesOthers(item: Item): boolean {
  return item.write !== null && !isTouch(item) && item.condition.type !== 'ifPresent'
}
