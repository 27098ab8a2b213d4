// `GET /v1/history`: who wrote a key, and when. The archive knows only hashes, so the node checks
// the token's prefix and hashes the key. It also fetches the shard's current version, against which
// the archive proves that no recent write is missing.

import { type ByteString, textOf } from '../../base/bytes.ts'
import { KEYSPACE_ID_MAX, rowPrefix } from '../../base/keyspace-rows.ts'
import {
  KEY_HISTORY_LIMIT,
  KEY_HISTORY_LIMIT_MAX,
  KEYSPACE_KEY_BYTES_MAX,
} from '../../base/limits.ts'
import type { Exchange, HttpResponse } from '../../http/exchange.ts'
import { keyProblem, roleProblem } from '../../http/gate/auth.ts'
import { jsonSchemaOf } from '../../http/gate/json.ts'
import { isProblem, type Problem, problem } from '../../http/gate/problem.ts'
import { checkedKey } from '../../http/gate/target.ts'
import { jsonBody, jsonResponse, type OperationDoc, type Route } from '../../http/route.ts'
import type { KvRoutesOptions } from '../../http/routes/kv-replies.ts'
import { poll } from '../../process/poll.ts'
import { INDEX } from '../../shardkv/keyspaces/rows.ts'
import type { ArchiveLink } from './archive-link.ts'
import { type HistoryRange, keyHistory } from './history-model.ts'
import { BATCH_MS } from './write-recorder.ts'

export type HistoryRouteOptions = Pick<KvRoutesOptions, 'gateway' | 'describe' | 'cluster'> & {
  /** Null on a node without an archive. */
  readonly archive: Pick<ArchiveLink, 'lookUp'> | null
}

const HEAD_MS = 1_000
/** How long a lookup waits for the shard's latest writes to reach the archive. */
const CATCH_UP_MS = 2 * BATCH_MS
const POLL_MS = 200
const NO_ARCHIVE =
  'key history needs a trace archive: start the nodes with --archive, and with traces on'

const DOC: OperationDoc = {
  operationId: 'history',
  summary: 'The recent writes of a key, also of a deleted one: time, operation, token and slot',
  description:
    'Values are not recorded. Wherever a write may be missing, the list has a gap entry.',
  parameters: [
    { name: 'key', in: 'query', required: true, schema: { type: 'string' }, example: 'greeting' },
    {
      name: 'keyspace',
      in: 'query',
      description: "the id of the key's keyspace; needs the role admin",
      schema: { type: 'integer', minimum: 0 },
    },
    {
      name: 'limit',
      in: 'query',
      description: 'the most writes, not counting touches',
      schema: {
        type: 'integer',
        minimum: 1,
        maximum: KEY_HISTORY_LIMIT_MAX,
        default: KEY_HISTORY_LIMIT,
      },
    },
    {
      name: 'before',
      in: 'query',
      description: 'only versions below this one: `next` of the previous page',
      schema: { type: 'integer', minimum: 1 },
    },
  ],
  get responses() {
    return {
      200: { description: 'writes and gaps', ...jsonBody(jsonSchemaOf(keyHistory, 'output')) },
      409: { description: 'conflict: the node has no trace archive' },
      503: { description: 'not-ready: the trace archive is unavailable' },
    }
  },
}

export function historyRoute(): Route<HistoryRouteOptions> {
  return {
    method: 'GET',
    path: '/v1/history',
    role: 'reader',
    scope: 'key',
    query: ['key', 'keyspace', 'limit', 'before'],
    doc: DOC,
    handle: (exchange, options) => handleHistory(options, exchange),
  }
}

async function handleHistory(
  options: HistoryRouteOptions,
  { query, grant }: Exchange,
): Promise<HttpResponse | Problem> {
  const name = query.get('key') ?? ''
  const id = wholeOf(query.get('keyspace'))
  const key =
    id === null ? checkedKey(name) : ((grant && roleProblem(grant, 'admin')) ?? rowOf(id, name))
  if (typeof key !== 'string') return key
  const page = (grant && keyProblem(grant, key, 'read')) ?? pageOf(query)
  if (isProblem(page)) return page
  const { archive } = options
  if (archive === null) return problem('conflict', NO_ARCHIVE)
  const { shards, epoch = 0, identity } = options.cluster()
  if (shards === 0) return problem('no-group', 'this node has no configuration yet')
  const { shard, group } = options.describe(key)
  const range = { ...page, shard, epoch, head: await versionOf(shard, group, options) }
  const found = await poll(
    () => archive.lookUp(key, identity?.id ?? '', range),
    one =>
      typeof one === 'string' ||
      !one.entries.some(entry => entry.type === 'gap' && entry.reason === 'pending'),
    { intervalMs: POLL_MS, timeoutMs: CATCH_UP_MS },
  )
  if (typeof found === 'string') return problem('not-ready', found)
  return jsonResponse({ key: textOf(name), shard, ...found })
}

/** A keyspace's key has any bytes, and its writes are recorded under its index row. */
function rowOf(id: number, key: ByteString): ByteString | Problem {
  if (id < 0 || id > KEYSPACE_ID_MAX)
    return problem('bad-request', 'keyspace must be an id, as in shardctl keyspace list --json')
  if (key.length > 0 && key.length <= KEYSPACE_KEY_BYTES_MAX) return rowPrefix(id) + INDEX + key
  return problem('bad-request', `the key must have 1 to ${KEYSPACE_KEY_BYTES_MAX} bytes`)
}

export function pageOf(query: Exchange['query']): Pick<HistoryRange, 'limit' | 'before'> | Problem {
  const limit = wholeOf(query.get('limit')) ?? KEY_HISTORY_LIMIT
  if (limit < 1 || limit > KEY_HISTORY_LIMIT_MAX) {
    return problem('bad-request', `limit must be 1 to ${KEY_HISTORY_LIMIT_MAX}`)
  }
  const before = wholeOf(query.get('before'))
  if (before === null || before >= 1) return { limit, before }
  return problem('bad-request', 'before must be a version, such as next of the previous page')
}

/** Parses a query parameter. Returns null if it is absent, and −1 if it is not a whole number. */
export function wholeOf(text: string | undefined): number | null {
  if (text === undefined) return null
  return /^\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : -1
}

/** The shard's version at its owner or, during a move, at its source; null if neither serves it. */
async function versionOf(
  shard: number,
  owner: number,
  { gateway, cluster }: HistoryRouteOptions,
): Promise<number | null> {
  for (const gid of [owner, cluster().sourceOf?.(shard)]) {
    if (!gid) continue
    const request = { type: 'changes', gid, after: [], isPatient: false } as const
    const { reply } = await gateway.call(request, { deadlineMs: HEAD_MS, isDirect: false })
    const served = reply?.type === 'changes' && reply.served.find(one => one.shard === shard)
    if (served) return served.version
  }
  return null
}
