// `shardglass start --machines N`: runs `shardglass serve` several times on one host, each with a
// folder and ports of its own. Prints what the controller does, so that one can watch it heal.

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import * as z from 'zod'
import { ShardmasterClient } from '../../../server/client/clerk.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import { portOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { type MachineAddress, REPAIR_AFTER_MS } from '../../../server/shardmaster/fleet/registry.ts'
import type { FleetView } from '../../../server/shardmaster/fleet/view.ts'
import { replaceFile } from '../../../server/storage/atomic-file.ts'
import { FILES, isManaged, type MachineFile, readJsonFile } from '../agent/folder.ts'
import { placeText } from '../agent/served/own-address.ts'
import { ROOT } from '../local/foreman.ts'
import { logFileWriter } from '../local/log-file.ts'
import { takenPorts } from '../local/ports.ts'
import { type Lines, readAccess, withClient } from './agents.ts'
import { SecretFolder } from './secret-folder.ts'

/** The deployment's folder, within the local cluster's. */
export const MACHINES_FOLDER = 'machines'
const SHAPE_FILE = 'machines.json'
const SHAPE = z.object({ count: z.int().min(1), basePort: z.int() })
const BASE_PORT = 14_100
const PORTS_PER_MACHINE = 1_000
/** Short enough to watch. */
const LOCAL_REPAIR_AFTER_MS = 10_000
/** Enough for nine machines on a slow host. */
const CREATE_SECONDS = 600
const SHARDCTL_REFUSED = 4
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

type LocalMachines = {
  /** It has `admin/`, and a folder for each machine. */
  readonly path: string
  readonly basePort: number
  readonly machines: readonly MachineAddress[]
  /** The arguments of `shardglass` that boot a machine. */
  readonly argumentsOf: (machine: MachineAddress) => Lines
}

/** The machines in the local cluster's folder; null if it has none. */
export function servedMachines(data: string): LocalMachines | null {
  const path = join(data, MACHINES_FOLDER)
  if (!existsSync(join(path, SHAPE_FILE))) return null
  return machinesAt(path, readJsonFile(join(path, SHAPE_FILE), SHAPE))
}

export function agentsOf(local: LocalMachines | null): readonly { name: string; port: number }[] {
  return (local?.machines ?? []).map(one => ({ name: one.name, port: portOf(one, 'agent') }))
}

/** Resolves when a signal has stopped all agents that it started. */
export async function runMachines(options: MachinesOptions): Promise<void> {
  const local = servedMachines(options.data) ?? createFolder(options)
  const { path, machines, basePort } = local
  if (machines.length !== options.count || (options.basePort ?? basePort) !== basePort) {
    throw new Error(
      `${path} has ${machines.length} machines from port ${basePort}: use those, or delete them with shardglass reset`,
    )
  }
  const apiPorts = machines.map(one => ({ name: one.name, port: portOf(one, 'api') }))
  const [taken] = await takenPorts([...agentsOf(local), ...apiPorts])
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
  const agents = machines.map(machine => startAgent(local, machine, options, signal))
  const pids = agents.map(({ pid }) => pid)
  const admin = join(path, 'admin')
  const access = readAccess({ tokenFile: join(admin, 'admin.token'), tlsCa: join(admin, 'ca.crt') })
  const client = new ShardmasterClient({
    shardmasters: machines.map(one => urlAt(one, 'api')),
    ...access,
  })
  const created = createCluster(admin, signal)
  const welcome = created.then(() => welcomeText(admin, machines, pids))
  await withClient(client, 'follow the cluster', () => follow(client, welcome, signal))
  console.log('\nstopping …')
  const running = agents.filter(agent => agent.exitCode === null && agent.signalCode === null)
  await Promise.all(running.map(agent => agent.kill('SIGTERM') && once(agent, 'exit')))
  clearInterval(watch)
  console.log('stopped')
}

function machinesAt(path: string, { count, basePort }: z.infer<typeof SHAPE>): LocalMachines {
  const machines = Array.from({ length: count }, (_, index) => ({
    name: `m${index + 1}`,
    host: '127.0.0.1',
    basePort: basePort + index * PORTS_PER_MACHINE,
    zone: '',
  }))
  const secret = new SecretFolder(join(path, 'admin')).at('secret')
  const argumentsOf = ({ name, basePort }: MachineAddress): Lines => [
    ...['serve', '--join', machines.map(placeText).join(), '--base-port', `${basePort}`],
    ...['--data', join(path, name), '--secret-file', secret],
  ]
  return { path, basePort, machines, argumentsOf }
}

/** The shape is written last, so the next start finishes an interrupted one. */
function createFolder({ data, count, basePort = BASE_PORT }: MachinesOptions): LocalMachines {
  const local = machinesAt(join(data, MACHINES_FOLDER), { count, basePort })
  const secret = new SecretFolder(join(local.path, 'admin'))
  if (!existsSync(secret.at('secret'))) secret.create()
  const shardmasters = local.machines.map(one => urlAt(one, 'api')).join()
  const context = { shardmasters, tokenFile: 'admin.token', tlsCa: 'ca.crt' }
  replaceFile(join(local.path, 'admin/context.json'), `${JSON.stringify(context, null, 2)}\n`)
  writeShape(local.path, { count, basePort })
  return local
}

export function writeShape(path: string, shape: z.infer<typeof SHAPE>): void {
  replaceFile(join(path, SHAPE_FILE), `${JSON.stringify(shape)}\n`)
}

/**
 * `serve` names a new machine after its address, and keeps a name that its folder already has. It
 * rewrites the other fields once it has a cluster.
 */
function giveName(home: string, machine: MachineAddress): void {
  if (isManaged(home)) return
  const seeds = [urlAt(machine, 0)]
  const file: MachineFile = {
    format: 1,
    cluster: 'none',
    ...machine,
    bind: null,
    shards: 1,
    isFilled: true,
    seeds,
  }
  mkdirSync(home, { recursive: true, mode: 0o700 })
  replaceFile(join(home, FILES.machine), `${JSON.stringify(file)}\n`)
}

/** Runs at every start: it resumes an interrupted run, and is refused once there is a cluster. */
async function createCluster(admin: string, signal: AbortSignal): Promise<void> {
  const create = ['--context', admin, 'create', '--wait-seconds', `${CREATE_SECONDS}`]
  const args = [join(ROOT, 'dist/ops/shardctl.js'), ...create]
  await promisify(execFile)(process.execPath, args, { env: inheritedEnv(), signal }).catch(
    error => {
      if (!signal.aborted && error.code !== SHARDCTL_REFUSED) say(describe(error))
    },
  )
}

/** The local cluster's settings, such as its token files, are not a deployment's. */
function inheritedEnv(): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(process.env).filter(([key]) => !key.startsWith('SHARDGLASS_')),
  )
}

function startAgent(
  { path, argumentsOf }: LocalMachines,
  machine: MachineAddress,
  { isQuiet, logSettings }: MachinesOptions,
  stopping: AbortSignal,
): ChildProcess {
  const { name } = machine
  const home = join(path, name)
  giveName(home, machine)
  const variables = { NODE: process.execPath, SHARDGLASS_STARTER: `${process.pid}` }
  const agent = spawn('sh', [join(ROOT, 'ops/shardglass.sh'), ...argumentsOf(machine)], {
    env: { ...inheritedEnv(), ...logSettings, ...variables },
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
    const boot = argumentsOf(machine).map(quoted).join(' ')
    say(`${name} has ended (see ${log}). To boot it: npx shardglass ${boot}`)
  })
  return agent
}

/** Prints the welcome once the groups have joined, and from then on each step of the controller. */
async function follow(
  client: ShardmasterClient,
  welcome: Promise<string>,
  signal: AbortSignal,
): Promise<void> {
  let shown: { revision: number; summary: string } | null = null
  while (!signal.aborted) {
    const view = await client.machines(HISTORY_LIMIT, { signal }).catch(() => null)
    if (view !== null && shown === null && (await prepare(client, view, signal))) {
      console.log(await welcome)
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

/** Whether the cluster is ready. Until then it adds the second group, and shortens `repair after`. */
async function prepare(
  client: ShardmasterClient,
  view: FleetView,
  signal: AbortSignal,
): Promise<boolean> {
  const order = (action: Parameters<typeof client.changeMachines>[0]): Promise<boolean> =>
    client.changeMachines(action, { signal }).then(
      () => true,
      () => false,
    )
  if (view.lastGid < 2) {
    // On a few machines `create` adds one group. The second gives handoffs to look at.
    if (view.lastGid === 1) await order({ op: 'addGroup', gid: 2, size: null })
    return false
  }
  const replicas = view.machines.flatMap(machine => machine.replicas)
  if (!replicas.some(({ gid }) => gid > 0) || replicas.some(({ founders }) => founders !== null))
    return false
  if (view.repairAfterMs !== REPAIR_AFTER_MS) return true
  return await order({ op: 'repairAfter', ms: LOCAL_REPAIR_AFTER_MS })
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
  admin: string,
  machines: readonly MachineAddress[],
  pids: readonly (number | undefined)[],
): string {
  return [
    '',
    'Kill a machine, and watch the others take over its replicas:',
    ...machines.map(({ name }, index) => `  kill -9 ${pids[index]}    # ${name}`),
    '',
    `  npx shardctl --context ${quoted(admin)} put colour blue`,
    `  npx shardctl --context ${quoted(admin)} machine list`,
    '',
    `Each machine serves the whole API: ${machines.map(one => urlAt(one, 'api')).join(', ')}`,
    `Log in to the dashboard with ${join(admin, 'admin.token')}. Its certificate is signed by ${join(admin, 'ca.crt')}.`,
    'Ctrl-C stops the cluster.',
    '',
  ].join('\n')
}

/** Quotes a word for sh. */
function quoted(word: string): string {
  return /^[\w.,:/-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}

function say(text: string): void {
  console.log(`${new Date().toTimeString().slice(0, 8)} ${text}`)
}
