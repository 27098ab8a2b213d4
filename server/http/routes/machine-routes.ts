// The routes of the fleet (shardmaster/fleet/): its view and actions for operators, and the report
// of an agent. A shardmaster that receives a report also verifies the agent, when the leader asks.

import * as z from 'zod'
import { DecodeError } from '../../base/bytes.ts'
import { GID_MAX } from '../../base/limits.ts'
import { fromJson } from '../../shardmaster/config/schema.ts'
import {
  BUCKET_URL,
  BUCKET_URL_CHARS_MAX,
  INTERVAL_MS_MIN,
  KEYS_CHARS_MAX,
  PUBLIC_KEY,
} from '../../shardmaster/fleet/backup-schedule.ts'
import {
  FLEET_HISTORY_DEFAULT,
  FLEET_HISTORY_MAX,
  MACHINE_NAME_CHARS_MAX,
} from '../../shardmaster/fleet/limits.ts'
import { urlAt } from '../../shardmaster/fleet/ports.ts'
import {
  type MachineReport,
  machineReport,
  type Verification,
} from '../../shardmaster/fleet/report.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { CHANGE_BYTES_MAX, MACHINE_REPORT_BYTES_MAX } from '../gate/bounds.ts'
import { routingOf } from '../gate/headers.ts'
import { jsonSchemaOf, readJson } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import type { Gateway, Outcome } from '../gateway/gateway.ts'
import type { Route } from '../route.ts'
import { actionDoc, MACHINES_DOC, REPORT_DOC } from './machine-docs.ts'

type Result = HttpResponse | Problem

/** Runs a request at the leader, with a trace. */
export type Execute<Served> = (
  entry: Served,
  exchange: Exchange,
  request: ShardmasterRequest,
) => Promise<Result>

export type MachineRoutesOptions = {
  readonly gateway: Gateway<ShardmasterRequest, ShardmasterReply>
  /** Runs a request at the leader, with a trace. */
  readonly execute: (exchange: Exchange, request: ShardmasterRequest) => Promise<Result>
  readonly respond: (exchange: Exchange, outcome: Outcome<ShardmasterReply>) => Result
  /** Asks the agent at a base URL who it is. */
  readonly probeAgent: (url: string) => Promise<Verification>
  /** Whether this caller may have the peer token sent to the base URL. */
  readonly mayProbe: (exchange: Exchange, url: string) => boolean
}

const name = z.string().min(1).max(MACHINE_NAME_CHARS_MAX)
const count = z.int().min(0)
const chosen = count.nullable().default(null)

/** No rejection quotes a value, which may be a secret in the wrong place. */
const SCHEDULE = z.strictObject({
  url: z.string().max(BUCKET_URL_CHARS_MAX).regex(BUCKET_URL),
  cutEveryMs: z.int().min(INTERVAL_MS_MIN),
  fullEveryMs: z.int().min(INTERVAL_MS_MIN),
  alertAfterMs: count,
  keepMs: count.exactOptional(),
  recipients: z
    .array(z.string().max(KEYS_CHARS_MAX).regex(PUBLIC_KEY))
    .max(KEYS_CHARS_MAX)
    .exactOptional(),
  bytesPerSecond: z.int().min(1).exactOptional(),
})

/** The state machine checks the ranges, and names them in its rejections. */
const ACTION = z.discriminatedUnion('op', [
  z.strictObject({ op: z.enum(['pause', 'resume']) }),
  z.strictObject({ op: z.literal('repairAfter'), ms: count }),
  z.strictObject({ op: z.literal('balancer'), isOn: z.boolean(), holdMs: chosen }),
  z.strictObject({ op: z.literal('drain'), name, forMs: count }),
  z.strictObject({ op: z.enum(['decommission', 'recommission', 'readmit', 'admit']), name }),
  z.strictObject({ op: z.literal('addGroup'), gid: chosen, size: chosen }),
  z.strictObject({
    op: z.literal('grow'),
    gids: z.array(count.max(GID_MAX)).default([]),
    isOn: z.boolean(),
  }),
  z.strictObject({ op: z.literal('refoundGroup'), gid: z.int().min(1) }),
  z.strictObject({
    op: z.literal('scheduleBackups'),
    schedule: SCHEDULE.nullable(),
    isRestored: z.boolean().default(false),
  }),
  z.strictObject({ op: z.literal('pauseBackups'), isPaused: z.boolean() }),
])

/** Wrapped, so that a body cannot pass for a problem. */
const ANY_OBJECT = z.looseObject({}).transform(json => ({ json }))

export function machineRoutes<Served>(
  optionsOf: (entry: Served) => MachineRoutesOptions,
): readonly Route<Served>[] {
  return [
    {
      method: 'GET',
      path: '/v1/machines',
      role: 'monitor',
      query: ['history', 'stale'],
      doc: MACHINES_DOC,
      handle: (exchange, entry) => view(optionsOf(entry), exchange),
    },
    {
      method: 'POST',
      path: '/v1/machines',
      role: 'admin',
      query: ['preview'],
      doc: actionDoc(jsonSchemaOf(ACTION)),
      handle: (exchange, entry) => act(optionsOf(entry), exchange),
    },
    {
      method: 'POST',
      path: '/v1/machines/report',
      role: 'admin',
      isForPeers: true,
      isHot: true,
      doc: REPORT_DOC,
      handle: (exchange, entry) => report(optionsOf(entry), exchange),
    },
  ]
}

function view({ execute }: MachineRoutesOptions, exchange: Exchange) {
  const text = exchange.query.get('history') ?? String(FLEET_HISTORY_DEFAULT)
  if (!/^\d{1,6}$/.test(text) || Number(text) > FLEET_HISTORY_MAX) {
    return problem('bad-request', `history must be 0 to ${FLEET_HISTORY_MAX}`)
  }
  const stale = exchange.query.get('stale') ?? 'false'
  if (stale !== 'true' && stale !== 'false') {
    return problem('bad-request', 'stale must be true or false')
  }
  return execute(exchange, { type: 'fleet', historyLimit: Number(text), isStale: stale === 'true' })
}

async function act({ execute }: MachineRoutesOptions, exchange: Exchange): Promise<Result> {
  const action = await readJson(exchange, ACTION, CHANGE_BYTES_MAX)
  if (isProblem(action)) return action
  const preview = exchange.query.get('preview') ?? 'false'
  if (preview !== 'true' && preview !== 'false') {
    return problem('bad-request', 'preview must be true or false')
  }
  const actor = exchange.grant?.name ?? ''
  return execute(exchange, { type: 'fleetAction', action, actor, isPreview: preview === 'true' })
}

/** Reports get no trace: every machine sends one each second. */
async function report(options: MachineRoutesOptions, exchange: Exchange): Promise<Result> {
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  const sent = await readReport(exchange)
  if (isProblem(sent)) return sent
  const send = (verification: Verification | null) =>
    options.gateway.call({ type: 'machineReport', report: sent, verification }, routing)
  const first = await send(null)
  const isUnverified = first.reply?.type === 'orders' && first.reply.orders.type === 'unverified'
  if (!isUnverified) return options.respond(exchange, first)
  const url = urlAt(sent, 'agent')
  if (!options.mayProbe(exchange, url)) {
    return problem('bad-request', 'the machine is on a host that is not allowed here')
  }
  return options.respond(exchange, await send(await options.probeAgent(url)))
}

/** Skips unknown fields, which an agent of a later release may send. */
async function readReport(exchange: Exchange): Promise<MachineReport | Problem> {
  const body = await readJson(exchange, ANY_OBJECT, MACHINE_REPORT_BYTES_MAX)
  if (isProblem(body)) return body
  try {
    return fromJson(machineReport, body.json)
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error
    return problem('bad-request', `the report is not valid: ${error.message}`)
  }
}
