// Calls the agents of a deployment's machines, and checks which certificate their processes serve
// and which tokens they accept.

import { once } from 'node:events'
import { join } from 'node:path'
import { connect } from 'node:tls'
import type * as z from 'zod'
import { isRecord } from '../../server/base/json.ts'
import { callJson, callNode } from '../../server/client/connection/call-node.ts'
import { Connections } from '../../server/client/connection/connections.ts'
import type { Relays } from '../../server/client/relay/relays.ts'
import { readSecret } from '../../server/credentials/secrets.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { type Polling, poll } from '../../server/process/poll.ts'
import { type Listener, portOf, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { WRITES_PATH } from '../../server/telemetry/history/write-batch.ts'
import { readCertificates, toPem } from '../../server/tls/certificates.ts'
import { type Machine, portIndexesOn } from '../provision/plan.ts'
import type { DeploymentFolder } from './folder.ts'

/** An admin token, and the trusted CAs in PEM format. `relays` lead to agents behind one address. */
export type Access = { readonly token: string; readonly ca: string; readonly relays?: Relays }

type Place = Pick<Machine, 'host' | 'basePort'>

const TIMEOUT_MS = 10_000
/**
 * Processes reload at once when their agent asks them to, and else within 10 s. The rest is for a
 * busy machine, where the archive gets the CPU last.
 */
export const RELOAD_WAIT_MS = 90_000
const POLL_MS = 250
/** The statuses for an unknown token, and for too many of them. */
const UNKNOWN_TOKEN = [401, 429]

/** One deadline for all processes of a machine. */
export function reloadPolling(): Polling<unknown> {
  const deadline = performance.now() + RELOAD_WAIT_MS
  return { intervalMs: POLL_MS, isOver: () => performance.now() >= deadline }
}

/** As the admin folder has them at present. */
export function adminAccess({ admin }: DeploymentFolder): Access {
  return readAccess({ tokenFile: join(admin, 'admin.token'), tlsCa: join(admin, 'ca.crt') })
}

export function readAccess(files: { readonly tokenFile: string; readonly tlsCa: string }): Access {
  return { token: readSecret(files.tokenFile), ca: toPem(readCertificates(files.tlsCa)) }
}

/** Takes a step on all machines at once. Refuses, with each cause, unless all have finished it. */
export async function onEvery(
  machines: readonly Machine[],
  purpose: string,
  step: (machine: Machine) => Promise<unknown>,
): Promise<void> {
  const failures: string[] = []
  const attempt = (machine: Machine): Promise<unknown> =>
    step(machine).catch(error => failures.push(`${machine.name}: ${describe(error)}`))
  await Promise.all(machines.map(attempt))
  if (failures.length === 0) return
  const summary = `cannot ${purpose} on ${failures.length} of ${machines.length} machines`
  const remedy = 'Start, upgrade or decommission them, and run the command again.'
  throw new Refusal([summary, ...failures.sort(), remedy].join('\n'))
}

/**
 * Waits until the machine's agent, replicas and archive know, or do not know, an admin or peer
 * token. A process that is not running will read its files when it starts.
 */
export async function untilToken(
  machine: Machine,
  { token, ca }: Access,
  wanted: 'known' | 'unknown',
): Promise<void> {
  const connections = new Connections({ perNode: 1, tls: { ca } })
  const isSettled = async (listener: Listener, path: string): Promise<boolean> => {
    const call = { path, token, timeoutMs: TIMEOUT_MS, connections }
    const answer = await callNode(urlAt(machine, listener), call)
    if (answer.type === 'failed') return (await servedAt(machine, listener)) === 'closed'
    // A known peer token gets a 403, for want of a certificate. A 5xx says nothing of the token.
    return answer.status >= 500 || UNKNOWN_TOKEN.includes(answer.status) === (wanted === 'unknown')
  }
  const routesForPeers: readonly (readonly [Listener, string])[] = [
    ['agent', '/v1/agent'],
    ...portIndexesOn(machine).map(index => [index, '/v1/members'] as const),
    ...(machine.services.includes('archive') ? [['archive', WRITES_PATH] as const] : []),
  ]
  const polling = reloadPolling()
  try {
    for (const [listener, path] of routesForPeers) {
      if (!(await poll(() => isSettled(listener, path), Boolean, polling)))
        throw new Error(`${urlAt(machine, listener)} has not reloaded its tokens`)
    }
  } finally {
    await connections.close()
  }
}

/** A GET, or with `body` a PUT. Rejects with the cause. */
export async function callAgent<T>(
  machine: Place,
  { token, ca, relays }: Access,
  { path, body, schema }: { path: string; body?: object; schema: z.ZodType<T> },
): Promise<T> {
  const connections = new Connections({ perNode: 1, tls: { ca }, ...(relays && { relays }) })
  const method = body === undefined ? 'GET' : 'PUT'
  const call = { method, path, token, json: body, timeoutMs: TIMEOUT_MS, connections } as const
  const url = urlAt(machine, 'agent')
  const { value, error } = await callJson(url, call, schema)
  await connections.close()
  if (error === null) return value
  if (error.status === null) throw new Error(error.reason)
  const isForeign = error.status === 200 || error.code === `http-${error.status}`
  throw new Error(
    `${url} responds with ${error.status}: ${isForeign ? 'not an agent' : error.reason}`,
  )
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
