// One request's part of the response budget, from its reads until its response is built. The size
// of a read is known only from its reply. A reply that does not fit is therefore dropped, and the
// read is repeated once that much is reserved for it.

import { RETRY_AFTER_MS_MAX } from '../../base/limits.ts'
import { isRead } from '../../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../shardkv/wire/reply.ts'
import { problem } from '../gate/problem.ts'
import type { Outcome } from '../gateway/gateway.ts'
import type { KvRoutesOptions, ShardkvGateway } from '../routes/kv-replies.ts'
import type { Account, ResponseBudget } from './budget.ts'

/** A read waits for this share of its timeout. The rest is for repeating it. */
const WAIT_SHARE = 0.8

const SHED = { type: 'overloaded', retryAfterMs: RETRY_AFTER_MS_MAX } as const
const SHED_OUTCOME: Outcome<ShardkvReply> = {
  reply: SHED,
  isDefinite: true,
  attempts: [],
  tries: 1,
}
export const NO_ROOM = problem('overloaded', 'this node holds too many large responses', {
  outcome: 'not_applied',
  members: { retryAfterMs: SHED.retryAfterMs },
})

type Read<Result> = {
  readonly deadlineMs: number
  attempt(deadlineMs: number): Promise<Result>
  bytesOf(result: Result): number
}

export class Reservation {
  private readonly budget: ResponseBudget
  private readonly account: Account = { bytes: 0 }
  private isReleased = false

  constructor(budget: ResponseBudget) {
    this.budget = budget
  }

  /** Runs `work`, and releases its reads once the caller has had the chance to send the result. */
  async during<Result>(work: () => Promise<Result>): Promise<Result> {
    try {
      return await work()
    } finally {
      this.isReleased = true
      if (this.account.bytes > 0) setImmediate(() => this.release())
    }
  }

  /** Resolves to a result that is counted in the budget, or to null if there was no room in time. */
  async read<Result extends object>(read: Read<Result>): Promise<Result | null> {
    const startedAt = performance.now()
    const leftMs = (share: number) => startedAt + share * read.deadlineMs - performance.now()
    let result = await this.attempt(read, read.deadlineMs, 0)
    while (typeof result === 'number') {
      const isCharged = await this.budget.charge(this.account, result, leftMs(WAIT_SHARE))
      // A list does not wait for groups that it no longer needs.
      if (this.isReleased) this.release()
      if (!isCharged || this.isReleased) return null
      result = await this.attempt(read, Math.max(1, leftMs(1)), result)
    }
    return result
  }

  /** The gateway, with `call` counting the replies to reads. Without room they are `overloaded`. */
  counting(gateway: ShardkvGateway): ShardkvGateway {
    const call: ShardkvGateway['call'] = async (request, routing) => {
      if (!isRead(request)) return gateway.call(request, routing)
      const outcome = await this.read({
        deadlineMs: routing.deadlineMs,
        attempt: deadlineMs => gateway.call(request, { ...routing, deadlineMs }),
        bytesOf: ({ reply }) => replyBytes(reply),
      })
      return outcome ?? SHED_OUTCOME
    }
    return { ...gateway, call }
  }

  /** Resolves to the result if it fits, otherwise to its size. No waiting caller retains it then. */
  private async attempt<Result>(
    read: Read<Result>,
    deadlineMs: number,
    reserved: number,
  ): Promise<Result | number> {
    const result = await read.attempt(deadlineMs)
    const bytes = read.bytesOf(result)
    if (this.isReleased || this.budget.tryCharge(this.account, bytes - reserved)) return result
    this.budget.tryCharge(this.account, -reserved)
    return bytes
  }

  private release(): void {
    this.budget.tryCharge(this.account, -this.account.bytes)
  }
}

/** Runs `work` with options whose gateway counts its reads in the node's budget. */
export function withinBudget<Result>(
  options: KvRoutesOptions,
  work: (options: KvRoutesOptions, reservation: Reservation) => Promise<Result>,
): Promise<Result> {
  const reservation = new Reservation(options.traffic.responses)
  const gateway = reservation.counting(options.gateway)
  return reservation.during(() => work({ ...options, gateway }, reservation))
}

export function entriesBytes(
  entries: readonly { readonly key: string; readonly value: Uint8Array | null }[],
): number {
  let bytes = 0
  for (const { key, value } of entries) bytes += key.length + (value?.length ?? 0)
  return bytes
}

function replyBytes(reply: ShardkvReply | null): number {
  if (reply?.type === 'ok') return reply.value.length
  if (reply?.type === 'listed') return entriesBytes(reply.entries)
  if (reply?.type !== 'each') return 0
  return reply.replies.reduce((sum, one) => sum + replyBytes(one), 0)
}
