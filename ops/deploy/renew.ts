// `shardglass renew`: issues new certificates, and takes the steps to a new CA. It sends the files
// to the agents and checks what each machine then serves. Machines without agents get them by hand.

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { readSecret } from '../../server/credentials/secrets.ts'
import { parseFlags } from '../../server/process/flags.ts'
import { describe, Refusal } from '../../server/process/lifecycle.ts'
import { expiryMs, issuersOf } from '../../server/tls/certificates.ts'
import { TLS_PATH, TLS_STATE, type TlsUpdate } from '../agent/credentials.ts'
import { FILES } from '../agent/folder.ts'
import { plural } from '../views/format.ts'
import { type Access, callAgent, servedAt } from './agents.ts'
import {
  addNextCa,
  dropOldCas,
  readBundle,
  readLastCa,
  readNextCa,
  switchToNextCa,
} from './authority.ts'
import { askClusterIfUp, type ClusterState, type LastKnownState } from './cluster.ts'
import { RENEW_FLAGS } from './deploy-flags.ts'
import { DeploymentFolder } from './folder.ts'
import { changeLines, type Lines } from './instructions.ts'
import { firstStartIn } from './machine-files.ts'
import { type Machine, machinesOf } from './plan.ts'

const AFTER_RENEWAL = {
  none: [],
  add: ['Give admin/ca.crt to all clients. When everybody has it, run renew --ca switch.'],
  switch: ['When every machine has its new certificate, run renew --ca drop.'],
  drop: ['Give admin/ca.crt to all clients, so that they stop trusting the old CA.'],
}
/** Processes reload at once when their agent asks them to, and else within 5 s. */
const RELOAD_WAIT_MS = 20_000
/** A monthly renewal is too rare for certificates that last less than this. */
const SHORT_DAYS = 45
const POLL_MS = 250
const REMEDY = 'Start or decommission those machines, and run'

export async function renew(argv: Lines): Promise<Lines> {
  const { out, days, newKeys, ca, filesOnly } = parseFlags('shardglass renew', RENEW_FLAGS, argv)
  const folder = new DeploymentFolder(out)
  const previous = folder.readPlan()
  const isGuarded = ca === 'switch' || ca === 'drop'
  const state = previous.format === 2 && !filesOnly ? await askClusterIfUp(folder, previous) : null
  const plan = state?.plan ?? previous
  const started = state === null ? null : await startedMachines(folder, state, isGuarded)
  const trusted = readBundle(folder.admin)
  const access = (): Access => ({
    token: readSecret(join(folder.admin, 'admin.token')),
    ca: trusted,
  })
  if (isGuarded) await refuseIfAhead(folder, started ?? [], access, ca)
  if (ca === 'add') addNextCa(folder.admin)
  if (ca === 'switch') switchToNextCa(folder.admin)
  const certificates = machinesOf(plan).map(({ name }) => join(out, name, FILES.tlsCert))
  if (ca === 'drop') dropOldCas(folder.admin, certificates)
  const isIssued = newKeys || ca === undefined || ca === 'switch'
  const renewal = newKeys ? 'keys' : isIssued ? 'certificates' : 'nothing'
  folder.update(previous, { ...plan, days: days ?? plan.days }, { renewal })
  if (isIssued && (days ?? plan.days) < SHORT_DAYS) {
    folder.warnings.add(
      `the certificates last only ${plural(days ?? plan.days, 'day')}, as will later ones until you pass another --days`,
    )
  }
  const results = await Promise.all(
    (started ?? []).map(one => send(folder, one, access(), isIssued)),
  )
  const others = machinesOf(plan).filter(one => !started?.includes(one))
  const lines = [
    ...results.map(({ line }) => line),
    ...(started === null
      ? [copyLine(out)]
      : others.map(({ name }) => `${name} has not started yet: copy its folder again`)),
    ...changeLines(folder),
  ]
  const failed = results.filter(({ isDone }) => !isDone).length
  if (failed === 0) return [...lines, ...AFTER_RENEWAL[ca ?? 'none']]
  const again = ca === 'add' ? 'renew --ca add' : 'renew'
  const summary = `${failed} of ${results.length} machines did not take the new files`
  const remedies = [
    `If a certificate has expired: ${copyLine(out)}`,
    'If the CA was replaced from another copy of this folder: use that one, or shardglass rebuild-admin.',
    `If they are down: ${REMEDY} ${again} again.`,
  ]
  throw new Refusal([summary, ...lines, ...remedies].join('\n'))
}

/**
 * The machines to which files are sent. Null if no agent can be reached, as before the first start.
 * A guarded step needs proof that none runs, since it could cut off a machine behind a firewall.
 */
async function startedMachines(
  folder: DeploymentFolder,
  { plan: { machines }, fleet, members }: ClusterState | LastKnownState,
  isGuarded: boolean,
): Promise<readonly Machine[] | null> {
  if (fleet !== null) {
    // During a conversion some machines have replicas but no agent. No step may run ahead of them.
    const hasStarted = (machine: Machine): boolean =>
      fleet.machines.some(({ name, state }) => name === machine.name && state !== 'retired') ||
      firstStartIn(members, machine).replicas.length > 0
    return machines.filter(hasStarted)
  }
  const ports = await Promise.all(machines.map(machine => servedAt(machine, 'agent')))
  if (ports.some(port => port !== 'closed' && (isGuarded || port !== 'unreachable')))
    return machines
  folder.warnings.add('no agent can be reached, so no machine has got the new files')
  return null
}

function copyLine(out: string): string {
  return `Copy ${join(out, 'MACHINE/tls')} into each machine's folder, which is /var/lib/shardglass under systemd. Its processes reload it within 5 s.`
}

/** A step that ran ahead of a machine would cut that machine off from all others. */
async function refuseIfAhead(
  { admin }: DeploymentFolder,
  machines: readonly Machine[],
  access: () => Access,
  step: 'switch' | 'drop',
): Promise<void> {
  const newCa = step === 'switch' ? readNextCa(admin) : readLastCa(admin)
  const objections = await Promise.all(
    machines.map(async machine => {
      try {
        const call = { path: TLS_PATH, schema: TLS_STATE }
        const { cert, trusted } = await callAgent(machine, access(), call)
        if (!trusted.includes(newCa.fingerprint256))
          return [`${machine.name} does not trust the new CA`]
        const isOld = step === 'drop' && issuersOf([new X509Certificate(cert)], [newCa]) === null
        return isOld ? [`${machine.name} still has a certificate of the old CA`] : []
      } catch (error) {
        return [`${machine.name} cannot be asked: ${describe(error)}`]
      }
    }),
  )
  if (objections.flat().length === 0) return
  const earlier = step === 'switch' ? 'renew --ca add' : 'renew'
  const lines = [`not every machine is ready for --ca ${step}, so nothing was changed`]
  throw new Refusal(
    [
      ...lines,
      ...objections.flat(),
      `${REMEDY} ${earlier} again. If you copy the files by hand, pass --files-only.`,
    ].join('\n'),
  )
}

async function send(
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
  const deadline = performance.now() + RELOAD_WAIT_MS
  for (const listener of ['agent' as const, ...machine.gids, ...machine.services]) {
    while (![fingerprint, 'closed'].includes(await servedAt(machine, listener))) {
      const name = typeof listener === 'string' ? listener : `replica of group ${listener}`
      if (performance.now() >= deadline)
        throw new Error(`its ${name} does not serve the new certificate`)
      await sleep(POLL_MS)
    }
  }
}
