// The address of the sandbox's Kubernetes, and calls of its API.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'
import { run } from './programs.ts'

export const NODE_IP = '10.88.0.1'
export const API_URL = `https://${NODE_IP}:6443`
export const API_TOKEN = randomUUID()

/** The objects at a path such as /api/v1/pods. Cheaper than kubectl, for polling. */
export async function list(path: string) {
  return (await call('GET', path)).items
}

/** Rejects unless the status is a success. */
export async function call(method: string, path: string, object?: object) {
  const headers = { authorization: `Bearer ${API_TOKEN}`, 'content-type': 'application/json' }
  const sent = request(API_URL + path, { method, headers, ca: readFileSync('api.crt') })
  const [response] = await once(sent.end(object && JSON.stringify(object)), 'response')
  const body = await json(response)
  if (response.statusCode >= 300) throw new Error(`${path}: ${body.message}`)
  return body
}

/** Creates or updates an object of the core API. */
export async function apply(kind: string, name: string, fields: object): Promise<void> {
  await run(
    'kubectl apply -f -',
    JSON.stringify({ apiVersion: 'v1', kind, metadata: { name }, ...fields }),
  )
}
