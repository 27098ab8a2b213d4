// `GET /v1/top`: the hottest and the most contended keys that this node has served. A token sees
// only the names of keys that it may read.

import { type ByteString, textOf } from '../../base/bytes.ts'
import { isRow } from '../../base/keyspace-rows.ts'
import type { Exchange, HttpResponse } from '../../http/exchange.ts'
import { type Problem, problem } from '../../http/gate/problem.ts'
import { jsonBody, jsonResponse, type OperationDoc, type Route } from '../../http/route.ts'
import type { KeyQuery } from './key-activity.ts'
import {
  FIGURES,
  KEY_WINDOW_SECONDS,
  type KeyReport,
  type KeyStats,
  keyReport,
  type Stats,
  TOP_LIMIT,
  TOP_LIMIT_MAX,
} from './key-report.ts'
import { keyText } from './key-text.ts'

export type TopOptions = {
  readonly report: (query: KeyQuery) => KeyReport
  /** Returns the number of shards, or 0 before the first configuration. */
  readonly shardCount: () => number
}

const TOP_DOC: OperationDoc = {
  operationId: 'top',
  summary: `The busiest shards and keys of this node in the last ${KEY_WINDOW_SECONDS} seconds`,
  description:
    'A leader reports the operations of its group, a follower only its stale reads. ' +
    'A token with a prefix gets its own keys, and no shards. Only an admin gets keys of keyspaces.',
  parameters: [
    {
      name: 'shard',
      in: 'query',
      description: 'only this shard',
      schema: { type: 'integer', minimum: 0 },
    },
    {
      name: 'limit',
      in: 'query',
      description: 'rows in each list',
      schema: { type: 'integer', minimum: 1, maximum: TOP_LIMIT_MAX, default: TOP_LIMIT },
    },
  ],
  responses: {
    200: { description: 'three lists, each in descending order', ...jsonBody(keyReport.json) },
  },
}

export function topRoute(): Route<{ readonly top: TopOptions }> {
  return {
    method: 'GET',
    path: '/v1/top',
    role: 'reader',
    scope: 'key',
    query: ['shard', 'limit'],
    doc: TOP_DOC,
    handle: (exchange, { top }) => handleTop(top, exchange),
  }
}

function handleTop(
  { report, shardCount }: TopOptions,
  { query, grant }: Exchange,
): HttpResponse | Problem {
  const [limit = TOP_LIMIT, shard] = ['limit', 'shard'].map(name => wholeOf(query.get(name)))
  if (limit < 1 || limit > TOP_LIMIT_MAX) {
    return problem('bad-request', `limit must be 1 to ${TOP_LIMIT_MAX}`)
  }
  if (shard === -1) return problem('bad-request', 'shard must be a shard number')
  const count = shardCount()
  if (shard !== undefined && count > 0 && shard >= count) {
    return problem('bad-request', `shard must be 0 to ${count - 1}`)
  }
  const isNative = grant?.role !== 'admin'
  const found = report({ limit, shard, rights: grant?.rights ?? null, isNative })
  const named = (row: KeyStats): KeyStats => ({ ...rounded(row), ...nameOf(row.key) })
  return jsonResponse({
    seconds: found.seconds,
    shards: found.shards.slice(0, limit).map(rounded),
    hottest: found.hottest.map(named),
    contended: found.contended.map(named),
  })
}

function nameOf(stored: ByteString): Pick<KeyStats, 'key' | 'keyspace'> {
  if (!isRow(stored)) return { key: textOf(stored) }
  const bytes = stored.slice(1)
  return { key: keyText(bytes), keyspace: bytes.slice(0, bytes.indexOf(':')) }
}

/** Parses a query parameter. Returns −1 if it is not a whole number. */
function wholeOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  return /^\d{1,9}$/.test(text) ? Number(text) : -1
}

function rounded<Row extends Readonly<Stats>>(row: Row): Row {
  const stats = FIGURES.map(name => [name, Number(row[name].toPrecision(3))])
  return { ...row, ...Object.fromEntries(stats) }
}
