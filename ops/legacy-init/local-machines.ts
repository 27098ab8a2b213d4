// `shardglass start --machines N`: a deployment on one host, in which each machine is an agent with
// a folder and ports of its own. Prints what the controller does, so that one can watch it heal.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ShardmasterClient } from '../../server/client/clerk.ts'
import { describe } from '../../server/process/lifecycle.ts'
import { portOf, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { REPAIR_AFTER_MS } from '../../server/shardmaster/fleet/registry.ts'
import type { FleetView } from '../../server/shardmaster/fleet/view.ts'
import { ROOT } from '../local/foreman.ts'
import { logFileWriter } from '../local/log-file.ts'
import { takenPorts } from '../local/ports.ts'
import { DAYS } from '../provision/deploy-flags.ts'
import { quoted } from '../provision/machine-env.ts'
import { withCluster } from './cluster.ts'
import { DeploymentFolder } from './folder.ts'
import { createDeployment } from './init.ts'
import { shardctl } from './instructions.ts'
import { type Machine, machinesOf, type Plan } from './plan.ts'

/** The deployment's folder, within the local cluster's. */
export const MACHINES_FOLDER = 'machines'
const BASE_PORT = 14_100
const PORTS_PER_MACHINE = 1_000
/** Short enough to watch. */
const LOCAL_REPAIR_AFTER_MS = 10_000
const POLL_MS = 500
const HISTORY_LIMIT = 50

export type MachinesOptions = {
  /** The local cluster's folder. */
  readonly data: string
  readonly count: number
  readonly basePort: number | undefined
  readonly isQuiet: boolean
  readonly logSettings: NodeJS.ProcessEnv
}

/** The agents' ports of the deployment in the local cluster's folder, if it has one. */
export function agentsIn(data: string): readonly { name: string; port: number }[] {
  const folder = new DeploymentFolder(join(data, MACHINES_FOLDER))
  if (!existsSync(join(folder.admin, 'cluster.json'))) return []
  return machinesOf(folder.readPlan()).map(one => ({ name: one.name, port: portOf(one, 'agent') }))
}

/** Resolves when a signal has stopped all agents that it started. */
export async function runMachines(options: MachinesOptions): Promise<void> {
  const folder = new DeploymentFolder(join(options.data, MACHINES_FOLDER))
  const plan = existsSync(folder.admin) ? existingPlan(folder, options) : create(folder, options)
  const machines = machinesOf(plan)
  const apiPorts = machines.map(one => ({ name: one.name, port: portOf(one, 'api') }))
  const [taken] = await takenPorts([...agentsIn(options.data), ...apiPorts])
  if (taken !== undefined) {
    throw new Error(
      `port ${taken.port} of ${taken.name} is in use: is this cluster running already?`,
    )
  }
  const stopping = new AbortController()
  const { signal } = stopping
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => stopping.abort())
  // npm passes no signal on, so the end of the parent has to count as one.
  const parent = process.ppid
  const watch = setInterval(() => process.ppid !== parent && stopping.abort(), POLL_MS)
  console.log(`Starting ${machines.length} machines …`)
  const agents = machines.map(machine => startAgent(folder, machine, options, signal))
  const pids = agents.map(({ pid }) => pid)
  const welcome = (): string => welcomeText(folder, machines, pids)
  await withCluster(folder, plan, 'follow the cluster', client => follow(client, welcome, signal))
  console.log('\nstopping …')
  const running = agents.filter(agent => agent.exitCode === null && agent.signalCode === null)
  await Promise.all(running.map(agent => agent.kill('SIGTERM') && once(agent, 'exit')))
  clearInterval(watch)
  console.log('stopped')
}

function create(folder: DeploymentFolder, { count, basePort = BASE_PORT }: MachinesOptions): Plan {
  const machines = Array.from({ length: count }, (_, index) => ({
    name: `m${index + 1}`,
    host: '127.0.0.1',
    basePort: basePort + index * PORTS_PER_MACHINE,
    zone: '',
  }))
  const settings = { cluster: 'local-machines', basePort, shards: 64, days: DAYS, bind: null }
  return createDeployment(folder, { ...settings, machines, groups: 2, replicas: 3 })
}

function existingPlan(folder: DeploymentFolder, { count, basePort }: MachinesOptions): Plan {
  const plan = folder.readPlan()
  const { length } = plan.machines
  if (length === count && (basePort ?? plan.basePort) === plan.basePort) return plan
  throw new Error(
    `${folder.path} has ${length} machines from port ${plan.basePort}: use those, or delete them with shardglass reset`,
  )
}

function startAgent(
  { path }: DeploymentFolder,
  { name }: Machine,
  { isQuiet, logSettings }: MachinesOptions,
  stopping: AbortSignal,
): ChildProcess {
  const home = join(path, name)
  const variables = { NODE: process.execPath, SHARDGLASS_STARTER: `${process.pid}` }
  // The local cluster's settings, such as its token files, are not a deployment's.
  const inherited = Object.entries(process.env).filter(([key]) => !key.startsWith('SHARDGLASS_'))
  const agent = spawn('sh', [join(ROOT, 'ops/shardglass.sh'), 'run', home], {
    env: { ...Object.fromEntries(inherited), ...logSettings, ...variables },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  const log = `${home}.log`
  const keep = logFileWriter(log, error => console.error(`cannot write ${log}: ${describe(error)}`))
  for (const input of [agent.stdout, agent.stderr]) {
    createInterface({ input }).on('line', line => {
      keep(line)
      if (!isQuiet) console.log(`${name} | ${line}`)
    })
  }
  agent.on('exit', () => {
    if (stopping.aborted) return
    say(`${name} has ended (see ${log}). To boot it: npx shardglass run ${quoted(home)}`)
  })
  return agent
}

/** Prints the welcome once the groups have joined, and from then on each step of the controller. */
async function follow(
  client: ShardmasterClient,
  welcome: () => string,
  signal: AbortSignal,
): Promise<void> {
  let shown: { revision: number; summary: string } | null = null
  while (!signal.aborted) {
    const view = await client.machines(HISTORY_LIMIT, { signal }).catch(() => null)
    if (view !== null && shown === null && (await prepare(client, view, signal))) {
      console.log(welcome())
      shown = { revision: view.revision, summary: '' }
    }
    if (view !== null && shown !== null) {
      const revision: number = shown.revision
      const steps = view.history.filter(entry => entry.revision > revision && entry.op !== 'forget')
      for (const { reason } of steps.reverse()) say(reason)
      const summary = summaryOf(view)
      if (summary !== shown.summary && summary !== '') say(summary)
      shown = { revision: Math.max(revision, view.revision), summary }
    }
    await sleep(POLL_MS)
  }
}

/** Whether the cluster is ready. Shortens the default `repair after` once it is. */
async function prepare(
  client: ShardmasterClient,
  view: FleetView,
  signal: AbortSignal,
): Promise<boolean> {
  const replicas = view.machines.flatMap(machine => machine.replicas)
  if (!replicas.some(({ gid }) => gid > 0) || replicas.some(({ founders }) => founders !== null))
    return false
  if (view.repairAfterMs !== REPAIR_AFTER_MS) return true
  const change = client.changeMachines({ op: 'repairAfter', ms: LOCAL_REPAIR_AFTER_MS }, { signal })
  return await change.then(
    () => true,
    () => false,
  )
}

/** '' while the controller is at work. */
function summaryOf({ standstill, work, machines }: FleetView): string {
  if (standstill !== null || work.length > 0) return standstill ?? ''
  const holder = machines.find(({ services }) => services.includes('dashboard'))
  const dashboard =
    holder === undefined ? '' : `; the dashboard is at ${urlAt(holder, 'dashboard')}`
  return `all groups are at full strength${dashboard}`
}

function welcomeText(
  folder: DeploymentFolder,
  machines: readonly Machine[],
  pids: readonly (number | undefined)[],
): string {
  return [
    '',
    'Kill a machine, and watch the others take over its replicas:',
    ...machines.map(({ name }, index) => `  kill -9 ${pids[index]}    # ${name}`),
    '',
    `  npx ${shardctl(folder)} put colour blue`,
    `  npx ${shardctl(folder)} machine list`,
    '',
    `Each machine serves the whole API: ${machines.map(one => urlAt(one, 'api')).join(', ')}`,
    `Log in to the dashboard with ${join(folder.admin, 'admin.token')}. Its certificate is signed by ${join(folder.admin, 'ca.crt')}.`,
    'Ctrl-C stops the cluster.',
    '',
  ].join('\n')
}

function say(text: string): void {
  console.log(`${new Date().toTimeString().slice(0, 8)} ${text}`)
}
