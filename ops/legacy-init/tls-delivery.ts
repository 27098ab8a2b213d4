// Sends a machine's TLS files from the deployment's folder to its agent, and checks what it serves.

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe } from '../../server/process/lifecycle.ts'
import { poll } from '../../server/process/poll.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { expiryMs } from '../../server/tls/certificates.ts'
import { TLS_PATH, TLS_STATE, type TlsUpdate } from '../agent/credentials.ts'
import { FILES } from '../agent/folder.ts'
import { type Access, callAgent } from '../deploy/agents.ts'
import { reloadPolling, servedAt } from './agents.ts'
import type { DeploymentFolder } from './folder.ts'
import { type Machine, portIndexesOn } from './plan.ts'

/** Sends the trusted CAs, and with `isIssued` the certificate and its key. Never rejects. */
export async function sendTlsFiles(
  folder: DeploymentFolder,
  machine: Machine,
  access: Access,
  isIssued: boolean,
): Promise<{ readonly line: string; readonly isDone: boolean }> {
  const read = (path: string): string => readFileSync(join(folder.path, machine.name, path), 'utf8')
  try {
    const own = isIssued ? { cert: read(FILES.tlsCert), key: read(FILES.tlsKey) } : null
    const body: TlsUpdate = { ca: read(FILES.tlsCa), own }
    const { cert, trusted } = await callAgent(machine, access, {
      path: TLS_PATH,
      body,
      schema: TLS_STATE,
    })
    const certificate = new X509Certificate(cert)
    await untilServed(machine, certificate.fingerprint256)
    const until = new Date(expiryMs(certificate)).toISOString().slice(0, 10)
    const cas = trusted.length === 1 ? 'one CA' : `${trusted.length} CAs`
    const line = `${machine.name} serves a certificate that is valid until ${until}, and trusts ${cas}`
    return { line, isDone: true }
  } catch (error) {
    return { line: `${machine.name} failed: ${describe(error)}`, isDone: false }
  }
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
