// A client in a closed loop: one operation after the other, each repeated under its number until its
// outcome is known or it gives up. Notes what it saw for the linearizability check.

import { LIST_KEYS_MAX } from '../../server/base/limits.ts'
import type {
  AtomicRequest,
  Item,
  KeyRequest,
  ListRequest,
  Write,
  WriteRequest,
} from '../../server/shardkv/kv/operation.ts'
import type { ListedReply, ShardkvReply } from '../../server/shardkv/wire/reply.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import {
  type Action,
  type Condition,
  expiryOf,
  type Operation,
  type Outcome,
} from '../lab/history/history.ts'
import type { Random } from '../support/random.ts'
import type { World } from './world.ts'

export type ClerkRequest = KeyRequest | AtomicRequest | ListRequest

/** How clerks reach replicas. `done(null)`: refused, certainly without effect. Returns whether it arrives twice. */
export type CallGroup = (
  from: number,
  target: { readonly gid: number; readonly replica: number },
  request: ClerkRequest,
  done: (reply: ShardkvReply | null) => void,
) => boolean

export type ClerkOptions = {
  readonly world: World
  readonly random: Random
  readonly name: string
  /** Its place in the network. */
  readonly place: number
  readonly call: CallGroup
  readonly gids: readonly number[]
  readonly replicas: number
  readonly shardCount: number
  readonly history: Operation[]
  /** µs for one attempt, and for all of them together. */
  readonly attemptTimeout: number
  readonly giveUpAfter: number
  /** Share of attempts at any replica, whoever is believed to lead. */
  readonly stray: number
  /** Clocks may leap, and keys end early by as much. */
  readonly hasLeaps?: boolean
  /** It pauses before each operation, and longer between retries. */
  readonly isSlow?: boolean
  /** Groups may be gone or empty: it asks any group again after some attempts, and waits for cluster versions. */
  readonly expectsLosses?: boolean
}

/** What was run of a request: its first answer. */
export type Ended = Extract<
  ShardkvReply,
  {
    type:
      | 'ok'
      | 'noSuchKey'
      | 'conditionFailed'
      | 'checkFailed'
      | 'notNumber'
      | 'givenUp'
      | 'listed'
  }
>

type Attempted = {
  readonly request: ClerkRequest
  readonly number: number
  /** By which its owner is found. */
  readonly key: string
  readonly calledAt: number
  /** Null: the outcome could not be learned. */
  readonly done: (ended: Ended | null) => void
  /** Of a list that met locks: gid → `asOf` for the retry. */
  readonly locked: Map<number, number>
  attempts: number
  /** An attempt may have had an effect, or may have it yet. */
  isIndefinite: boolean
  isOver: boolean
}

const NONE: Condition = { type: 'none' }
/** µs of the world that pass at least in one ms of any clock. */
export const MS_AT_LEAST = 650
/** µs. */
const SLOW_PAUSE_MAX = 200_000

export class Clerk {
  readonly name: string
  readonly place: number
  /** Longest time that one operation took, µs. */
  longest = 0
  /** Of the latest request in its session. */
  number = 0
  private readonly options: ClerkOptions
  private readonly leaders = new Map<number, number>()
  private readonly owners = new Map<number, number>()
  /** By group: with one count for all, a circle through two groups would meet the same replicas for ever. */
  private readonly turns = new Map<number, number>()
  private current: Attempted | null = null

  constructor(options: ClerkOptions) {
    this.options = options
    this.name = options.name
    this.place = options.place
  }

  get isBusy(): boolean {
    return this.current !== null
  }

  /** Calls `done` with the outcome, null when it could not be learned. */
  run(key: string, action: Action, done: (outcome: Outcome | null) => void): void {
    this.number += 1
    const attempted = this.begin(key, this.requestFor(key, action), ended => {
      const outcome = ended === null ? null : outcomeOf(ended)
      this.note(attempted, action, outcome)
      done(outcome)
    })
    this.start(attempted)
  }

  /** All of it at once, or nothing; not in the history, which is that of single keys. */
  change(items: readonly Item[], done: (ended: Ended | null) => void): void {
    this.number += 1
    const [first = ''] = items
      .map(({ key }) => key)
      .sort((a, b) => this.shardOf(a) - this.shardOf(b))
    const session = { client: this.name, number: this.number, acked: this.number - 1 }
    this.start(this.begin(first, { type: 'atomic', items, session }, done))
  }

  /** Not in the history: the caller checks the reply. */
  write(
    { key, write, condition }: Omit<WriteRequest, 'type' | 'session'>,
    done: Attempted['done'],
  ): void {
    this.number += 1
    const session = { client: this.name, number: this.number, acked: this.number - 1 }
    this.start(this.begin(key, { type: 'write', key, write, condition, session }, done))
  }

  /** Not in the history either. */
  get(key: string, done: Attempted['done']): void {
    this.start(this.begin(key, this.requestFor(key, { op: 'get' }), done))
  }

  /** All keys of the group that serves `key`. */
  list(key: string, hasValues: boolean, done: (page: ListedReply | null) => void): void {
    const range = { first: 0, end: this.options.shardCount, from: '', to: '' }
    const request = { type: 'list', gid: 0, ...range, limit: LIST_KEYS_MAX, hasValues } as const
    this.start(this.begin(key, request, ended => done(ended?.type === 'listed' ? ended : null)))
  }

  private begin(key: string, request: Attempted['request'], done: Attempted['done']): Attempted {
    const { number } = this
    const calledAt = this.options.world.now
    const attempted = { request, number, key, calledAt, done, locked: new Map<number, number>() }
    this.current = { ...attempted, attempts: 0, isIndefinite: false, isOver: false }
    return this.current
  }

  private start(operation: Attempted): void {
    const { world, random, isSlow } = this.options
    if (isSlow) world.after(random.between(0, SLOW_PAUSE_MAX), () => this.attempt(operation))
    else this.attempt(operation)
  }

  private attempt(operation: Attempted): void {
    const { world, random, giveUpAfter } = this.options
    if (operation.isOver) return
    if (world.now - operation.calledAt >= giveUpAfter) return this.finish(operation, null)
    operation.attempts += 1
    const attempt = operation.attempts
    if (this.options.expectsLosses && attempt % 6 === 0)
      this.owners.delete(this.shardOf(operation.key))
    const target = this.target(operation)
    const request = addressed(operation, target.gid)
    const isWrite = request.type !== 'get' && request.type !== 'list'
    world.trace?.(
      `${world.now} ${this.name} → ${target.gid}/${target.replica} ${opOf(operation.request)} ` +
        `${operation.number} of ${operation.key}`,
    )
    world.after(this.options.attemptTimeout + random.between(0, 20_000), () => {
      if (operation.isOver || operation.attempts !== attempt) return
      if (isWrite) operation.isIndefinite = true
      this.askNext(target)
      this.owners.delete(this.shardOf(operation.key))
      this.attempt(operation)
    })
    const isDoubled = this.options.call(this.place, target, request, reply => {
      if (operation.isOver) return
      this.onReply(operation, attempt, target, reply)
    })
    // A refusal of the one says nothing of the other.
    if (isDoubled && isWrite) operation.isIndefinite = true
  }

  private onReply(
    operation: Attempted,
    attempt: number,
    target: { readonly gid: number; readonly replica: number },
    reply: ShardkvReply | null,
  ): void {
    const { world, random } = this.options
    world.trace?.(
      `${world.now} ${this.name} ← ${target.gid}/${target.replica} ${reply?.type} for ${operation.number} of ${operation.key}`,
    )
    if (reply?.type === 'listed' && this.isCovered(operation, target.gid, reply)) {
      return this.finish(operation, reply)
    }
    if (reply !== null && isEnded(reply)) return this.finish(operation, reply)
    if (reply?.type === 'unknown') operation.isIndefinite = true
    const isCatchingUp =
      this.options.expectsLosses && reply?.type === 'olderRules' && reply.isPending
    if (reply?.type === 'olderRules' && !isCatchingUp) return this.finish(operation, null)
    if (reply?.type === 'sessionExpired' || reply?.type === 'requestMismatch') {
      world.count(`clerk: ${reply.type}`)
      operation.isIndefinite = true
      return this.finish(operation, null)
    }
    if (operation.attempts !== attempt) return
    const isNamed = reply?.type === 'notLeader' && reply.leader !== null
    if (isNamed) this.leaders.set(target.gid, reply.leader)
    else if (!IN_A_MOMENT.has(reply?.type)) this.askNext(target)
    if (reply?.type === 'wrongGroup') this.owners.set(this.shardOf(operation.key), reply.gid)
    const longest = isNamed ? 5_000 : 20_000 + Math.min(100_000, attempt * 4_000)
    const slowdown = this.options.isSlow ? 3 : 1
    world.after(random.between(1_000, longest) * slowdown, () => {
      if (operation.attempts === attempt) this.attempt(operation)
    })
  }

  /** If the page lacks the wanted shard, notes how to retry. */
  private isCovered({ key, locked }: Attempted, gid: number, page: ListedReply): boolean {
    if (page.shards.includes(this.shardOf(key))) return true
    if (page.lockedAsOf === undefined) this.owners.delete(this.shardOf(key))
    else {
      locked.set(gid, page.lockedAsOf)
      this.options.world.count('clerk: list retried after a lock')
    }
    return false
  }

  /**
   * Whoever was silent may be named by others for a while yet: all get their turn, as in the course.
   * Not the one after it: two that are cut off, of which one names the other, would be asked for ever.
   */
  private askNext({ gid }: { readonly gid: number }): void {
    const turn = (this.turns.get(gid) ?? 0) + 1
    this.turns.set(gid, turn)
    this.leaders.set(gid, turn % this.options.replicas)
  }

  private finish(operation: Attempted, ended: Ended | null): void {
    const { world } = this.options
    operation.isOver = true
    this.current = null
    this.longest = Math.max(this.longest, world.now - operation.calledAt)
    world.count(ended === null ? 'clerk: outcome unknown' : 'clerk: outcome known')
    operation.done(ended)
  }

  private note(operation: Attempted, action: Action, outcome: Outcome | null): void {
    const { world, history, hasLeaps } = this.options
    const isKnown = outcome !== null
    if (!isKnown && !operation.isIndefinite) return
    const { key, calledAt } = operation
    const returnedAt = isKnown ? world.now : Number.POSITIVE_INFINITY
    const done = { client: this.name, key, action, calledAt, returnedAt, outcome }
    history.push(done)
    const ttlMs = action.op === 'put' ? action.ttlMs : undefined
    if (ttlMs === undefined || outcome?.type === 'conditionFailed') return
    history.push(expiryOf(done, hasLeaps === true ? 0 : ttlMs * MS_AT_LEAST))
  }

  private target(operation: Attempted): { gid: number; replica: number } {
    const { random, gids, replicas } = this.options
    const gid = this.owners.get(this.shardOf(operation.key)) ?? random.pick(gids)
    const any = random.between(0, replicas - 1)
    // Now and then not the leader: perhaps one that was deposed and does not know it.
    const isStray = random.chance(this.options.stray)
    return { gid, replica: isStray ? any : (this.leaders.get(gid) ?? any) }
  }

  shardOf(key: string): number {
    return shardOf(key, 'first-byte', this.options.shardCount)
  }

  private requestFor(key: string, action: Action): KeyRequest {
    const { number } = this
    if (action.op === 'get') return { type: 'get', key, consistency: 'linearizable' }
    // In a closed loop everything before this number is over: it is never repeated.
    const session = { client: this.name, number, acked: number - 1 }
    return { type: 'write', key, write: writeOf(action), condition: action.condition, session }
  }
}

/** A list names the group that it is sent to. */
function addressed({ request, locked }: Attempted, gid: number): ClerkRequest {
  if (request.type !== 'list') return request
  const asOf = locked.get(gid)
  return { ...request, gid, ...(asOf === undefined ? {} : { asOf }) }
}

function writeOf(action: Exclude<Action, { op: 'get' }>): Write {
  if (action.op === 'delete') return { op: 'delete' }
  const value = Buffer.from(action.value, 'latin1')
  if (action.op !== 'put' || action.ttlMs === undefined) return { op: action.op, value }
  return { op: 'put', value, ttlMs: action.ttlMs }
}

const ENDED = ['ok', 'noSuchKey', 'conditionFailed', 'checkFailed', 'notNumber', 'givenUp']
/** Whoever says so is the one to ask. */
const IN_A_MOMENT: ReadonlySet<string | undefined> = new Set([
  ...['shardMoving', 'overloaded', 'keyHeld', 'listed'],
])

function isEnded(reply: ShardkvReply): reply is Ended {
  return ENDED.includes(reply.type)
}

function opOf(request: ClerkRequest): string {
  return request.type === 'write' ? request.write.op : request.type
}

export function outcomeOf(reply: Ended): Outcome {
  if (reply.type === 'noSuchKey') return { type: 'noSuchKey' }
  if (reply.type === 'conditionFailed') return { type: 'conditionFailed', version: reply.version }
  if (reply.type !== 'ok') throw new Error(`no key is asked for alone and answered ${reply.type}`)
  const value = Buffer.from(reply.value).toString('latin1')
  return { type: 'ok', value, version: reply.version }
}

/** What a clerk of the random workload does next. */
export function randomAction(
  random: Random,
  options: { readonly value: string; readonly version: number; readonly hasLives?: boolean },
): Action {
  const { value, version, hasLives = false } = options
  if (hasLives && random.chance(0.06)) {
    return { op: 'put', value, condition: NONE, ttlMs: random.skewed(100, 5_000) }
  }
  const drawn = random.next()
  if (drawn < 0.42) return { op: 'get' }
  if (drawn < 0.6) return { op: 'put', value, condition: NONE }
  if (drawn < 0.82) return { op: 'puthash', value, condition: NONE }
  if (drawn < 0.88) return { op: 'delete', condition: NONE }
  const condition: Condition = random.pick<Condition>([
    { type: 'ifAbsent' },
    { type: 'ifPresent' },
    { type: 'ifVersion', version },
    { type: 'ifVersion', version },
  ])
  if (random.chance(0.2) && condition.type !== 'ifAbsent') return { op: 'delete', condition }
  return { op: random.chance(0.5) ? 'put' : 'puthash', value, condition }
}
