// `GET /v1/kv/KEY?wait=`: a conditional read that stays open until the key has another version.
// The feed only says when to read. Every response, also a 304, is that of a linearizable read.

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { ByteString } from '../../base/bytes.ts'
import { type KeyReply, singleReply } from '../../shardkv/wire/reply.ts'
import type { HttpResponse } from '../exchange.ts'
import { tagsHeader } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { Body, CHUNK_BYTES, type SharedPiece } from '../responses/body.ts'
import { withinBudget } from '../responses/reservation.ts'
import { feedProblem, waitMsOf } from '../watch/wait.ts'
import type { KeyCall } from './key-routes.ts'
import { countRun, kvResponse } from './kv-replies.ts'
import type { Watches } from './kv-watch.ts'

type Result = HttpResponse | Problem

const TAGS = /^(?:\*|(?:W\/)?"(?:0|[1-9]\d*)"(?:\s*,\s*(?:W\/)?"(?:0|[1-9]\d*)")*)?$/
const ABSENT_TAG = '"0"'

export class WaitingReads {
  private readonly watches: Watches
  /** Reads that have not been sent yet. All requests that one change wakes share one. */
  private readonly unsent = new Map<string, Promise<KeyReply | null>>()
  /** The large values of those reads, so that the budget counts each once. */
  private readonly pieces = new WeakMap<Uint8Array, SharedPiece>()

  constructor(watches: Watches) {
    this.watches = watches
  }

  handle(read: KeyCall): Problem | Promise<Result> {
    const { exchange, key } = read
    const { shard, group: gid } = read.options.describe(key)
    exchange.op = 'wait'
    exchange.subject = { key, shard, gid }
    const waitMs = waitMsOf(exchange)
    if (typeof waitMs !== 'number') return waitMs
    if ((exchange.query.get('consistency') ?? 'linearizable') !== 'linearizable') {
      return problem('bad-request', 'a read with wait is linearizable: leave out consistency')
    }
    const known = tagsHeader(exchange, 'if-none-match') ?? ''
    // A malformed tag never matches, so the client's loop would spin.
    if (!TAGS.test(known)) {
      const detail = 'If-None-Match must be a version in quotes, such as "7", or "0" for absent'
      return problem('bad-request', detail)
    }
    if (waitMs === 0 || known === '') return this.respond(read)
    return (
      feedProblem(read.options, exchange) ??
      exchange.wait(signal => this.wait(read, waitMs, signal))
    )
  }

  private async wait(read: KeyCall, waitMs: number, signal: AbortSignal): Promise<Result> {
    const listener = this.watches.listen(read.options, read.key, signal)
    let isOver = false
    const timer = setTimeout(() => {
      isOver = true
      listener.interrupt()
    }, waitMs)
    try {
      for (;;) {
        const result = await this.respond(read)
        if (isOver || isProblem(result) || result.status !== 304) return result
        await listener.next()
        if (signal.aborted) return result
      }
    } finally {
      clearTimeout(timer)
      listener.close()
    }
  }

  /** Like an ordinary read, except that an absent key has a tag too. */
  private async respond(read: KeyCall): Promise<Result> {
    const { exchange, key, routing } = read
    const reply = await this.get(read)
    const location = read.options.describe(key)
    const context = { request: getOf(key), isRead: true, location, trace: [], ...routing }
    const result = kvResponse(exchange, reply, true, context)
    if (reply?.type !== 'noSuchKey') return this.withSharedBody(result)
    const etag = ['ETag', ABSENT_TAG]
    if (tagsHeader(exchange, 'if-none-match')?.includes(ABSENT_TAG) === true) {
      return { status: 304, common: location.withoutValue, headers: etag, body: null }
    }
    return { ...result, headers: [...result.headers, ...etag] }
  }

  private withSharedBody(result: Result): Result {
    const text = isProblem(result) ? null : result.body
    if (!(text instanceof Uint8Array) || text.length <= CHUNK_BYTES) return result
    const piece = this.pieces.getOrInsertComputed(text, () => ({
      text,
      size: text.length,
      holders: 0,
    }))
    return { ...result, body: new Body([piece]) }
  }

  private get({
    options,
    key,
    routing: { callers: _, ...routing },
  }: KeyCall): Promise<KeyReply | null> {
    const { traffic, describe } = options
    const id = JSON.stringify(routing) + key
    const send = async (): Promise<KeyReply | null> => {
      // A request that joined a read in flight could get a state from before its own start.
      this.unsent.delete(id)
      const outcome = await withinBudget(options, ({ gateway }) =>
        gateway.call(getOf(key), routing),
      )
      const reply = singleReply(outcome.reply)
      countRun(traffic, true, reply, describe(key).shard)
      return reply
    }
    return this.unsent.getOrInsertComputed(id, () => nextTurn().then(send))
  }
}

function getOf(key: ByteString) {
  return { type: 'get', key, consistency: 'linearizable' } as const
}
