// Checks which certificate the processes of a deployment's machines serve, and which tokens they
// accept.

import { once } from 'node:events'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { isRecord } from '../../server/base/json.ts'
import { callNode } from '../../server/client/connection/call-node.ts'
import { Connections } from '../../server/client/connection/connections.ts'
import { type Polling, poll } from '../../server/process/poll.ts'
import { type Listener, portOf, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { WRITES_PATH } from '../../server/telemetry/history/write-batch.ts'
import {
  type Access,
  type Place,
  RELOAD_WAIT_MS,
  readAccess,
  TIMEOUT_MS,
} from '../deploy/agents.ts'
import type { Task } from '../deploy/rotation.ts'
import type { DeploymentFolder } from './folder.ts'
import { type Machine, portIndexesOn } from './plan.ts'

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

/** A task that the command cannot go on without. */
export function required(purpose: string, run: Task<Machine>['run']): Task<Machine> {
  return {
    run,
    refusal: (failures, { length }) => [
      `cannot ${purpose} on ${failures.length} of ${failures.length + length} machines`,
      ...failures.map(({ name, reason }) => `${name}: ${reason}`).sort(),
      'Start, upgrade or decommission them, and run the command again.',
    ],
  }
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
