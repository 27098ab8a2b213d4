// A shardmaster's routes for the lines of the audit log: processes add them, the dashboard reads them.

import { anyInteger } from '../../base/lenient-schema.ts'
import { ACTS_PAGE, ACTS_PATH, linesIn } from '../../process/act-line.ts'
import { describe } from '../../process/lifecycle.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { PEER_GRANT } from '../gate/auth.ts'
import { jsonSchemaOf, readBody } from '../gate/json.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { jsonBody, jsonResponse, jsonWith, type Route } from '../route.ts'
import { WRITE_LOG } from './catalog.ts'
import type { ActStore } from './store.ts'

export type WithActStore = { readonly actStore: ActStore }

/** PAGE_LINES_MAX lines of the greatest length. */
const BODY_BYTES_MAX = 8 * 1024 * 1024

export function actRoutes(): readonly Route<WithActStore>[] {
  const common = { path: ACTS_PATH, role: 'admin', isForPeers: true } as const
  return [
    {
      ...common,
      method: 'GET',
      query: ['after'],
      doc: {
        operationId: 'list-acts',
        summary:
          'The newest lines of the audit log that this shardmaster has; used by the dashboard',
        parameters: [{ name: 'after', in: 'query', schema: { type: 'string' } }],
        responses: {
          200: { description: 'the next lines', ...jsonBody(jsonSchemaOf(ACTS_PAGE, 'output')) },
        },
      },
      handle: ({ query }, { actStore }) => jsonResponse(actStore.after(query.get('after') ?? '')),
    },
    {
      ...common,
      method: 'POST',
      doc: {
        operationId: 'store-acts',
        summary: "Add lines to the audit log; only for the cluster's own processes",
        requestBody: {
          required: false,
          content: { 'application/x-ndjson': { schema: { type: 'string' } } },
        },
        responses: {
          200: { description: 'stored; safe to retry', ...jsonWith({ count: anyInteger }) },
        },
      },
      handle: (exchange, { actStore }) => store(actStore, exchange),
    },
  ]
}

async function store(actStore: ActStore, exchange: Exchange): Promise<HttpResponse | Problem> {
  const lines = await readBody(exchange, BODY_BYTES_MAX, body => linesIn(body.toString()))
  if (isProblem(lines)) return lines
  // An admin could otherwise put words into another's mouth.
  if (lines.length > 0 && exchange.grant !== PEER_GRANT) {
    exchange.record(WRITE_LOG)
    return problem('forbidden', "only the cluster's own processes write the audit log")
  }
  return actStore.add(lines).then(
    () => jsonResponse({ count: lines.length }),
    error => problem('not-ready', `cannot write to the data folder: ${describe(error)}`),
  )
}
