// Lets `shardglass serve` adopt a machine's folder from `shardglass init`. Such a folder is laid out
// as a volume, but lacks founding.json, and one of release 0.3.0 also the files of an agent.
//
// Adoption only adds those files, and founding.json last. Until that exists, a start begins again.

import { randomBytes, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { TokenRecord } from '../../server/base/tokens.ts'
import { readPeerTokens } from '../../server/credentials/peer-tokens.ts'
import { readTokens } from '../../server/credentials/tokens-file.ts'
import { isLocked } from '../../server/node/identity-lock.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { transient } from '../../server/process/transient.ts'
import { initialState, shardmastersOf } from '../../server/shardmaster/fleet/agent-plan.ts'
import { readCertificates } from '../../server/tls/certificates.ts'
import { Directories } from '../machine/agent/directories.ts'
import { FILES, type MachineFile, readMachineFile } from '../machine/agent/folder.ts'
import type { Volume } from '../machine/agent/founding/volume.ts'
import { volumeText } from '../machine/agent/founding/volume-file.ts'
import {
  type ClusterSecret,
  fileTokensOf,
  peerTokenOf,
} from '../machine/agent/served/cluster-secret.ts'
import { type OwnAddress, placeText } from '../machine/agent/served/own-address.ts'
import type { Adoption } from '../machine/agent/served/serve.ts'
import type { ServeOptions } from '../machine/agent/served/serve-flags.ts'
import { readState, stateText } from '../machine/agent/state-file.ts'
import { readEnvFile } from '../machine/local/env-file.ts'
import { altNamesOf } from '../machine/provision/x509.ts'
import { readAgentlessMachine } from './agentless-machine.ts'

const ADOPT = 'shardglass adopt --out DIR'

/** Path → text, to be written in this order; none for any other folder. Changes nothing itself. */
export const adoptionOf: Adoption = async (folder, options, secret) => {
  const has = (path: string): boolean => existsSync(join(folder, path))
  if (!has('Procfile') || !has(FILES.peerToken) || has(FILES.founding) || has(FILES.secretRecord))
    return {}
  await checkStopped(folder)
  const { machine, state } = readMachine(folder)
  checkSecret(folder, machine, options, secret)
  checkSettings(folder, machine, options)
  if (options.movedFrom !== undefined && state.assignment === null)
    throw new Refusal(`--moved-from: first adopt ${folder} at its address, ${placeText(machine)}`)
  const shardmasters = shardmastersOf(state)
  const { cluster: id, shards } = machine
  const volume: Volume = {
    id: state.id,
    stage: 'member',
    founding: { id, shards, machines: [], volumes: [], shardmasters: [] },
    revision: 1,
    shardmasters: shardmasters.length > 0 ? shardmasters : machine.seeds,
  }
  return {
    ...(!has(FILES.machine) && { [FILES.machine]: `${JSON.stringify(machine, null, 2)}\n` }),
    ...(!has(FILES.state) && { [FILES.state]: stateText(state) }),
    [FILES.founding]: volumeText(volume),
  }
}

/** Without an agent, only the replicas hold locks. */
async function checkStopped(folder: string): Promise<void> {
  const data = join(folder, FILES.data)
  const replicas = existsSync(data) ? new Directories(data).list() : []
  if (replicas.length === 0 && !existsSync(join(folder, FILES.state))) {
    throw transient(
      new Refusal(
        `${folder} is from shardglass init, and has no data: mount ${data}. If that disk is lost, or the machine has never run, use an empty folder as --data`,
      ),
    )
  }
  for (const path of [data, ...replicas.map(one => one.path)]) {
    if (!(await isLocked(path))) continue
    throw transient(
      new Refusal(`${path} is in use: stop shardglass run, or the systemd units from init`),
    )
  }
}

function readMachine(folder: string) {
  const stateFile = join(folder, FILES.state)
  if (existsSync(stateFile))
    return { machine: readMachineFile(folder), state: readState(stateFile) }
  const { machine, firstStart } = readAgentlessMachine(folder)
  return { machine, state: initialState(randomBytes(8).toString('hex'), firstStart) }
}

/** The secret is about to replace the folder's credentials, and must not change who has access. */
function checkSecret(
  folder: string,
  machine: MachineFile,
  { secretFile, tlsDir }: ServeOptions,
  secret: ClusterSecret,
): void {
  const [peerToken] = readPeerTokens(join(folder, FILES.peerToken))
  const seeds = [...secret.keys.map(({ seed }) => seed), ...secret.retiredSeeds]
  if (!seeds.some(seed => peerTokenOf(seed, machine) === peerToken)) {
    throw new Refusal(
      `${folder} is from shardglass init, and ${secretFile} is not its cluster's secret: make that from the current admin folder with ${ADOPT}`,
    )
  }
  // A rotation has replaced credentials on purpose.
  if (secret.revision > 0) return
  const tokensFile = join(folder, FILES.tokens)
  const differing = differingNames(readTokens(tokensFile), fileTokensOf(secret))
  if (differing.length > 0) {
    throw new Refusal(
      `${tokensFile} and ${secretFile} differ in the tokens ${differing.join(', ')}: make this file and admin/${FILES.tokens} equal, and repeat ${ADOPT}`,
    )
  }
  const { fingerprint256 } = new X509Certificate(secret.cas[0].cert)
  const caFile = join(folder, FILES.tlsCa)
  if (tlsDir || readCertificates(caFile).some(one => one.fingerprint256 === fingerprint256)) return
  throw new Refusal(
    `${caFile} lacks the CA of ${secretFile}, so clients would refuse this machine: pass --tls-dir, or give admin/ca.crt to all clients, and to all machines as ${FILES.tlsCa}`,
  )
}

function differingNames(one: readonly TokenRecord[], other: readonly TokenRecord[]): string[] {
  const grantOf = ({ name, role, hash, prefix }: TokenRecord): string =>
    JSON.stringify([name, role, hash, prefix])
  const inBoth = (token: TokenRecord): boolean =>
    [one, other].every(tokens => tokens.map(grantOf).includes(grantOf(token)))
  return [...new Set([...one, ...other].filter(token => !inBoth(token)).map(({ name }) => name))]
}

/** `serve` has its settings from flags and variables alone, so the folder's would be lost. */
function checkSettings(
  folder: string,
  machine: MachineFile,
  options: ServeOptions & OwnAddress,
): void {
  const { zone, bind, host, basePort } = machine
  const isElsewhere = placeText(machine) !== placeText(options) && options.movedFrom === undefined
  const aliases = readCertificates(join(folder, FILES.tlsCert))
    .slice(0, 1)
    .flatMap(altNamesOf)
    .filter(name => name !== host)
  const lacksAlias = !options.tlsDir && aliases.some(name => !options.aliases.includes(name))
  const flags = [
    ...(isElsewhere ? [`--host ${host} --base-port ${basePort}`] : []),
    ...(zone !== '' && options.zone === '' ? [`--zone ${zone}`] : []),
    ...(bind !== null && options.bind === null ? [`--bind ${bind}`] : []),
    ...(lacksAlias ? [`--aliases ${aliases.join()}`] : []),
  ]
  if (flags.length > 0)
    throw new Refusal(`${folder} is from shardglass init: to adopt it, add ${flags.join(' ')}`)
  const envFile = join(folder, '.env')
  const unset = readEnvFile(envFile, new Set())
    .settings.filter(({ name, value }) => `${name}=${value}` !== 'SHARDGLASS_LOG_LEVEL=info')
    .filter(({ name }) => process.env[name] === undefined)
  if (unset.length === 0) return
  throw new Refusal(
    `serve does not read ${envFile}: set ${unset.map(({ name }) => name).join(', ')} in its environment, or delete those lines`,
  )
}
