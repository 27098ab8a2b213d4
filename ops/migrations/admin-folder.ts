// `shardglass adopt`: writes a cluster.secret into the admin folder of `shardglass init` (releases
// 0.3.0 to 0.6.0). The secret has that deployment's CA, peer token and tokens, so clients notice
// nothing, and adopted machines work with those that are not adopted yet. It is safe to repeat.

import { createPrivateKey } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import * as z from 'zod'
import { readPeerTokens, readRetiredTokens } from '../../server/credentials/peer-tokens.ts'
import { readSecret } from '../../server/credentials/secrets.ts'
import { readTokens } from '../../server/credentials/tokens-file.ts'
import { hashToken } from '../../server/http/gate/auth.ts'
import { parseFlags } from '../../server/process/flags.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { readCertificates, toPem } from '../../server/tls/certificates.ts'
import { FILES, readJsonFile } from '../machine/agent/folder.ts'
import { adoptedSeed, type ClusterSecret } from '../machine/agent/served/cluster-secret.ts'
import type { Lines } from '../machine/deploy/agents.ts'
import { MACHINES_FOLDER, servedMachines, writeShape } from '../machine/deploy/local-machines.ts'
import { SecretFolder } from '../machine/deploy/secret-folder.ts'
import { ADOPT_FLAGS } from '../machine/provision/deploy-flags.ts'
import { createCa, type Issued } from '../machine/provision/x509.ts'

const PLAN_FILE = 'cluster.json'
const PLAN = z.object({ cluster: z.string(), basePort: z.int(), machines: z.array(z.unknown()) })
const CA_KEY = 'ca.key'
/** A file that shows an interrupted command → that command. */
const UNFINISHED = { 'eviction.json': 'evict', 'next-peer.token': 'renew --peer-token' }

export function adopt(argv: Lines): Lines {
  const { out } = parseFlags('shardglass adopt', ADOPT_FLAGS, argv)
  const admin = existsSync(join(out, PLAN_FILE)) ? out : join(out, 'admin')
  const folder = adoptAdminFolder(admin)
  return [
    `Give ${folder.at('secret')} to every machine, and run shardglass serve with its folder as --data.`,
    existsSync(join(admin, CA_KEY))
      ? "The secret has the CA's key, which controls the cluster."
      : `There is no ${CA_KEY}, so the secret has a new CA. Give serve a --tls-dir, or else first give ${folder.at('ca')} to all clients, and to all machines as ${FILES.tlsCa}.`,
  ]
}

/** Adopts the machines that `shardglass start --machines` made up to release 0.5.0, if `data` has any. */
export function adoptLocalMachines(data: string): void {
  const path = join(data, MACHINES_FOLDER)
  const planFile = join(path, 'admin', PLAN_FILE)
  if (!existsSync(planFile) || servedMachines(data) !== null) return
  const { machines, basePort } = readJsonFile(planFile, PLAN)
  adoptAdminFolder(join(path, 'admin'))
  writeShape(path, { count: machines.length, basePort })
}

function adoptAdminFolder(admin: string): SecretFolder {
  checkFinished(admin)
  const folder = new SecretFolder(admin)
  const earlier = existsSync(folder.at('secret')) ? folder.read() : null
  if (earlier !== null && earlier.revision > 0)
    throw new Refusal(`${folder.at('secret')} has been rotated since the adoption: use it as it is`)
  const { cluster } = readJsonFile(join(admin, PLAN_FILE), PLAN)
  const peerFile = join(admin, FILES.peerToken)
  const { own, others } = tokensIn(admin, folder)
  folder.write({
    format: 1,
    revision: 0,
    cas: [authorityIn(admin, folder, earlier)],
    keys: [{ seed: adoptedSeed(cluster, readPeerTokens(peerFile)[0]), admin: own }],
    retiredSeeds: readRetiredTokens(peerFile).map(token => adoptedSeed(cluster, token)),
    tokens: others,
  })
  return folder
}

function checkFinished(admin: string): void {
  if (!existsSync(join(admin, PLAN_FILE))) {
    throw new Refusal(
      `${join(admin, PLAN_FILE)} does not exist: --out must be the folder that shardglass init wrote. If its admin/ is lost, first run shardglass rebuild-admin of release 0.6.0`,
    )
  }
  for (const [file, command] of Object.entries(UNFINISHED)) {
    if (existsSync(join(admin, file)))
      throw new Refusal(`shardglass ${command} is unfinished: first repeat it with release 0.6.0`)
  }
}

/** A rotation replaces the token of admin.token, and keeps the others. */
function tokensIn(admin: string, folder: SecretFolder) {
  const file = join(admin, FILES.tokens)
  const tokens = readTokens(file)
  const hash = hashToken(readSecret(folder.at('token')))
  const own = tokens.findLast(one => one.hash === hash)
  if (own?.role !== 'admin' || own.prefix !== undefined) {
    throw new Refusal(
      `${folder.at('token')} is not an admin token of ${file}: add it there, and to ${FILES.tokens} on every machine`,
    )
  }
  return { own: { name: own.name, hash }, others: tokens.filter(one => one.hash !== hash) }
}

/** The CA that signs, followed in `cert` by the others that are trusted. */
function authorityIn(admin: string, folder: SecretFolder, earlier: ClusterSecret | null): Issued {
  const trusted = readCertificates(folder.at('ca'))
  const keyFile = join(admin, CA_KEY)
  if (!existsSync(keyFile)) {
    const created = createCa()
    return earlier?.cas[0] ?? { cert: created.cert + toPem(trusted), key: created.key }
  }
  const key = `${readSecret(keyFile)}\n`
  const signer = trusted.find(one => one.checkPrivateKey(createPrivateKey(key)))
  if (signer === undefined) {
    throw new Refusal(
      `${keyFile} matches no certificate in ${folder.at('ca')}: put the right one back, or remove it to get a new CA`,
    )
  }
  return { cert: toPem([signer, ...trusted.filter(one => one !== signer)]), key }
}
