// `shardglass secret`: writes the secret for the machines of `shardglass serve`, or takes one step of
// its rotation once every machine has the step before. It sends no secret to any machine.

import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { Relays } from '../../../server/client/relay/relays.ts'
import { type OptionsOf, parseFlags } from '../../../server/process/flags.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import type { MachineAddress } from '../../../server/shardmaster/fleet/registry.ts'
import { type ClusterSecret, fingerprintOf, STEPS, stepOf } from '../agent/served/cluster-secret.ts'
import { SECRET_PATH, SECRET_STATE } from '../agent/served/secret-routes.ts'
import { SECRET_FLAGS } from '../provision/deploy-flags.ts'
import { type Access, callAgent, type Lines, readAccess, withClient } from './agents.ts'
import { doomedNames, PATIENT, revokeOthers } from './client-tokens.ts'
import { onEvery, sweepTokens, type Task } from './rotation.ts'
import { SecretFolder } from './secret-folder.ts'

type Flags = OptionsOf<typeof SECRET_FLAGS>
type Rotation = {
  readonly flags: Flags
  readonly folder: SecretFolder
  readonly current: ClusterSecret
}
type Cluster = {
  readonly client: ShardmasterClient
  readonly machines: readonly MachineAddress[]
  /** That a machine uses the current secret. */
  readonly check: Task<MachineAddress>
}

/** It changes no file, and confirms the step before. */
const LAST_STEP = STEPS + 1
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
  if (step === LAST_STEP) return await withMachines(rotation, found => finish(rotation, found))
  const write = (): void => {
    if (fingerprintOf(folder.read()) === fingerprintOf(current)) return folder.advance(current)
    throw new Refusal(`another command has changed ${folder.at('secret')} meanwhile`)
  }
  if (step === taken) folder.repeat(current)
  else if (flags.filesOnly) write()
  else await withMachines(rotation, ({ machines, check }) => onEvery(machines, check).then(write))
  return [
    `Step ${step} of ${LAST_STEP}: ${EFFECTS[step - 1]}.`,
    `Give ${folder.at('secret')} to every machine that stays, then run --rotate ${step + 1}.`,
  ]
}

/** Runs `work` on all machines but those of --without. */
function withMachines<Result>(
  rotation: Rotation,
  work: (cluster: Cluster) => Promise<Result>,
): Promise<Result> {
  const { flags, folder } = rotation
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
    return await work({ client, machines, check: usesSecret(rotation, { ...access, relays }) })
  })
}

function usesSecret({ flags, folder, current }: Rotation, access: Access): Task<MachineAddress> {
  return {
    run: async machine => {
      const used = await callAgent(machine, access, { path: SECRET_PATH, schema: SECRET_STATE })
      if (used.fingerprint === fingerprintOf(current)) return
      if (used.revision > current.revision)
        throw new Error(`it uses a later secret: ${flags.out} is an outdated copy of the folder`)
      const which = used.revision < current.revision ? 'an earlier' : 'another'
      throw new Error([`it uses ${which} secret`, used.problem ?? []].flat().join(': '))
    },
    refusal: failures => [
      `not all machines use ${folder.at('secret')} yet:`,
      ...failures.map(({ name, reason }) => `  ${name}: ${reason}`),
      'Repeat the command once they do. Name a stolen or dead one in --without.',
    ],
  }
}

async function finish(
  { flags, current }: Rotation,
  { client, machines, check }: Cluster,
): Promise<Lines> {
  await onEvery(machines, check)
  const own = [current.keys[0].admin.name]
  const done = `The old secret is refused by ${machines.map(({ name }) => name).join(', ')}.`
  if (!flags.revokeTokens) {
    const others = doomedNames(await client.tokens.list(PATIENT), own)
    const advice = 'After a theft, repeat this step with --revoke-tokens.'
    return [done, `Other valid tokens: ${others.join(', ') || 'none'}. ${advice}`]
  }
  const sweep = () => revokeOthers(client, machines, { own, kept: flags.keepTokens })
  return [done, `Tokens revoked: ${(await sweepTokens(sweep)).join(', ') || 'none'}`]
}
