// A client for a node's openapi.json, with openapi-fetch. In the folder of `npm start`:
//   node docs/examples/openapi-client.mjs
// In a project of your own, generate the types beside this file:
//   npx openapi-typescript http://127.0.0.1:4211/openapi.json --default-non-nullable=false -o shardglass-api.d.ts

import { readFileSync } from 'node:fs'
import createClient from 'openapi-fetch'

/** @typedef {import('openapi-fetch').Client<import('./shardglass-api.js').paths>} Client */

/** Values are raw bytes. By default openapi-fetch sends JSON, and would store "hello" with its quotes. */
const RAW_BODY = {
  bodySerializer: (/** @type {unknown} */ body) => body,
  headers: { 'Content-Type': 'application/octet-stream' },
}

/** @type {(baseUrl: string, token: string) => Client} */
export const connect = (baseUrl, token) =>
  createClient({ baseUrl, headers: { Authorization: `Bearer ${token}` } })

/** @param {Client} client */
export async function demo(client) {
  const path = { key: 'demo/greeting' }
  const put = await client.PUT('/v1/kv/{key}', {
    params: { path, query: { ttl: '1h' } },
    body: 'hello',
    ...RAW_BODY,
  })
  if (put.error) throw new Error(put.error.detail)

  // A value is not JSON on the way back either: ask for 'text' or 'arrayBuffer'.
  const get = await client.GET('/v1/kv/{key}', { params: { path }, parseAs: 'text' })
  if (get.error) throw new Error(get.error.detail)

  // JSON routes work with the defaults.
  const atomic = await client.POST('/v1/atomic', {
    body: { ops: [{ op: 'add', key: 'demo/visits' }], results: true },
  })
  if (atomic.error) throw new Error(atomic.error.detail)

  const list = await client.GET('/v1/keys', {
    params: { query: { prefix: 'demo/', count: 'true' } },
  })
  if (list.error) throw new Error(list.error.detail)
  const count = typeof list.data === 'object' && 'count' in list.data ? list.data.count : null

  return { greeting: get.data, visits: atomic.data.results?.[0]?.sum, count }
}

if (process.argv[1] === import.meta.filename) {
  const token = readFileSync('data/admin.token', 'utf8').trim()
  console.log(await demo(connect('http://127.0.0.1:4211', token)))
}
