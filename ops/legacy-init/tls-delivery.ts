// Sends a machine's TLS files from the deployment's folder to its agent, and checks what it serves.

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { poll } from '../../server/process/poll.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { expiryMs } from '../../server/tls/certificates.ts'
import { TLS_PATH, TLS_STATE, type TlsUpdate } from '../agent/credentials.ts'
import { FILES } from '../agent/folder.ts'
import { type Access, callAgent, type Place } from '../deploy/agents.ts'
import { reloadPolling, servedAt } from './agents.ts'
import type { DeploymentFolder } from './folder.ts'
import { type Machine, portIndexesOn } from './plan.ts'

/** Sends the trusted CAs, and with `isIssued` the certificate and its key. Says what is served. */
export async function sendTlsFiles(
  folder: DeploymentFolder,
  machine: Machine,
  access: Access,
  isIssued: boolean,
): Promise<string> {
  const read = (path: string): string => readFileSync(join(folder.path, machine.name, path), 'utf8')
  const own = isIssued ? { cert: read(FILES.tlsCert), key: read(FILES.tlsKey) } : null
  const { certificate, trusted } = await tlsStateOf(machine, access, { ca: read(FILES.tlsCa), own })
  await untilServed(machine, certificate.fingerprint256)
  const until = new Date(expiryMs(certificate)).toISOString().slice(0, 10)
  const cas = trusted.length === 1 ? 'one CA' : `${trusted.length} CAs`
  return `${machine.name} serves a certificate that is valid until ${until}, and trusts ${cas}`
}

/** The agent's certificate and the fingerprints of its CAs, after the update if there is one. */
export async function tlsStateOf(machine: Place, access: Access, body?: TlsUpdate) {
  const call = { path: TLS_PATH, schema: TLS_STATE, ...(body && { body }) }
  const { cert, trusted } = await callAgent(machine, access, call)
  return { certificate: new X509Certificate(cert), trusted }
}

/** Waits until every running process of the machine presents the certificate. */
async function untilServed(machine: Machine, fingerprint: string): Promise<void> {
  const polling = reloadPolling()
  for (const listener of ['agent' as const, ...portIndexesOn(machine), ...machine.services]) {
    const isServed = async () => [fingerprint, 'closed'].includes(await servedAt(machine, listener))
    if (await poll(isServed, Boolean, polling)) continue
    const name = typeof listener === 'string' ? listener : `replica at ${urlAt(machine, listener)}`
    throw new Error(`its ${name} does not serve the new certificate`)
  }
}
