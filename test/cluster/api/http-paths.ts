// The paths over plain HTTP, whose responses must also match openapi.json, and the dashboard's
// form.

import { runKeyOperation } from '../../../dashboard/model/key-client.ts'
import { operationOf } from '../../../dashboard/model/key-form.ts'
import type { Connections } from '../../../server/client/connection/connections.ts'
import { TOKEN } from '../../support/cluster/cluster.ts'
import { ApiContract } from '../../support/http/api-contract.ts'
import {
  bytesOf,
  type Call,
  defined,
  failure,
  isAtomic,
  jsonOf,
  lastResult,
  msOf,
  type Path,
  type Seen,
} from './path.ts'

const METHODS = { get: 'GET', put: 'PUT', delete: 'DELETE' }
const refusal = problem =>
  failure({ ...problem, code: problem.type.replace('urn:shardglass:', '') })

export async function httpPaths(url: string): Promise<Record<string, Path>> {
  const contract = new ApiContract(await (await fetch(`${url}/openapi.json`)).json())
  const send = async (method: string, route: string, query: object, headers: object, body) => {
    const search = String(new URLSearchParams(defined(query)))
    const all = defined({ authorization: `Bearer ${TOKEN}`, ...headers })
    const response = await fetch(`${url}${route}?${search}`, { method, headers: all, body })
    await contract.check(method, route, response)
    return response
  }
  const post = async (route: string, body: object) =>
    (
      await send('POST', route, {}, { 'content-type': 'application/json' }, JSON.stringify(body))
    ).json()
  return {
    HTTP: { run: call => single(send, call, false) },
    'HTTP with Shardglass-TTL': {
      can: ({ op, ttlMs }) => op !== 'get' && ttlMs !== undefined,
      run: call => single(send, call, true),
    },
    'HTTP batch': {
      async run(call) {
        const body = await post('/v1/batch', { ops: [jsonOf(call)] })
        const [result] = body.results ?? [body]
        if (result.status >= 400) return refusal(result)
        const { version, value, ttl } = result
        return { outcome: 'done', version, returned: bytesOf(value), ttlMs: msOf(ttl) }
      },
    },
    'HTTP atomic': {
      can: isAtomic,
      async run(call) {
        const body = await post('/v1/atomic', { ops: [jsonOf(call)], results: true })
        return body.status >= 400 ? refusal(body) : lastResult(body)
      },
    },
  }
}

async function single(send, call: Call, isTtlInHeader: boolean): Promise<Seen> {
  const { op, value, amount, condition = {}, ttlMs, ...query } = call
  const tag = 'ifVersion' in condition ? `"${condition.ifVersion}"` : undefined
  const headers = {
    'if-match': condition.ifPresent ? '*' : tag,
    'if-none-match': condition.ifAbsent && '*',
  }
  if (isTtlInHeader) headers['shardglass-ttl'] = ttlMs / 1000
  else if (ttlMs !== undefined) query.ttl = `${ttlMs}ms`
  const route = op in METHODS ? '/v1/kv' : `/v1/${op}`
  const response = await send(
    METHODS[op] ?? 'POST',
    route,
    query,
    headers,
    value ?? bytesOf(amount),
  )
  if (!response.ok) return refusal(await response.json())
  return {
    outcome: 'done',
    version: Number(response.headers.get('etag')?.slice(1, -1) ?? 0),
    returned: response.status === 200 ? Buffer.from(await response.arrayBuffer()) : undefined,
    ttlMs: msOf(response.headers.get('shardglass-ttl')),
  }
}

/** From the fields of the key page's form to the node. */
export function dashboardPath(url: string, connections: Connections): Path {
  return {
    can({ op, condition, typo, ttlMs, keepTtl }) {
      if (op === 'touch' || typo || condition?.ifPresent) return false
      return op === 'get' ? !ttlMs && !keepTtl : !(op === 'delete' && condition?.ifAbsent)
    },
    async run(call) {
      const { op, key } = call
      const operation = op === 'get' ? { op, key } : operationOf(key, formOf(call))
      if ('problem' in operation) return { outcome: 'refused' }
      // The page shows a sentence; the error code is taken from the response.
      let last = null
      const exchange = async (base, request) => {
        last = await connections.exchange(base, request, { timeoutMs: 60_000 })
        return last
      }
      const view = { config: null, nodes: [] }
      const shown = await runKeyOperation(operation, {
        connections: { exchange },
        view,
        keyNodes: [url],
        token: TOKEN,
      })
      if (shown.problem !== null) return refusal(JSON.parse(last.body))
      const returned = shown.value === null ? {} : { returned: shown.value }
      return {
        outcome: 'done',
        version: Number(shown.version),
        ttlMs: msOf(shown.ttl),
        ...returned,
      }
    },
  }
}

function formOf({ op, value, amount, condition, ttlMs, keepTtl }: Call): URLSearchParams {
  return new URLSearchParams(
    defined({
      op,
      amount,
      as: 'hex',
      value: value?.toString('hex'),
      condition: condition?.ifAbsent ? '*' : (condition?.ifVersion ?? 'any'),
      ttl: ttlMs && `${ttlMs / 1000} s`,
      keepTtl: keepTtl || undefined,
    }),
  )
}
