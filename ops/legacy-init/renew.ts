// `shardglass renew`: issues new certificates, and takes the steps to a new CA. It sends the files
// to the agents and checks what each machine then serves. Machines without agents get them by hand.

import { join } from 'node:path'
import { type OptionsOf, parseFlags } from '../../server/process/flags.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { issuersOf } from '../../server/tls/certificates.ts'
import { FILES } from '../agent/folder.ts'
import type { Access } from '../deploy/agents.ts'
import { type Task, takeStep } from '../deploy/rotation.ts'
import { RENEW_FLAGS } from '../provision/deploy-flags.ts'
import { plural } from '../views/format.ts'
import { adminAccess, servedAt } from './agents.ts'
import { changeCa, readBundle, readLastCa, readNextCa } from './authority.ts'
import {
  askCluster,
  askClusterIfUp,
  type ClusterState,
  type LastKnownState,
  startedIn,
} from './cluster.ts'
import { refuseDuringEviction } from './eviction-file.ts'
import { DeploymentFolder } from './folder.ts'
import { changeLines, type Lines, unstartedLines } from './instructions.ts'
import { replacePeerToken } from './peer-token.ts'
import { type Machine, machinesOf, type Plan } from './plan.ts'
import { sendTlsFiles, tlsStateOf } from './tls-delivery.ts'

const AFTER_RENEWAL = {
  none: [],
  add: ['Give admin/ca.crt to all clients. When everybody has it, run renew --ca switch.'],
  switch: ['When every machine has its new certificate, run renew --ca drop.'],
  drop: ['Give admin/ca.crt to all clients, so that they stop trusting the old CA.'],
}
/** A monthly renewal is too rare for certificates that last less than this. */
const SHORT_DAYS = 45
const REMEDY = 'Start or decommission those machines, and run'

export async function renew(argv: Lines): Promise<Lines> {
  const flags = parseFlags('shardglass renew', RENEW_FLAGS, argv)
  const { out, days, aliases, newKeys, ca, filesOnly } = flags
  const folder = new DeploymentFolder(out)
  const previous = folder.readPlan()
  refuseDuringEviction(folder)
  if (flags.peerToken) {
    if (days === undefined && ca === undefined && !aliases && !newKeys && !filesOnly)
      return renewPeerToken(folder, previous)
    throw new Refusal('--peer-token renews no certificate: give it no other flag than --out')
  }
  const isGuarded = ca === 'switch' || ca === 'drop'
  const state = previous.format === 2 && !filesOnly ? await askClusterIfUp(folder, previous) : null
  const plan = state?.plan ?? previous
  const started = state === null ? null : await startedMachines(folder, state, isGuarded)
  const trusted = readBundle(folder.admin)
  const access = (): Access => ({ ...adminAccess(folder), ca: trusted })
  const isIssued = newKeys || aliases !== undefined || ca === undefined || ca === 'switch'
  const closing = (): Lines => [
    ...(started === null ? [copyLine(out)] : unstartedLines(plan, started)),
    ...changeLines(folder),
  ]
  const served = await takeStep(started ?? [], {
    check: isGuarded ? isReadyFor(ca, folder, access) : null,
    write: () => writeFiles(folder, { previous, plan, isIssued }, flags),
    deliver: {
      run: machine => sendTlsFiles(folder, machine, access(), isIssued),
      refusal: (failures, others) => [
        `${failures.length} of ${started?.length} machines did not take the new files`,
        ...others,
        ...failures.map(({ name, reason }) => `${name} failed: ${reason}`),
        ...closing(),
        `If a certificate has expired: ${copyLine(out)}`,
        'If the CA was replaced from another copy of this folder: use that one, or shardglass rebuild-admin.',
        `If they are down: ${REMEDY} ${ca === 'add' ? 'renew --ca add' : 'renew'} again.`,
      ],
    },
  })
  return [...served, ...closing(), ...AFTER_RENEWAL[ca ?? 'none']]
}

function writeFiles(
  folder: DeploymentFolder,
  { previous, plan, isIssued }: { previous: Plan; plan: Plan; isIssued: boolean },
  { days = plan.days, aliases, newKeys, ca }: OptionsOf<typeof RENEW_FLAGS>,
): void {
  const certificates = machinesOf(plan).map(({ name }) => join(folder.path, name, FILES.tlsCert))
  if (ca !== undefined) changeCa(folder.admin, ca, certificates)
  const renewal = newKeys ? 'keys' : isIssued ? 'certificates' : 'nothing'
  const names = aliases?.join() === 'none' ? undefined : aliases ? [...aliases] : plan.aliases
  folder.update(previous, { ...plan, days, aliases: names }, { renewal })
  if (isIssued && days < SHORT_DAYS) {
    folder.warnings.add(
      `the certificates last only ${plural(days, 'day')}, as will later ones until you pass another --days`,
    )
  }
}

async function renewPeerToken(folder: DeploymentFolder, previous: Plan): Promise<Lines> {
  if (previous.format === 1) {
    throw new Refusal(
      'these machines have no agent: run shardglass convert first, or rotate the peer token by hand',
    )
  }
  const state = await askCluster(folder, previous)
  const started = startedIn(state)
  folder.update(previous, state.plan)
  await replacePeerToken(folder, state.plan, started)
  return [
    `The peer token is replaced on ${started.map(({ name }) => name).join(', ')}.`,
    ...unstartedLines(state.plan, started),
    ...changeLines(folder),
  ]
}

/**
 * The machines to which files are sent. Null if no agent can be reached, as before the first start.
 * A guarded step needs proof that none runs, since it could cut off a machine behind a firewall.
 */
async function startedMachines(
  folder: DeploymentFolder,
  state: ClusterState | LastKnownState,
  isGuarded: boolean,
): Promise<readonly Machine[] | null> {
  if (state.fleet !== null) return startedIn(state)
  const { machines } = state.plan
  const ports = await Promise.all(machines.map(machine => servedAt(machine, 'agent')))
  if (ports.some(port => port !== 'closed' && (isGuarded || port !== 'unreachable')))
    return machines
  folder.warnings.add('no agent can be reached, so no machine has got the new files')
  return null
}

function copyLine(out: string): string {
  return `Copy ${join(out, 'MACHINE/tls')} into each machine's folder, which is /var/lib/shardglass under systemd. Its processes reload it within 5 s.`
}

function isReadyFor(
  phase: 'switch' | 'drop',
  { admin }: DeploymentFolder,
  access: () => Access,
): Task<Machine> {
  const newCa = phase === 'switch' ? readNextCa(admin) : readLastCa(admin)
  return {
    run: async machine => {
      const { certificate, trusted } = await tlsStateOf(machine, access()).catch(error => {
        throw new Error(`cannot be asked: ${describe(error)}`)
      })
      if (!trusted.includes(newCa.fingerprint256)) throw new Error('does not trust the new CA')
      if (phase === 'drop' && issuersOf([certificate], [newCa]) === null)
        throw new Error('still has a certificate of the old CA')
    },
    refusal: failures => [
      `not every machine is ready for --ca ${phase}, so nothing was changed`,
      ...failures.map(({ name, reason }) => `${name} ${reason}`),
      `${REMEDY} ${phase === 'switch' ? 'renew --ca add' : 'renew'} again. If you copy the files by hand, pass --files-only.`,
    ],
  }
}
