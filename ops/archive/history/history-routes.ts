// The archive's routes for the history of keys. Nodes call them; clients use a node's /v1/history.

import { anyInteger } from '../../../server/base/lenient-schema.ts'
import type { Exchange, HttpResponse } from '../../../server/http/exchange.ts'
import { jsonSchemaOf } from '../../../server/http/gate/json.ts'
import { isProblem, type Problem, problem } from '../../../server/http/gate/problem.ts'
import { jsonBody, jsonResponse, jsonWith, type Route } from '../../../server/http/route.ts'
import { archivedHistory } from '../../../server/telemetry/history/history-model.ts'
import { pageOf, wholeOf } from '../../../server/telemetry/history/history-route.ts'
import {
  WRITES_BODY_BYTES_MAX,
  WRITES_PATH,
} from '../../../server/telemetry/history/write-batch.ts'
import { type ArchiveRoutesOptions, respondTo, storeProblem } from '../archive-routes.ts'
import type { ReaderQuery } from '../thread.ts'

const NUMBERS = ['shard', 'head', 'epoch', 'before', 'limit']
const HASH = /^\d{1,10}-[0-9a-f]{12}$/
const BINARY = { 'application/octet-stream': { schema: { type: 'string', format: 'binary' } } }

export function historyRoutes(options: ArchiveRoutesOptions): readonly Route[] {
  const common = { path: WRITES_PATH, role: 'admin', isForPeers: true } as const
  return [
    {
      ...common,
      method: 'POST',
      isHot: true,
      doc: {
        operationId: 'store-writes',
        summary: 'Record writes for the history of keys; used by the nodes',
        requestBody: { required: true, content: BINARY },
        responses: {
          200: {
            description: 'stored; safe to retry',
            ...jsonWith({ bytes: anyInteger }),
          },
        },
      },
      handle: exchange => store(options, exchange),
    },
    {
      ...common,
      method: 'GET',
      query: ['hashes', ...NUMBERS],
      doc: {
        operationId: 'find-writes',
        summary: "The writes of a hashed key; used by the nodes' /v1/history",
        parameters: [
          {
            name: 'hashes',
            in: 'query',
            required: true,
            schema: { type: 'string' },
            example: '1-0123456789ab',
          },
          ...NUMBERS.map(name => ({ name, in: 'query', schema: { type: 'integer' } })),
        ],
        responses: {
          200: {
            description: 'writes and gaps',
            ...jsonBody(jsonSchemaOf(archivedHistory, 'output')),
          },
        },
      },
      handle: ({ query }) => respondTo(options, queryOf(query)),
    },
  ]
}

async function store(
  { archive }: ArchiveRoutesOptions,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const body = await new Promise<Buffer | Problem>(resolve =>
    exchange.readBody(WRITES_BODY_BYTES_MAX, resolve),
  )
  if (!Buffer.isBuffer(body)) return body
  const result = await archive.store({ encoding: 'writes', isGzip: false, body })
  return result.type === 'stored' ? jsonResponse({ bytes: body.length }) : storeProblem(result)
}

function queryOf(query: Exchange['query']): ReaderQuery | Problem {
  const page = pageOf(query)
  if (isProblem(page)) return page
  const pairs = (query.get('hashes') ?? '').split(',')
  if (!pairs.every(pair => HASH.test(pair))) {
    return problem('bad-request', 'hashes must be a comma-separated list of SECRET-HASH')
  }
  const numberOf = (name: string): number | null => wholeOf(query.get(name))
  const invalid = NUMBERS.find(name => numberOf(name) === -1)
  if (invalid !== undefined) return problem('bad-request', `${invalid} must be a whole number`)
  return {
    type: 'keyHistory',
    ...page,
    hashes: Object.fromEntries(pairs.map(pair => pair.split('-'))),
    shard: numberOf('shard') ?? 0,
    head: numberOf('head'),
    epoch: numberOf('epoch') ?? 0,
  }
}
