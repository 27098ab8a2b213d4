// `shardglass rebuild-admin`: makes a lost admin folder again, from an admin token and a running
// machine. Without the CA's key, the folder can change the cluster only after a new CA.

import type { X509Certificate } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { readSecret } from '../../server/credentials/secrets.ts'
import { parseFlags } from '../../server/process/flags.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { parseKey, readCertificates } from '../../server/tls/certificates.ts'
import { SETTINGS, SETTINGS_PATH } from '../agent/credentials.ts'
import type { MachineFile } from '../agent/folder.ts'
import { callAgent, readAccess } from '../deploy/agents.ts'
import { DAYS, REBUILD_ADMIN_FLAGS } from '../provision/deploy-flags.ts'
import { quoted } from '../provision/machine-env.ts'
import { altNamesOf } from '../provision/x509.ts'
import { askCluster } from './cluster.ts'
import { DeploymentFolder } from './folder.ts'
import { changeLines, type Lines, shardctl } from './instructions.ts'
import type { ManagedPlan } from './plan.ts'
import { tlsStateOf } from './tls-delivery.ts'

export async function rebuildAdmin(argv: Lines): Promise<Lines> {
  const flags = parseFlags('shardglass rebuild-admin', REBUILD_ADMIN_FLAGS, argv)
  const { out, from: host, basePort, caKey } = flags
  const access = readAccess(flags)
  if (caKey !== undefined) checkKey(caKey, flags.tlsCa)
  const call = { path: SETTINGS_PATH, schema: SETTINGS }
  const settings = await callAgent({ host, basePort }, access, call).catch(error => {
    throw new Refusal(
      `cannot ask the agent of ${host} at --base-port ${basePort}: ${describe(error)}`,
    )
  })
  const folder = new DeploymentFolder(out)
  const retired = settings.retiredPeerTokens?.join('\n')
  folder.createAdmin({
    'admin/admin.token': `${access.token}\n`,
    'admin/ca.crt': access.ca,
    'admin/peer.token': `${settings.peerToken}\n`,
    ...(retired && { 'admin/peer.token.retired': `${retired}\n` }),
    'admin/tokens.json': `${settings.tokens}\n`,
    ...(caKey !== undefined && { 'admin/ca.key': `${readSecret(caKey)}\n` }),
  })
  try {
    const { certificate } = await tlsStateOf({ host, basePort }, access)
    const empty = emptyPlan(settings.machine, certificate)
    const { plan } = await askCluster(folder, empty, settings.shardmasters)
    folder.update(plan, plan)
  } catch (error) {
    // Leave nothing that would refuse the next attempt.
    rmSync(folder.admin, { recursive: true })
    throw error
  }
  const token = quoted(join(folder.admin, 'prometheus/reader.token'))
  return [
    `${folder.admin} is rebuilt. Installed copies of its backup job and its Prometheus keep working.`,
    'To install Prometheus again, first run:',
    `  (umask 077; ${shardctl(folder)} token create monitoring --role monitor > ${token})`,
    ...changeLines(folder),
    ...(caKey === undefined
      ? [
          `It cannot issue certificates until it has a new CA: shardglass renew --ca add --out ${quoted(out)}`,
        ]
      : []),
  ]
}

function checkKey(keyFile: string, caFile: string): void {
  const key = parseKey(readSecret(keyFile), keyFile)
  if (readCertificates(caFile).some(one => one.checkPrivateKey(key))) return
  throw new Refusal(`${keyFile} matches no certificate in ${caFile}`)
}

function emptyPlan(
  { cluster, basePort, shards, bind, host }: MachineFile,
  certificate: X509Certificate,
): ManagedPlan {
  const aliases = altNamesOf(certificate).filter(name => name !== host)
  const settings = {
    cluster,
    basePort,
    shards,
    bind,
    days: DAYS,
    ...(aliases.length > 0 && { aliases }),
  }
  return { format: 2, ...settings, lastGid: 0, revision: 0, machines: [] }
}
