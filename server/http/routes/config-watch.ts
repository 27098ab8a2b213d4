// `/v1/config/watch`: every configuration after a given one, in order and without gaps, as
// server-sent events whose ids are the configurations' numbers. A client can resume at any
// shardmaster with Last-Event-ID or ?after=.

import { setTimeout as pause } from 'node:timers/promises'
import type { Backend } from '../../base/backend.ts'
import { HEARTBEAT_MS, REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import type { Config } from '../../shardmaster/config/config.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { HEARTBEAT_COMMENT_MS, STREAMS_MAX } from '../gate/bounds.ts'
import { type Problem, problem } from '../gate/problem.ts'
import { contentHeaders } from '../route.ts'
import { pingFor, TICK_MS, withTicks } from '../watch/ticks.ts'
import type { ShardmasterGateway } from './shardmaster-routes.ts'

export type ConfigWatchOptions = {
  /** The local replica. A decided configuration never changes, so any replica may serve it. */
  readonly backend: Backend<ShardmasterRequest, ShardmasterReply>
  readonly gateway: ShardmasterGateway
  readonly heartbeatMs?: number
  readonly tickMs?: number
}

const STREAM_HEADERS = [...contentHeaders('text/event-stream'), 'X-Accel-Buffering', 'no']
/** A stream with pings ends after this many leaderless ticks, which outlast an election. */
const LEADERLESS_TICKS_MAX = 3

export function configWatch(): (
  exchange: Exchange,
  options: ConfigWatchOptions,
) => HttpResponse | Problem {
  let open = 0
  return (exchange, options) => {
    const given = exchange.header('last-event-id') ?? exchange.query.get('after') ?? null
    if (given !== null && !/^\d{1,15}$/.test(given)) {
      return problem(
        'bad-request',
        'after, or Last-Event-ID, must be the number of a configuration',
      )
    }
    const ping = pingFor(exchange)
    if (typeof ping !== 'string') return ping
    if (open >= STREAMS_MAX) return problem('overloaded', 'too many event streams are open')
    const after = given === null ? null : Number(given)
    const events = async function* (signal: AbortSignal): AsyncGenerator<string> {
      open += 1
      try {
        // Send something at once, so that the client and any proxies see that the stream is open.
        yield `retry: 1000\n: configurations\n\n${ping}`
        const configs = (sourceSignal: AbortSignal) => configEvents(options, after, sourceSignal)
        const { tickMs = TICK_MS } = options
        yield* withTicks({ events: configs, onTick: pingWhileLed(options, ping), tickMs }, signal)
      } finally {
        open -= 1
      }
    }
    return { status: 200, headers: STREAM_HEADERS, body: { events } }
  }
}

/**
 * Returns the callback for each tick, which gives the ping text, or null to end the stream. A
 * shardmaster without a leader may miss configurations, so it ends the streams that requested
 * pings.
 */
function pingWhileLed({ backend }: ConfigWatchOptions, ping: string): () => string | null {
  let leaderless = 0
  return () => {
    leaderless = ping !== '' && backend.status().leader === null ? leaderless + 1 : 0
    return leaderless < LEADERLESS_TICKS_MAX ? ping : null
  }
}

async function* configEvents(
  options: ConfigWatchOptions,
  after: number | null,
  signal: AbortSignal,
): AsyncGenerator<string> {
  let last = after
  let lastSentAt = performance.now()
  while (!signal.aborted) {
    const config = await next(options, last)
    if (signal.aborted) return
    if (config !== null) {
      last = config.num
      lastSentAt = performance.now()
      yield eventOf(config)
    } else if (performance.now() - lastSentAt >= (options.heartbeatMs ?? HEARTBEAT_COMMENT_MS)) {
      lastSentAt = performance.now()
      yield ': heartbeat\n\n'
    }
  }
}

/**
 * Returns the configuration after `last`, or the latest if `last` is null. Returns null if none
 * arrived during one long poll.
 */
async function next(options: ConfigWatchOptions, last: number | null): Promise<Config | null> {
  const sentAt = performance.now()
  const reply = last === null ? await latest(options) : await configAfter(options, last)
  if (reply?.type === 'config' && (last === null || reply.isNew)) {
    return reply.config
  }
  // A rejection returns at once, so pause to avoid a busy loop.
  if (performance.now() - sentAt < HEARTBEAT_MS) await pause(HEARTBEAT_MS)
  return null
}

function configAfter(options: ConfigWatchOptions, last: number): Promise<ShardmasterReply> {
  return new Promise(resolve => options.backend.submit({ type: 'watch', after: last }, resolve))
}

async function latest({ gateway }: ConfigWatchOptions): Promise<ShardmasterReply | null> {
  const routing = { deadlineMs: REQUEST_TIMEOUT_MS, isDirect: false }
  return (await gateway.call({ type: 'query', num: -1 }, routing)).reply
}

function eventOf(config: Config): string {
  return `id: ${config.num}\nevent: config\ndata: ${JSON.stringify(configView(config))}\n\n`
}

/** A configuration as clients see it: without `holders`, which is internal. */
export function configView(config: Config): Readonly<Record<string, unknown>> {
  const { holders: _, ...view } = config
  return view
}
