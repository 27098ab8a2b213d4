// Calls the agents of a deployment's machines, and checks which certificate their processes serve.

import { once } from 'node:events'
import { connect } from 'node:tls'
import type * as z from 'zod'
import { isRecord } from '../../server/base/json.ts'
import { jsonOf } from '../../server/client/call-node.ts'
import { Connections } from '../../server/client/connections.ts'
import { type Listener, portOf, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import type { Machine } from './plan.ts'

/** An admin token, and the trusted CAs in PEM format. */
export type Access = { readonly token: string; readonly ca: string }

type Place = Pick<Machine, 'host' | 'basePort'>

const TIMEOUT_MS = 10_000

/** A GET, or with `body` a PUT. Rejects with the cause. */
export async function callAgent<T>(
  machine: Place,
  { token, ca }: Access,
  { path, body, schema }: { path: string; body?: object; schema: z.ZodType<T> },
): Promise<T> {
  const connections = new Connections({ perNode: 1, tls: { ca } })
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const request =
    body === undefined
      ? ({ method: 'GET', path, headers } as const)
      : ({ method: 'PUT', path, headers, body: JSON.stringify(body) } as const)
  const url = urlAt(machine, 'agent')
  const answer = await connections.exchange(url, request, { timeoutMs: TIMEOUT_MS })
  await connections.close()
  if (answer.type === 'failed') throw new Error(answer.cause.message)
  const json = jsonOf(answer.body)
  const parsed = schema.safeParse(json)
  if (answer.status === 200 && parsed.success) return parsed.data
  const detail = isRecord(json) && typeof json.detail === 'string' ? json.detail : 'not an agent'
  throw new Error(`${url} responds with ${answer.status}: ${detail}`)
}

/** The fingerprint of the certificate at a port, or `closed` or `unreachable`. */
export async function servedAt(machine: Place, listener: Listener): Promise<string> {
  // The caller compares the fingerprint, and nothing is sent.
  const options = { host: machine.host, port: portOf(machine, listener), rejectUnauthorized: false }
  const socket = connect(options)
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(TIMEOUT_MS) })
    return socket.getPeerCertificate().fingerprint256
  } catch (error) {
    return isRecord(error) && error.code === 'ECONNREFUSED' ? 'closed' : 'unreachable'
  } finally {
    socket.on('error', () => {}).destroy()
  }
}
