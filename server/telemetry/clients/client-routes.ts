// The routes below `/v1/clients`: this node's clients, and the locks that it knows as a leader. The
// names of tokens are open to whoever may read metrics. The names of locks are keys, and need a
// token that may read those keys.

import { textOf } from '../../base/bytes.ts'
import type { Schema } from '../../base/schema.ts'
import { ClientCounters } from '../../http/clients/client-counters.ts'
import {
  bytesOf,
  CLIENT_LIMIT,
  CLIENT_LIMIT_MAX,
  CLIENT_ORDERS,
  CLIENT_WINDOW_SECONDS,
  type ClientRow,
  clientsReport,
  REPORT_SUBJECTS,
  sortClients,
  usageReport,
} from '../../http/clients/client-report.ts'
import { failedHandshakes } from '../../http/clients/failed-handshakes.ts'
import type { Exchange, HttpResponse } from '../../http/exchange.ts'
import { type Problem, problem } from '../../http/gate/problem.ts'
import { jsonBody, jsonResponse, type OperationDoc, type Route } from '../../http/route.ts'
import type { Traffic } from '../../http/traffic.ts'
import type { KeyspaceFigures } from '../../shardkv/keyspaces/upkeep.ts'
import { LEASES_MAX, type LockActivity } from './lock-activity.ts'
import { LOCKS_LISTED_MAX, locksReport } from './lock-report.ts'

type Reporting = {
  readonly traffic: Pick<Traffic, 'clients' | 'fronts'>
  /** The keyspaces that this replica serves as the leader. */
  readonly servedKeyspaces?: () => readonly KeyspaceFigures[]
}

export function clientRoutes(): readonly Route<Reporting>[] {
  const limit = { type: 'integer', minimum: 1, maximum: CLIENT_LIMIT_MAX, default: CLIENT_LIMIT }
  return [
    {
      method: 'GET',
      path: '/v1/clients',
      role: 'monitor',
      query: ['of', 'name', 'search', 'sort', 'limit'],
      doc: {
        operationId: 'clients',
        summary: `This node's requests in the last ${CLIENT_WINDOW_SECONDS} seconds, by the name of their token`,
        parameters: [
          parameter('of', 'the calls of etcd clients can also be listed by keyspace and method', {
            type: 'string',
            enum: REPORT_SUBJECTS,
            default: 'tokens',
          }),
          parameter('name', 'only the token with this name'),
          parameter('search', 'only names that contain this text, in any case'),
          parameter('sort', 'highest first', {
            type: 'string',
            enum: CLIENT_ORDERS,
            default: 'requests',
          }),
          parameter('limit', 'the most rows', limit),
        ],
        responses: responsesOf(clientsReport),
      },
      handle: (exchange, entry) => listClients(entry, exchange),
    },
    {
      method: 'GET',
      path: '/v1/clients/usage',
      role: 'monitor',
      doc: {
        operationId: 'clientUsage',
        summary: 'When this node last accepted each token',
        responses: responsesOf(usageReport),
      },
      handle: (_, { traffic: { clients: table } }) => {
        const clients = table
          .rows()
          .flatMap(({ name, lastUsedAt }) => (lastUsedAt === null ? [] : { name, lastUsedAt }))
        return jsonResponse({ since: table.since, clients })
      },
    },
  ]
}

export function clientLocksRoute(): Route<{ readonly locks: LockActivity }> {
  const limit = { type: 'integer', minimum: 1, maximum: LEASES_MAX, default: LOCKS_LISTED_MAX }
  return {
    method: 'GET',
    path: '/v1/clients/locks',
    role: 'reader',
    scope: 'key',
    query: ['name', 'key', 'limit'],
    doc: {
      operationId: 'clientLocks',
      summary: 'The locks of the group that this node leads, the longest queue first',
      description:
        'A follower lists none. A token with a prefix gets only the locks with that prefix.',
      parameters: [
        parameter('name', 'only locks that the token with this name holds or waits for'),
        parameter('key', 'only this lock'),
        parameter('limit', 'the most rows', limit),
      ],
      responses: responsesOf(locksReport),
    },
    handle: ({ query, grant }, { locks: activity }) => {
      const name = query.get('name')
      const rowsMax = Number(query.get('limit') ?? LOCKS_LISTED_MAX)
      if (!Number.isInteger(rowsMax) || rowsMax < 1 || rowsMax > LEASES_MAX)
        return problem('bad-request', `limit must be 1 to ${LEASES_MAX}`)
      const rows = activity
        .all()
        .filter(({ key }) => key === (query.get('key') ?? key))
        .filter(({ key }) => grant?.rights?.allowsKey('read', key) ?? true)
        .filter(row => name === undefined || row.holder === name || row.waiters.includes(name))
      const locks = rows.slice(0, rowsMax).map(row => ({ ...row, key: textOf(row.key) }))
      return jsonResponse({ count: rows.length, locks })
    },
  }
}

function keyspaceRows({ traffic, servedKeyspaces }: Reporting): readonly ClientRow[] {
  const rows = new Map(traffic.fronts.keyspaces.rows().map(row => [row.name, row]))
  for (const { name, bytes, leases, lapses } of servedKeyspaces?.() ?? []) {
    const row = rows.get(name) ?? new ClientCounters().row(name, performance.now())
    rows.set(name, { ...row, held: { bytes, leases, lapses: Math.round(100 * lapses) / 100 } })
  }
  return [...rows.values()]
}

function listClients(entry: Reporting, { query }: Exchange): HttpResponse | Problem {
  const { clients: table, fronts } = entry.traffic
  const subject = REPORT_SUBJECTS.find(one => one === (query.get('of') ?? 'tokens'))
  if (subject === undefined)
    return problem('bad-request', `of must be one of ${REPORT_SUBJECTS.join(', ')}`)
  const order = CLIENT_ORDERS.find(one => one === (query.get('sort') ?? 'requests'))
  if (order === undefined)
    return problem('bad-request', `sort must be one of ${CLIENT_ORDERS.join(', ')}`)
  const limit = Number(query.get('limit') ?? CLIENT_LIMIT)
  if (!Number.isInteger(limit) || limit < 1 || limit > CLIENT_LIMIT_MAX) {
    return problem('bad-request', `limit must be 1 to ${CLIENT_LIMIT_MAX}`)
  }
  const [only, search] = [query.get('name'), query.get('search')?.toLowerCase() ?? '']
  const all =
    subject === 'keyspaces'
      ? keyspaceRows(entry)
      : (subject === 'tokens' ? table : fronts.methods).rows()
  const hasKeyspaces = fronts.keyspaces.size > 0 || Boolean(entry.servedKeyspaces?.().length)
  const failures = failedHandshakes.rows()
  const rows = all.filter(
    ({ name }) => name === (only ?? name) && name.toLowerCase().includes(search),
  )
  return jsonResponse({
    since: table.since,
    requests: all.reduce((sum, row) => sum + row.requests, 0),
    bytes: bytesOf(all),
    hasMore: rows.length > limit,
    ...(hasKeyspaces && { hasKeyspaces }),
    clients: sortClients(rows, order).slice(0, limit),
    ...(failures.length > 0 && { handshakes: { process: failedHandshakes.id, failures } }),
  })
}

function parameter(
  name: string,
  description: string,
  schema: object = { type: 'string' },
): NonNullable<OperationDoc['parameters']>[number] {
  return { name, in: 'query', description, schema }
}

function responsesOf({ json }: Schema<unknown>): NonNullable<OperationDoc['responses']> {
  return { 200: { description: "this node's report", ...jsonBody(json) } }
}
