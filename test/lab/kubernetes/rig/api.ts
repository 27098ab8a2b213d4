// The address of the sandbox's Kubernetes, and calls of its API.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { get } from 'node:https'
import { json } from 'node:stream/consumers'
import { run } from './programs.ts'

export const NODE_IP = '10.88.0.1'
export const API_URL = `https://${NODE_IP}:6443`
export const API_TOKEN = randomUUID()

/** The objects at a path such as /api/v1/pods. Cheaper than kubectl, for polling. */
export async function list(path: string) {
  const options = { ca: readFileSync('api.crt'), headers: { authorization: `Bearer ${API_TOKEN}` } }
  const [response] = await once(get(API_URL + path, options), 'response')
  const body = await json(response)
  if (response.statusCode !== 200) throw new Error(`${path}: ${body.message}`)
  return body.items
}

/** Creates or updates an object of the core API. */
export async function apply(kind: string, name: string, fields: object): Promise<void> {
  await run(
    'kubectl apply -f -',
    JSON.stringify({ apiVersion: 'v1', kind, metadata: { name }, ...fields }),
  )
}
