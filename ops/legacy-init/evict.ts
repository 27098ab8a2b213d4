// `shardglass evict`: locks out machines whose folders are in the wrong hands, by replacing every
// secret that they hold or may have seen.
//
// The order matters. Until the old CA is dropped, such a machine is still sent tokens and can add
// its own. Until every old admin token is revoked, one of them could read the new peer token.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import * as z from 'zod'
import { ShardglassError, type ShardmasterClient } from '../../server/client/clerk.ts'
import { readTokens } from '../../server/credentials/tokens-file.ts'
import { hashToken, newToken } from '../../server/http/gate/auth.ts'
import { parseFlags } from '../../server/process/flags.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { readCertificates } from '../../server/tls/certificates.ts'
import { FILES } from '../agent/folder.ts'
import { FILE_TOKENS_PATH, type FileTokens } from '../agent/token-files.ts'
import { callAgent } from '../deploy/agents.ts'
import { checkKept, doomedNames, PATIENT, revokeOthers } from '../deploy/client-tokens.ts'
import { onEvery, type Phase, rotate, type Step, sweepTokens } from '../deploy/rotation.ts'
import { EVICT_FLAGS } from '../provision/deploy-flags.ts'
import { quoted } from '../provision/machine-env.ts'
import { adminAccess, required, untilToken } from './agents.ts'
import { changeCa, hasNextCa, readLastCa, readNextCa } from './authority.ts'
import { type ClusterState, startedIn, stateOf, withCluster } from './cluster.ts'
import { endEviction, readEviction, refuseDuringEviction, writeEviction } from './eviction-file.ts'
import { DeploymentFolder, jsonText, TOKENS } from './folder.ts'
import { changeLines, type Lines, shardctl, unstartedLines } from './instructions.ts'
import { checkAgents, isPeerTokenPending, replacePeerToken } from './peer-token.ts'
import { type Machine, type ManagedPlan, urlOn } from './plan.ts'
import { sendTlsFiles, tlsStateOf } from './tls-delivery.ts'

type Scope = {
  readonly folder: DeploymentFolder
  readonly plan: ManagedPlan
  /** The names of the machines to lock out. */
  readonly evicted: readonly string[]
  /** The running machines that get the new secrets. */
  readonly staying: readonly Machine[]
  /** The names of the tokens that stay valid. */
  readonly kept: readonly string[]
}

const PURPOSES = { add: 'add the new CA', switch: 'install the new key', drop: 'drop the old CA' }

export async function evict(argv: Lines): Promise<Lines> {
  const flags = parseFlags('shardglass evict', EVICT_FLAGS, argv)
  const { machines: evicted, keepTokens: kept } = flags
  const folder = new DeploymentFolder(flags.out)
  const previous = folder.readPlan()
  if (previous.format === 1)
    throw new Refusal('these machines have no agent: replace the CA and all tokens by hand')
  refuseDuringEviction(folder, evicted)
  const { state, tokens } = await withOthers({ folder, plan: previous, evicted }, async client => ({
    state: await stateOf(client, previous),
    tokens: await client.tokens.list(PATIENT),
  }))
  const staying = startedIn(state).filter(({ name }) => !evicted.includes(name))
  const scope: Scope = { folder, plan: state.plan, evicted, staying, kept }
  checkMachines(scope, previous, state)
  checkKept(tokens, kept)
  await checkAgents(folder, staying).catch(error => {
    throw new Refusal(`${describe(error)}\nTo go on without a machine, add it to --machines.`)
  })
  if (!flags.yes) return [...planLines(scope, doomedNames(tokens, kept)), ...changeLines(folder)]
  folder.update(previous, state.plan)
  try {
    await replaceCa(scope)
    const revoked = await replaceTokens(scope)
    endEviction(folder)
    return [
      ...doneLines(scope, revoked),
      ...(await decommission(scope, state)),
      ...changeLines(folder),
    ]
  } catch (error) {
    throw new Refusal(`${describe(error)}\nThe eviction is unfinished: repeat the command.`)
  }
}

/** Runs `work` with a client that begins with the machines that stay. */
function withOthers<Result>(
  { folder, plan, evicted }: Pick<Scope, 'folder' | 'plan' | 'evicted'>,
  work: (client: ShardmasterClient) => Promise<Result>,
): Promise<Result> {
  const machines = plan.machines.filter(({ name }) => !evicted.includes(name))
  if (machines.length === 0) throw new Refusal('no machine would be left: restore a backup instead')
  return withCluster(folder, { ...plan, machines }, 'use the shardmasters', work)
}

function checkMachines(
  { folder, evicted, staying }: Scope,
  previous: ManagedPlan,
  { plan, fleet, members }: ClusterState,
): void {
  const known = [...previous.machines, ...fleet.machines].map(({ name }) => name)
  const mistaken = evicted.find(name => !known.includes(name))
  if (mistaken !== undefined)
    throw new Refusal(`there is no machine ${mistaken}, only ${[...new Set(known)].join(', ')}`)
  // The peer token is enough to register a machine, which must not be sent the new secrets.
  const listed = previous.machines.map(machine => urlAt(machine, 'agent'))
  const foreign = staying.filter(machine => !listed.includes(urlAt(machine, 'agent')))
  if (foreign.length > 0) {
    throw new Refusal(
      `the cluster has machines that ${folder.admin} does not list: ${namesOf(foreign)}. Add them to --machines, or run shardglass refresh if they are yours`,
    )
  }
  const leaving = plan.machines.filter(({ name }) => evicted.includes(name))
  for (const [gid, all] of Object.entries(members)) {
    const urls = all.filter(Boolean)
    const lost = urls.filter(url => leaving.some(one => urlOn(one, Number(gid)) === url))
    if (2 * lost.length < urls.length) continue
    if (gid === '0') {
      throw new Refusal(
        'the shardmasters have no majority without these machines: move or recover them first',
      )
    }
    folder.warnings.add(`group ${gid} has no majority without these machines, and needs a recovery`)
  }
}

/** The three steps of `renew --ca`, on the machines that stay. */
async function replaceCa({ folder, plan, evicted, staying }: Scope): Promise<void> {
  const { admin } = folder
  // Clients may have been given the CA of an earlier attempt, so it stays if it still serves.
  const earlier = readEviction(folder)
  const isSwitched =
    !hasNextCa(admin) &&
    evicted.every(name => earlier?.machines.includes(name)) &&
    earlier?.ca === readLastCa(admin).fingerprint256
  const stepOf = (phase: Phase): Step<Machine> => ({
    write: () => {
      if (phase !== 'switch' || !isSwitched) changeCa(admin, phase)
      if (phase === 'add')
        writeEviction(folder, { machines: [...evicted], ca: readNextCa(admin).fingerprint256 })
      folder.update(plan, plan, { renewal: phase === 'switch' ? 'keys' : 'nothing' })
    },
    deliver: required(PURPOSES[phase], machine =>
      sendTlsFiles(folder, machine, adminAccess(folder), phase === 'switch'),
    ),
  })
  await rotate(staying, stepOf, isSwitched ? 'switch' : 'add')
}

/** Replaces the client tokens, and then the peer token. Returns the names of the revoked ones. */
async function replaceTokens(scope: Scope): Promise<readonly string[]> {
  const { folder, plan, staying, kept } = scope
  const own = await replaceOwnTokens(scope)
  const sweep = () => withOthers(scope, client => revokeOthers(client, staying, { own, kept }))
  const revoked = await sweep()
  // One round is enough unless tokens appear meanwhile, as from the copy of a process that was late.
  const late = await sweepTokens(async () => {
    await checkTlsFiles(scope)
    // The token of an interrupted rotation may be known already.
    if (isPeerTokenPending(folder)) await replacePeerToken(folder, plan, staying)
    await replacePeerToken(folder, plan, staying)
    return await sweep()
  })
  return [...revoked, ...late]
}

/**
 * Replaces the tokens in the admin folder, except the `kept` ones, and returns the new names. They
 * go into the tokens files, like the first ones, so that they work in a cluster that is founded again.
 */
async function replaceOwnTokens({ folder, plan, staying, kept }: Scope): Promise<Lines> {
  const keptTokens = readTokens(join(folder.admin, FILES.tokens)).filter(one =>
    kept.includes(one.name),
  )
  const isKept = (file: string): boolean => {
    const hash = hashToken(folder.read(file)?.trim() ?? '')
    return keptTokens.some(one => one.hash === hash)
  }
  // A revoked name stays revoked in every tokens file.
  const suffix = randomBytes(4).toString('hex')
  const fresh = TOKENS.filter(({ file }) => !isKept(file)).map(one => {
    return { ...one, name: `${one.name}-${suffix}`, token: newToken() }
  })
  const body: FileTokens = {
    add: fresh.map(({ name, role, token }) => ({ name, role, hash: hashToken(token) })),
  }
  const access = adminAccess(folder)
  const add = async (machine: Machine): Promise<void> => {
    await callAgent(machine, access, { path: FILE_TOKENS_PATH, body, schema: z.object({}) })
    for (const { token } of fresh.filter(({ role }) => role === 'admin'))
      await untilToken(machine, { ...access, token }, 'known')
  }
  await onEvery(staying, required('add the new admin token', add))
  folder.replaceShared(plan, FILES.tokens, jsonText([...keptTokens, ...body.add]))
  for (const { file, token } of fresh) folder.write(file, `${token}\n`)
  return fresh.map(({ name }) => name)
}

/** Until its revocation, an old admin token could install a CA or a key of its own. */
async function checkTlsFiles({ folder, staying }: Scope): Promise<void> {
  const ca = readLastCa(folder.admin).fingerprint256
  const check = async (machine: Machine): Promise<void> => {
    const { certificate, trusted } = await tlsStateOf(machine, adminAccess(folder))
    const [issued] = readCertificates(join(folder.path, machine.name, FILES.tlsCert))
    const isOwn = certificate.fingerprint256 === issued.fingerprint256
    if (!isOwn || trusted.join() !== ca) throw new Error('somebody else has changed them')
  }
  await onEvery(staying, required('confirm the TLS files', check))
}

/** Orders the replicas to be rebuilt elsewhere. The machines are locked out even if that fails. */
function decommission(scope: Scope, { fleet }: ClusterState): Promise<Lines> {
  const live = fleet.machines.filter(({ state }) => state !== 'retired').map(({ name }) => name)
  return withOthers(scope, async client => {
    const lines: string[] = []
    for (const name of scope.evicted.filter(one => live.includes(one))) {
      try {
        await client.changeMachines({ op: 'decommission', name }, PATIENT)
        lines.push(`${name} is being decommissioned: ${shardctl(scope.folder)} machine list`)
      } catch (error) {
        if (!(error instanceof ShardglassError)) throw error
        lines.push(
          `${name} cannot be decommissioned yet (${error.detail}). Give it a successor:`,
          `  shardglass replace --machine ${name} --with HOST --out ${quoted(scope.folder.path)}`,
        )
      }
    }
    return lines
  })
}

function planLines({ folder, evicted, staying, kept }: Scope, doomed: readonly string[]): Lines {
  return [
    `Locked out: ${evicted.join(', ')}`,
    `Given a new CA, key and peer token (is each one yours?): ${namesOf(staying)}`,
    `Tokens revoked: ${doomed.join(', ')}`,
    `Tokens kept: ${kept.join(', ') || 'none'}`,
    `Clients fail until they have the new ${join(folder.admin, 'ca.crt')} and a valid token.`,
    'Nothing was changed: repeat the command with --yes.',
  ]
}

function doneLines({ folder, plan, evicted, staying }: Scope, revoked: readonly string[]): Lines {
  return [
    `Locked out: ${evicted.join(', ')}`,
    `Given a new CA, key and peer token: ${namesOf(staying)}`,
    `Tokens revoked: ${revoked.join(', ')}`,
    ...unstartedLines(plan, [...staying, ...evicted.map(name => ({ name }))]),
    `${join(folder.admin, 'admin.token')} is new. Give ${join(folder.admin, 'ca.crt')} to all clients, and new tokens: ${shardctl(folder)} token create NAME`,
    'Replace any secret that you put into the .env of those machines, and make a new backup.',
  ]
}

function namesOf(machines: readonly Machine[]): string {
  return machines.map(({ name }) => name).join(', ')
}
