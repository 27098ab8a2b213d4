// Atomic changes, on the leader of their home: holds the other shards one after the other, has home decide, and tells
// the others. What an earlier leader, or one in another group, has left half done is ended from what the shards hold.

import { ATOMIC_MS, ATOMICS_MAX } from '../../base/limits.ts'
import type { MachineContext } from '../../base/machine.ts'
import { encodeCommand } from '../command.ts'
import { decisionRange, relativeDecisionKey, shardPrefix } from '../keyspace.ts'
import type { AtomicRequest, Item } from '../operation.ts'
import type { RunReply, ShardkvReply } from '../reply.ts'
import { isServed } from '../shard.ts'
import type { GroupState } from '../state.ts'
import type { HeldKeys } from './held-keys.ts'
import { ResultCollector } from './result-collector.ts'
import {
  type Decision,
  decodeDecision,
  type Finished,
  fingerprintOfItems,
  type Task,
  type TaskResult,
  type Txn,
} from './task.ts'
import type { Tasks } from './tasks.ts'

type Context = MachineContext<ShardkvReply>

type Change = {
  readonly txn: Txn
  /** Of each shard, from the highest to the lowest, which is home. */
  readonly parts: readonly { readonly shard: number; readonly items: readonly Item[] }[]
  /** Requests that wait for it. */
  readonly ids: number[]
  /** How many of the parts hold their keys. */
  held: number
  /** Why it will not happen; null: it may. */
  failure: RunReply | null
  /** What is under way for it. */
  task: Task | null
  /** A decision was requested: it may commit even if `task` is another one by now. */
  mayCommit?: true
  /** It is being aborted because a group has no space for it. */
  isDiskFull?: true
  readonly until: number
}

const MS = 1000
/** Whoever holds keys for so long asks home what became of it: its leader may be gone. */
const PATIENCE_MICROS = 500 * MS
const LOOK_MICROS = 250 * MS
const FORGET_MICROS = 100 * MS

export class Transactions {
  private readonly state: GroupState
  private readonly held: HeldKeys
  private readonly tasks: Tasks
  private readonly collector: ResultCollector
  private readonly changes = new Map<string, Change>()
  /** Of what is held here: since when, as far as this leader knows, µs. */
  private seen = new Map<string, number>()
  /** Done in another shard, and still written down at home: many are forgotten together. */
  private readonly finished = new Map<string, Finished>()
  private forgetAt = Number.POSITIVE_INFINITY
  /** When to look through what is held, µs; Infinity: this replica does not lead. */
  private lookAt = Number.POSITIVE_INFINITY

  constructor({ state, held, tasks }: { state: GroupState; held: HeldKeys; tasks: Tasks }) {
    this.state = state
    this.held = held
    this.tasks = tasks
    this.collector = new ResultCollector(tasks)
  }

  wakeAt(): number {
    const looksAt = this.state.busy.size > 0 ? this.lookAt : Number.POSITIVE_INFINITY
    return Math.min(looksAt, this.forgetAt, this.tasks.wakeAt())
  }

  /** The leadership is over, or begins: whoever waits has to ask the next leader. */
  clear(context: Context): void {
    for (const { ids, mayCommit } of this.changes.values()) {
      const type = mayCommit ? 'unknown' : 'notLeader'
      for (const id of ids) {
        context.reply(id, type === 'unknown' ? { type } : { type, leader: context.leader })
      }
    }
    this.changes.clear()
    this.collector.clear(context)
    this.tasks.clear()
    this.seen.clear()
    this.finished.clear()
    this.forgetAt = Number.POSITIVE_INFINITY
    this.lookAt = context.isLeader ? 0 : Number.POSITIVE_INFINITY
  }

  /** Home is served here, by this leader. */
  take(id: number, request: AtomicRequest, context: Context): void {
    const name = `${request.session.client}/${request.session.number}`
    const fingerprint = fingerprintOfItems(request.items)
    const known = this.changes.get(name)
    if (known !== undefined) {
      if (known.txn.fingerprint === fingerprint) known.ids.push(id)
      else context.reply(id, { type: 'requestMismatch' })
      return
    }
    const running = this.changes.size + this.collector.size
    if (running >= ATOMICS_MAX) return context.reply(id, { type: 'overloaded' })
    const parts = this.partsOf(request.items)
    const home = parts.at(-1)?.shard ?? 0
    const txn = { ...request.session, fingerprint, home }
    const until = context.now.micros + ATOMIC_MS * MS
    const change = { txn, parts, ids: [id], held: 0, failure: null, task: null, until }
    this.changes.set(name, change)
    if (this.ownParts(parts, context) < parts.length) {
      context.event({ type: 'atomicBegun', client: txn.client, number: txn.number })
    }
    this.goOn(change, context)
  }

  private partsOf(items: readonly Item[]): Change['parts'] {
    const shards = new Map<number, Item[]>()
    for (const item of items) {
      const shard = this.state.shardOfKey(item.key) ?? 0
      shards.set(shard, [...(shards.get(shard) ?? []), item])
    }
    const parts = [...shards].map(([shard, own]) => ({ shard, items: own }))
    return parts.sort((one, other) => other.shard - one.shard)
  }

  private goOn(change: Change, context: Context): void {
    const { txn, parts, held, failure } = change
    const others = parts.slice(0, parts.length - this.ownParts(parts, context))
    const next = others[held]
    const task: Task =
      next !== undefined && failure === null
        ? { type: 'hold', txn, ...next }
        : {
            type: 'decide',
            txn,
            shard: txn.home,
            items: change.isDiskFull
              ? []
              : parts.slice(others.length).flatMap(({ items }) => items),
            others: others.map(({ shard }) => shard),
            failure,
          }
    change.task = task
    if (task.type === 'decide') change.mayCommit = true
    this.tasks.ask(task, (result, now) => this.onResult(change, result, now), context)
  }

  /** The lowest shards that this group serves, without one of another between them: they need no holding. */
  private ownParts(parts: Change['parts'], { rules }: Context): number {
    const foreign = parts.findLastIndex(({ shard }) => {
      return this.state.refusal(shard, rules.current) !== null
    })
    return Math.max(1, parts.length - 1 - foreign)
  }

  private onResult(change: Change, result: TaskResult, context: Context): void {
    change.task = null
    if (result.type === 'refused' && result.reply.type === 'diskFull') {
      // Aborting through the log releases the locks at once, and finds a commit of an earlier attempt.
      change.isDiskFull = true
      change.failure ??= { type: 'givenUp', slot: 0 }
      return this.goOn(change, context)
    }
    if (result.type === 'held') change.held += 1
    if (result.type === 'failed') change.failure = result.reply
    if (result.type === 'held' || result.type === 'failed' || result.type === 'elsewhere') {
      return this.goOn(change, context)
    }
    if (result.type !== 'decided' && result.type !== 'refused') return
    const { txn, ids, parts, held } = change
    this.changes.delete(`${txn.client}/${txn.number}`)
    if (result.reply.type === 'ok') {
      this.finish(txn, context)
      return this.collector.respond(change, result.reply, context)
    }
    const isDiskFull = change.isDiskFull && result.reply.type === 'givenUp'
    for (const id of ids) context.reply(id, isDiskFull ? { type: 'diskFull' } : result.reply)
    // A refusal decides nothing: this may be a late repeat of what has happened. Who holds keys will ask home.
    if (result.type === 'refused') return
    for (const { shard } of parts.slice(0, held)) {
      this.tasks.ask({ type: 'finish', txn, shard, isDone: false }, () => undefined, context)
    }
  }

  /** From what home has written down. Another group may have it by now, and finishes it. */
  private finish({ client, number, home }: Txn, context: Context): void {
    const stored = context.store.get(shardPrefix(home) + relativeDecisionKey(client, number))
    if (stored !== undefined) this.finishIn(decodeDecision(stored), context)
  }

  private finishIn({ txn, others }: Decision, context: Context): void {
    for (const shard of others) {
      const name = `${txn.client}/${txn.number} ${shard}`
      if (this.finished.has(name)) continue
      const onFinished = (_: TaskResult, { now }: Context) => {
        if (this.finished.size === 0) this.forgetAt = now.micros + FORGET_MICROS
        this.finished.set(name, { ...txn, other: shard })
      }
      this.tasks.ask({ type: 'finish', txn, shard, isDone: true }, onFinished, context)
    }
  }

  /** Decisions of a shard that has left are its next owner's to forget. */
  private forget({ propose }: Context): void {
    const finished = [...this.finished.values()].filter(({ home }) =>
      isServed(this.state.shard(home)),
    )
    this.finished.clear()
    this.forgetAt = Number.POSITIVE_INFINITY
    if (finished.length > 0) propose(encodeCommand({ type: 'forget', finished }), null)
  }

  /** Only on a leader. */
  tick(context: Context): void {
    this.tasks.tick(context)
    const { micros } = context.now
    if (this.changes.size > 0) this.giveUp(context)
    if (this.collector.size > 0) this.collector.tick(context)
    if (micros >= this.forgetAt) this.forget(context)
    if (this.state.busy.size > 0 && micros >= this.lookAt) this.look(context)
  }

  /** Home says so, and so nobody else can decide otherwise. */
  private giveUp(context: Context): void {
    for (const change of this.changes.values()) {
      const { task, until, failure } = change
      if (context.now.micros < until || failure !== null || task === null) continue
      this.tasks.drop(task)
      change.failure = { type: 'givenUp', slot: 0 }
      this.goOn(change, context)
    }
  }

  private look(context: Context): void {
    const { micros } = context.now
    this.lookAt = micros + LOOK_MICROS
    const seen = new Map<string, number>()
    for (const shard of this.state.busy) {
      if (!isServed(this.state.shard(shard))) continue
      for (const [, value] of context.store.range(decisionRange(shard))) {
        this.finishIn(decodeDecision(value), context)
      }
      for (const { txn } of this.held.in(shard, context.store).values()) {
        const name = `${txn.client}/${txn.number} ${shard}`
        const since = this.seen.get(name) ?? micros
        seen.set(name, since)
        if (micros - since >= PATIENCE_MICROS) this.settle(txn, shard, context)
      }
    }
    this.seen = seen
  }

  private settle(txn: Txn, shard: number, context: Context): void {
    const onSettled = (result: TaskResult, now: Context) => {
      if (result.type !== 'settled') return
      const { isDone } = result
      this.tasks.ask({ type: 'finish', txn, shard, isDone }, () => undefined, now)
    }
    this.tasks.ask({ type: 'settle', txn, shard: txn.home }, onSettled, context)
  }
}
