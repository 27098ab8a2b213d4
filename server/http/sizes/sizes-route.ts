// `GET /v1/sizes`: the keys and bytes of each folder below a prefix. Every figure comes from keys
// within that prefix, so a token that is limited to it learns nothing about other keys.

import { textOf } from '../../base/bytes.ts'
import { LIST_KEYS_MAX } from '../../base/limits.ts'
import { machineProblem } from '../../base/machine-problem.ts'
import type { Sizes } from '../../client/bulk/sizes.ts'
import type { Exchange, HttpResponse } from '../exchange.ts'
import { routingOf } from '../gate/headers.ts'
import { isProblem, type Problem, problem } from '../gate/problem.ts'
import { header, jsonOf, jsonResponse, type OperationDoc, type Route } from '../route.ts'
import type { KvRoutesOptions } from '../routes/kv-replies.ts'
import { pageRequestOf } from '../routes/list-query.ts'
import { GroupPages } from './group-pages.ts'
import { Survey } from './survey.ts'

/** The surveys that a process runs at once. Each keeps up to about 15 MB of folder names. */
export const SURVEYS_MAX = 8
const DEFAULT_LIMIT = 20
const DEFAULT_DELIMITER = '/'
const TOO_MANY = problem('overloaded', `this node is already measuring ${SURVEYS_MAX} prefixes`)
const TOO_SLOW = problem(
  'timeout',
  'too few keys were read in time for an estimate: use a longer prefix or a longer timeout',
)

const TEXT_PARAMETERS = {
  prefix: "only keys with this prefix; default: the token's",
  delimiter: `the text that ends a folder's name; default ${DEFAULT_DELIMITER}`,
  from: 'lower bound, inclusive',
  to: 'upper bound, exclusive',
}

const DOC: OperationDoc = {
  operationId: 'sizes',
  summary: 'Keys and bytes of the largest folders',
  description:
    'Bytes are the lengths of keys and values, in one copy. A large prefix is estimated from a sample ' +
    'of the shards, as are the shards of a group that does not respond.',
  parameters: [
    ...Object.entries(TEXT_PARAMETERS).map(([name, description]) => {
      return { name, in: 'query', description, schema: { type: 'string' } }
    }),
    {
      name: 'limit',
      in: 'query',
      description: `the number of folders; default ${DEFAULT_LIMIT}`,
      schema: { type: 'integer', minimum: 1, maximum: LIST_KEYS_MAX },
    },
    header('Shardglass-Timeout-Ms', 'a longer time allows a larger sample', { type: 'integer' }),
  ],
  responses: {
    200: { description: 'the folders, largest first, and the total', ...jsonOf('Sizes') },
    409: { description: 'conflict: the cluster version is below 5' },
  },
}

/** The route has no `op`: its seconds are neither a client's latency nor its load. */
export function sizesRoute(): Route<KvRoutesOptions> {
  let running = 0
  return {
    method: 'GET',
    path: '/v1/sizes',
    role: 'reader',
    scope: 'key',
    query: [...Object.keys(TEXT_PARAMETERS), 'limit'],
    doc: DOC,
    handle: (exchange, options) => {
      if (running >= SURVEYS_MAX) return TOO_MANY
      running += 1
      return handleSizes(options, exchange).finally(() => {
        running -= 1
      })
    },
  }
}

async function handleSizes(
  options: KvRoutesOptions,
  exchange: Exchange,
): Promise<HttpResponse | Problem> {
  const request = pageRequestOf(exchange, DEFAULT_LIMIT)
  if (isProblem(request)) return request
  const routing = routingOf(exchange)
  if (isProblem(routing)) return routing
  if (options.cluster().gids.length === 0) {
    return problem('no-group', machineProblem(options.status()) ?? 'no group has joined')
  }
  const { prefix, from, to, limit, folders = { prefix, delimiter: DEFAULT_DELIMITER } } = request
  const pages = new GroupPages(options, routing.deadlineMs)
  const result = await new Survey(pages, { from, to, limit, folders }).run()
  if (pages.refusal !== null) return pages.refusal
  if (result === null) return [...pages.unavailable.values()][0] ?? TOO_SLOW
  return jsonResponse({
    prefix: textOf(prefix),
    delimiter: textOf(folders.delimiter),
    ...result,
    unavailableGroups: [...pages.unavailable.keys()].sort((one, other) => one - other),
    lostShards: [...pages.lost].sort((one, other) => one - other),
  } satisfies Sizes)
}
