// A node's own trace routes, which work without an archive. They show the last Paxos instances that
// the node led, hash a key, turn on deep tracing (a span for every accept), and pause tracing.

import { anyInteger, anyList, anyText } from '../../base/lenient-schema.ts'
import { anyObject, described, flag, nullable, object } from '../../base/schema.ts'
import type { Exchange } from '../../http/exchange.ts'
import { problem } from '../../http/gate/problem.ts'
import { checkedKey } from '../../http/gate/target.ts'
import { jsonBody, jsonResponse, jsonWith, type Route } from '../../http/route.ts'
import { archivedForm, lineOf } from './archived-form.ts'
import type { EventSpans } from './event-spans.ts'
import type { Resource } from './resource.ts'

const LIMIT_MAX = 1_000
const SECONDS_MAX = 3_600

export const keyHash = object({ hash: anyText })

const OBJECTS = anyList(anyObject)
const INSTANCES = {
  description: 'newest first, in the format of the trace archive',
  ...jsonWith({
    instances: OBJECTS,
    next: described(nullable(anyText), { type: 'null' }),
    isPartial: flag,
  }),
}
const INSTANCE = {
  description: 'the span, in the format of the trace archive',
  ...jsonWith({ gid: anyInteger, slot: anyInteger, spans: OBJECTS }),
}
const KEY_HASH = {
  description: 'the same on all nodes, until the peer token changes',
  ...jsonBody(keyHash.json),
}
const UNTIL = {
  description: 'when it ends',
  ...jsonWith({ until: described(anyText, { format: 'date-time' }) }),
}

export type TraceRoutesOptions = {
  readonly events: EventSpans
  readonly resource: Resource
  readonly hashKey: (key: string) => string
  /** Traces every response of this acceptor for that time. */
  readonly startDeepTrace: (seconds: number) => void
  /** Stops tracing instances and requests for that time; 0 resumes. */
  readonly pause: (seconds: number) => void
}

type Traced = { readonly traces: TraceRoutesOptions | null }

const UNTRACED = problem('not-found', 'this node has no traces: it runs with --traces off')

export function traceRoutes(): readonly Route<Traced>[] {
  return routesOfTraces().map(route => ({
    ...route,
    handle: (exchange, { traces }) => (traces === null ? UNTRACED : route.handle(exchange, traces)),
  }))
}

function routesOfTraces(): readonly Route<TraceRoutesOptions>[] {
  const reader = { method: 'GET', role: 'reader' } as const
  const switched = {
    ...({ method: 'POST', role: 'admin' } as const),
    query: ['seconds'],
    unreadBody: ['seconds'],
  }
  return [
    {
      ...reader,
      path: '/v1/instances',
      query: ['limit'],
      doc: docOf('instances', 'The last Paxos instances that this node led', INSTANCES),
      handle: (exchange, options) => instances(options, exchange),
    },
    {
      ...reader,
      path: '/v1/instances/{slot}',
      doc: docOf('instance', 'The span of a recent instance', INSTANCE),
      handle: (exchange, options) => instance(options, exchange),
    },
    {
      ...reader,
      path: '/v1/key-hash',
      query: ['key'],
      doc: {
        ...docOf('keyHash', 'The hash under which a key appears in traces', KEY_HASH),
        parameters: [
          {
            name: 'key',
            in: 'query',
            required: true,
            schema: { type: 'string' },
            example: 'greeting',
          },
        ],
      },
      handle: ({ query }, options) => {
        const key = checkedKey(query.get('key') ?? '')
        return typeof key === 'string' ? jsonResponse({ hash: options.hashKey(key) }) : key
      },
    },
    {
      ...switched,
      path: '/v1/deep-trace',
      doc: docOf(
        'deepTrace',
        'Temporarily record a span for every response of this acceptor',
        UNTIL,
      ),
      handle: (exchange, options) => forSeconds(exchange, 1, options.startDeepTrace),
    },
    {
      ...switched,
      path: '/v1/trace-pause',
      doc: docOf(
        'pauseTraces',
        'Pause tracing of instances and requests; 0 seconds resumes it',
        UNTIL,
      ),
      handle: (exchange, options) => forSeconds(exchange, 0, options.pause),
    },
  ]
}

function instances({ events, resource }: TraceRoutesOptions, exchange: Exchange) {
  const limit = wholeNumber(exchange.query.get('limit') ?? '50', LIMIT_MAX)
  if (limit === null) return problem('bad-request', `limit must be 1 to ${LIMIT_MAX}`)
  const found = events.instances.newestFirst(limit)
  return jsonResponse({
    instances: found.map(record => lineOf(record, resource)),
    next: null,
    isPartial: false,
  })
}

function instance({ events, resource }: TraceRoutesOptions, exchange: Exchange) {
  const slot = wholeNumber(exchange.path.slice('/v1/instances/'.length), Number.MAX_SAFE_INTEGER)
  if (slot === null) return problem('bad-request', 'the slot must be a number of at least 1')
  const record = events.instances.of(slot)
  if (record === null) {
    return problem('not-found', 'this node did not lead that instance recently: query the archive')
  }
  const span = archivedForm(record.span(false), resource)
  return jsonResponse({ gid: resource.gid, slot, spans: [span] })
}

function forSeconds(exchange: Exchange, least: 0 | 1, begin: (seconds: number) => void) {
  const text = exchange.query.get('seconds') ?? '60'
  const seconds = text === '0' ? 0 : wholeNumber(text, SECONDS_MAX)
  if (seconds === null || seconds < least) {
    return problem('bad-request', `seconds must be ${least} to ${SECONDS_MAX}`)
  }
  begin(seconds)
  return jsonResponse({ until: new Date(Date.now() + seconds * 1000).toISOString() })
}

function wholeNumber(text: string, max: number): number | null {
  const number = /^[1-9]\d{0,15}$/.test(text) ? Number(text) : 0
  return number >= 1 && number <= max ? number : null
}

function docOf(operationId: string, summary: string, response: typeof UNTIL) {
  return { operationId, summary, responses: { 200: response } }
}
