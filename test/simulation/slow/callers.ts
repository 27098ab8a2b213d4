// Clients that give each call one deadline, and resend it only after a reply that says so. Calls
// start at a rate of their own, however many are still open.

import { REQUEST_TIMEOUT_MS } from '../../../server/base/limits.ts'
import type { KeyRequest, ShardkvRequest } from '../../../server/shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../../server/shardkv/wire/reply.ts'
import type { Action, Operation, Outcome } from '../../lab/history/history.ts'
import { Random } from '../../support/random.ts'
import { outcomeOf } from '../clerk.ts'
import type { Cluster } from '../cluster.ts'
import type { BusyProcess } from '../overload/process.ts'

export type KvProcess = BusyProcess<ShardkvRequest, ShardkvReply>

/** Times are in µs of the world. */
export type Call = {
  readonly calledAt: number
  /** Infinity unless it succeeded within its deadline. */
  succeededAt: number
}

type Open = {
  readonly call: Call
  readonly request: KeyRequest
  readonly shard: number
  readonly end: (outcome: Outcome | null) => void
  attempts: number
  isOver: boolean
}

/** The keys of these calls have this after their first byte. */
export const CALL_MARK = '~'

const SECOND = 1_000_000
const DEADLINE = REQUEST_TIMEOUT_MS * 1000
const KEYS_PER_SHARD = 250
const READ_SHARE = 0.1
/** The retry budget: each call earns this share of a retry after a refusal. */
const RETRY_SHARE = 0.1
const RETRIES_SAVED_MAX = 20
const condition = { type: 'none' } as const

export class Callers {
  readonly calls: Call[] = []
  open = 0
  private readonly cluster: Cluster
  private readonly processes: ReadonlyMap<string, KvProcess>
  private readonly history: Operation[]
  private readonly random: Random
  private readonly place: number
  private readonly owners = new Map<number, number>()
  private readonly leaders = new Map<number, number>()
  /** A session has one call at a time. */
  private readonly idleSessions: { client: string; number: number }[] = []
  private retries = RETRIES_SAVED_MAX

  constructor(cluster: Cluster, processes: ReadonlyMap<string, KvProcess>, history: Operation[]) {
    this.cluster = cluster
    this.processes = processes
    this.history = history
    this.random = new Random(cluster.options.seed, 'callers')
    this.place = cluster.newPlace()
  }

  /** Lets `micros` pass, with calls at random times. Returns those calls. */
  offer(perSecond: number, micros: number): readonly Call[] {
    const { world } = this.cluster
    const first = this.calls.length
    const endAt = world.now + micros
    for (;;) {
      const at = world.now + Math.ceil((-Math.log(1 - this.random.next()) * SECOND) / perSecond)
      world.runTo(Math.min(at, endAt))
      if (at >= endAt) return this.calls.slice(first)
      this.call()
    }
  }

  /** Lets `micros` pass with clients that each wait for their response. Returns calls a second. */
  measureCapacity(clients: number, micros: number): number {
    const { world } = this.cluster
    const from = world.now
    const next = (): void => {
      if (world.now < from + micros) this.call(next)
    }
    for (let count = 0; count < clients; count++) next()
    world.runTo(from + micros)
    return this.goodput(from, world.now)
  }

  /** The calls that succeeded between these times, a second. */
  goodput(from: number, to: number): number {
    const good = this.calls.filter(({ succeededAt }) => succeededAt >= from && succeededAt <= to)
    return (good.length * SECOND) / (to - from)
  }

  private call(then?: () => void): void {
    const { world, options } = this.cluster
    const { random } = this
    const shard = random.between(0, options.shardCount - 1)
    const key = `${String.fromCharCode(shard)}${CALL_MARK}${random.between(1, KEYS_PER_SHARD)}`
    const call = { calledAt: world.now, succeededAt: Number.POSITIVE_INFINITY }
    const value = `${this.calls.push(call)}`
    const session = this.idleSessions.pop() ?? { client: `caller${value}`, number: 0 }
    session.number += 1
    const action: Action = random.chance(READ_SHARE)
      ? { op: 'get' }
      : { op: 'put', value, condition }
    const end = (outcome: Outcome | null): void => {
      if (open.isOver) return
      open.isOver = true
      this.open -= 1
      if (outcome !== null) call.succeededAt = world.now
      const { calledAt, succeededAt: returnedAt } = call
      // Without an open attempt, the call has certainly had no effect.
      if (outcome !== null || (open.attempts > 0 && action.op === 'put'))
        this.history.push({ client: session.client, key, action, calledAt, returnedAt, outcome })
      world.count(outcome === null ? 'slow: calls failed' : 'slow: calls succeeded')
      this.idleSessions.push(session)
      then?.()
    }
    const request = requestOf(key, action, session)
    const open: Open = { call, request, shard, end, attempts: 0, isOver: false }
    this.open += 1
    this.retries = Math.min(RETRIES_SAVED_MAX, this.retries + RETRY_SHARE)
    world.after(DEADLINE, () => end(null))
    this.attempt(open, 0)
  }

  private attempt(open: Open, round: number): void {
    const { cluster } = this
    const timeoutMs = Math.floor((open.call.calledAt + DEADLINE - cluster.world.now) / 1000)
    if (open.isOver || timeoutMs <= 0) return
    const gid = this.owners.get(open.shard) ?? 1
    const replica = this.leaders.get(gid) ?? 0
    const process = this.processes.get(`${gid}/${replica}`)!
    const submit = (request: KeyRequest, done: (reply: ShardkvReply) => void) =>
      process.submit(request, done, { tokenName: 'app', timeoutMs })
    open.attempts += 1
    cluster.world.count('slow: attempts')
    cluster.call(
      this.place,
      { isUp: true, place: process.node.place, submit },
      open.request,
      reply => this.onReply(open, round, { gid, replica }, reply!),
    )
  }

  private onReply(
    open: Open,
    round: number,
    { gid, replica }: { readonly gid: number; readonly replica: number },
    reply: ShardkvReply,
  ): void {
    const { world, options } = this.cluster
    if (reply.type === 'ok' || reply.type === 'noSuchKey') return open.end(outcomeOf(reply))
    if (reply.type !== 'unknown') open.attempts -= 1
    // The Clerk's backoff.
    let pause = Math.min(150_000, 10_000 * 2 ** round)
    if (reply.type === 'overloaded') {
      if (this.retries < 1) return open.end(null)
      this.retries -= 1
      pause = Math.max(pause, (reply.retryAfterMs ?? 0) * 1000)
    }
    if (reply.type === 'wrongGroup' && reply.gid !== 0) this.owners.set(open.shard, reply.gid)
    if (reply.type === 'notLeader' && (this.leaders.get(gid) ?? 0) === replica)
      this.leaders.set(gid, reply.leader ?? (replica + 1) % options.replicas)
    world.after(this.random.between(pause / 2, pause), () => this.attempt(open, round + 1))
  }
}

function requestOf(
  key: string,
  action: Action,
  { client, number }: { readonly client: string; readonly number: number },
): KeyRequest {
  if (action.op !== 'put') return { type: 'get', key, consistency: 'linearizable' }
  const write = { op: 'put', value: Buffer.from(action.value) } as const
  return { type: 'write', key, write, condition, session: { client, number, acked: number - 1 } }
}
