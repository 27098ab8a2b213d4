// `shardglass secret`: writes the secret for the machines of `shardglass serve`, or takes one step of
// its rotation once every machine has the step before. It sends no secret to any machine.

import { ShardmasterClient } from '../../server/client/clerk.ts'
import { Relays } from '../../server/client/relay/relays.ts'
import { type OptionsOf, parseFlags } from '../../server/process/flags.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import type { MachineAddress } from '../../server/shardmaster/fleet/registry.ts'
import { type ClusterSecret, fingerprintOf } from '../agent/served/cluster-secret.ts'
import { SECRET_PATH, SECRET_STATE } from '../agent/served/secret-routes.ts'
import { SECRET_FLAGS } from '../provision/deploy-flags.ts'
import { type Access, callAgent, type Lines, readAccess, withClient } from './agents.ts'
import { doomedNames, PATIENT, revokeOthers } from './client-tokens.ts'
import { SecretFolder, STEPS, stepOf } from './secret-folder.ts'

type Flags = OptionsOf<typeof SECRET_FLAGS>
type Rotation = {
  readonly flags: Flags
  readonly folder: SecretFolder
  readonly current: ClusterSecret
}
type Confirmed = {
  readonly client: ShardmasterClient
  readonly machines: readonly MachineAddress[]
}

/** It changes no file, and confirms the step before. */
const LAST_STEP = STEPS + 1
/** A stolen admin token can create tokens until it is revoked, so one pass may miss some. */
const REVOCATION_ROUNDS_MAX = 5
const EFFECTS = [
  'machines trust a new CA too. Give ca.crt to all clients before the next step',
  'machines get certificates from the new CA',
  'machines refuse the old CA, and accept new tokens too. Give ca.crt to all clients again',
  'machines send the new peer token, and admin.token is new',
  'machines refuse the old peer token and the old admin token',
]

export async function secret(argv: Lines): Promise<Lines> {
  const flags = parseFlags('shardglass secret', SECRET_FLAGS, argv)
  const folder = new SecretFolder(flags.out)
  if (flags.revokeTokens && flags.rotate !== LAST_STEP)
    throw new Refusal(`--revoke-tokens needs --rotate ${LAST_STEP}`)
  if (flags.keepTokens.length > 0 && !flags.revokeTokens)
    throw new Refusal('--keep-tokens needs --revoke-tokens')
  if (flags.rotate !== undefined)
    return await rotate({ flags, folder, current: folder.read() }, flags.rotate)
  folder.create()
  return [
    `Give ${folder.at('secret')} to every machine, for shardglass serve --secret-file.`,
    `shardctl needs ${folder.at('token')} and ${folder.at('ca')}. Keep the token off the machines.`,
  ]
}

async function rotate(rotation: Rotation, step: number): Promise<Lines> {
  const { flags, folder, current } = rotation
  const taken = stepOf(current)
  if (![taken, taken + 1, (taken % STEPS) + 1].includes(step))
    throw new Refusal(`the next step is --rotate ${taken + 1}`)
  if (step === LAST_STEP) return await onceConfirmed(rotation, found => finish(rotation, found))
  const advance = (): void => {
    if (fingerprintOf(folder.read()) === fingerprintOf(current)) return folder.advance(current)
    throw new Refusal(`another command has changed ${folder.at('secret')} meanwhile`)
  }
  if (step === taken) folder.repeat(current)
  else if (flags.filesOnly) advance()
  else await onceConfirmed(rotation, async () => advance())
  return [
    `Step ${step} of ${LAST_STEP}: ${EFFECTS[step - 1]}.`,
    `Give ${folder.at('secret')} to every machine that stays, then run --rotate ${step + 1}.`,
  ]
}

/** Runs `work` if all machines but those of --without use the current secret. */
function onceConfirmed<Result>(
  { flags, folder, current }: Rotation,
  work: (confirmed: Confirmed) => Promise<Result>,
): Promise<Result> {
  const { shardmasters, without, tlsCa = folder.at('ca') } = flags
  if (shardmasters === undefined)
    throw new Refusal('--shardmasters is required, to check which secret the machines use')
  const access = readAccess({ tokenFile: folder.at('token'), tlsCa })
  const relays = new Relays(shardmasters)
  const client = new ShardmasterClient({ shardmasters, ...access }, relays)
  return withClient(client, 'take this step', async () => {
    const { machines: all } = await client.machines(0, PATIENT)
    const unknown = without.find(name => !all.some(one => one.name === name))
    if (unknown !== undefined) throw new Refusal(`--without: there is no machine ${unknown}`)
    const machines = all.filter(({ name, state }) => state !== 'retired' && !without.includes(name))
    const lags = await Promise.all(machines.map(one => lagOf(one, { ...access, relays }, current)))
    if (lags.flat().length === 0) return await work({ client, machines })
    const remedy = 'Repeat the command once they do. Name a stolen or dead one in --without.'
    const summary = `not all machines use ${folder.at('secret')} yet:`
    throw new Refusal([summary, ...lags.flat(), remedy].join('\n'))
  })
}

/** One line on why the machine does not use this secret; none if it does. */
async function lagOf(
  machine: MachineAddress,
  access: Access,
  wanted: ClusterSecret,
): Promise<Lines> {
  try {
    const used = await callAgent(machine, access, { path: SECRET_PATH, schema: SECRET_STATE })
    if (used.fingerprint === fingerprintOf(wanted)) return []
    const which = used.revision < wanted.revision ? 'an earlier' : 'another'
    return [`  ${machine.name}: ${used.problem ?? `it uses ${which} secret`}`]
  } catch (error) {
    return [`  ${machine.name}: ${describe(error)}`]
  }
}

async function finish(
  { flags, current }: Rotation,
  { client, machines }: Confirmed,
): Promise<Lines> {
  const own = [current.keys[0].admin.name]
  const done = `The old secret is refused by ${machines.map(({ name }) => name).join(', ')}.`
  if (!flags.revokeTokens) {
    const others = doomedNames(await client.tokens.list(PATIENT), own)
    const advice = 'After a theft, repeat this step with --revoke-tokens.'
    return [done, `Other valid tokens: ${others.join(', ') || 'none'}. ${advice}`]
  }
  const revoked: string[] = []
  for (let round = 0; round < REVOCATION_ROUNDS_MAX; round++) {
    const names = await revokeOthers(client, machines, { own, kept: flags.keepTokens })
    if (names.length === 0) return [done, `Tokens revoked: ${revoked.join(', ') || 'none'}`]
    revoked.push(...names)
  }
  throw new Refusal('somebody keeps adding tokens: is another machine in the wrong hands?')
}
