// A cluster of machines under agents, made and run by the real commands. Machines are numbered from
// 1; each is a loopback address and a copy of its folder. Needs Linux, and a built dist/.

import { randomInt } from 'node:crypto'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { type Answer, Connections } from '../../../server/client/connection/connections.ts'
import { type Listener, portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { SERVICES } from '../../../server/shardmaster/fleet/registry.ts'
import {
  type FleetView,
  MACHINE_SILENT_MS,
  type MachineView,
} from '../../../server/shardmaster/fleet/view.ts'
import { Child, ROOT } from './child.ts'
import { freeBase, until } from './cluster.ts'
import { settled } from './settled.ts'
import { shardctlSays } from './shardctl.ts'

const SCRIPT = 'ops/shardglass.sh'
export const SHARDGLASS = join(ROOT, SCRIPT)
/** Generous, since a dozen processes may share a core with other tests. */
export const PATIENCE_MS = 180_000
const MACHINES_MAX = 9
const POLL_MS = 300

export type ManagedOptions = {
  /** Default: 3. */
  readonly machines?: number
  /** Default: 1. */
  readonly groups?: number
  /** Further flags of `shardglass init`. */
  readonly flags?: readonly string[]
  /** The build whose agents run. */
  readonly root?: string
  readonly sharesSession?: Hosting['sharesSession']
}

/** Where the machines run. */
export type Hosting = {
  readonly parentFolder: string
  readonly basePort: number
  /** A machine's host is this followed by its number. */
  readonly hostPrefix: string
  readonly machinesMax: number
  /** Agents stay in this process's session, so that a busy machine can use an idle one's CPU. */
  readonly sharesSession?: boolean
  /** The prefix that runs a command on the machine. */
  enter(number: number): readonly string[]
}

export class ManagedCluster {
  readonly folder: string
  /** The folder that `init` writes. */
  readonly out: string
  readonly admin: string
  readonly basePort: number
  /** The build whose `shardglass` runs the next commands and agents. */
  root = ROOT
  protected readonly hosting: Hosting
  /** By folder. */
  private readonly agents = new Map<string, Child>()
  private readonly clients: { close(): Promise<void> }[] = []
  private ownClient: ShardmasterClient | null = null
  private lastView: FleetView | null = null

  constructor(hosting: Hosting) {
    this.hosting = hosting
    this.basePort = hosting.basePort
    this.folder = mkdtempSync(join(hosting.parentFolder, 'managed-'))
    this.out = join(this.folder, 'prod')
    this.admin = join(this.out, 'admin')
  }

  /** Reserves addresses and a folder, for a test that runs `init` itself. */
  static async empty(sharesSession = false): Promise<ManagedCluster> {
    return new ManagedCluster(await loopbackHosting(sharesSession))
  }

  /** Writes the folders, and starts nothing. */
  static async init({ machines = 3, groups = 1, flags = [], sharesSession }: ManagedOptions = {}) {
    const cluster = await ManagedCluster.empty(sharesSession)
    const hosts = numbersTo(machines).map(number => cluster.host(number))
    await cluster.shardglass(
      ...['init', '--machines', hosts.join(), '--groups', `${groups}`, '--shards', '6'],
      ...['--base-port', `${cluster.basePort}`, ...flags],
    )
    return cluster
  }

  /** Resolves once it has settled. */
  static async start(options: ManagedOptions = {}): Promise<ManagedCluster> {
    const cluster = await ManagedCluster.init(options)
    cluster.root = options.root ?? ROOT
    try {
      for (const number of numbersTo(options.machines ?? 3)) cluster.start(number)
      await cluster.settled(numbersTo(options.groups ?? 1))
      return cluster
    } catch (error) {
      const report = cluster.report()
      await cluster.stop()
      throw new Error(report, { cause: error })
    }
  }

  /** Also the machine's name. */
  host(number: number): string {
    return `${this.hosting.hostPrefix}${number}`
  }

  numberOf({ name }: Pick<MachineView, 'name'>): number {
    return Number(/\d+$/.exec(name)?.[0])
  }

  url(number: number, listener: Listener): string {
    return urlAt({ host: this.host(number), basePort: this.basePort }, listener)
  }

  /** The folder on the machine. */
  home(number: number): string {
    return join(this.folder, 'machines', `${number}`)
  }

  get token(): string {
    return readFileSync(join(this.admin, 'admin.token'), 'utf8').trim()
  }

  get ca(): string {
    return readFileSync(join(this.admin, 'ca.crt'), 'utf8')
  }

  /** Copies the machine's folder from `out`, over whatever is there. */
  install(number: number): void {
    cpSync(join(this.out, this.host(number)), this.home(number), { recursive: true })
  }

  /** Boots the machine, and installs it first if it has no folder. */
  start(number: number): Child {
    if (!existsSync(this.home(number))) this.install(number)
    return this.run(this.home(number), this.hosting.enter(number))
  }

  /**
   * `shardglass run` on any folder, in a session of its own as under systemd. Linux shares the CPU
   * among sessions, and one share cannot start a whole cluster beside other tests.
   */
  run(folder: string, prefix: readonly string[] = []): Child {
    const command = [...prefix, 'sh', join(this.root, SCRIPT), 'run', folder]
    return this.agentIn(folder).run(
      command,
      { NODE: process.execPath, SHARDGLASS_HOSTS: '1' },
      { detached: !this.hosting.sharesSession },
    )
  }

  /** Its output covers all boots, and the machine's children. */
  agent(number: number): Child {
    return this.agentIn(this.home(number))
  }

  /** The pids of the agent's children. */
  children(number: number): readonly number[] {
    return childrenOf(this.agent(number).pid)
  }

  /** As a loss of power: all of the machine's processes end at once. */
  kill(number: number): Promise<void> {
    return killWithChildren(this.agent(number))
  }

  /** As `systemctl stop`. Resolves to the exit code. */
  async shutDown(number: number): Promise<number> {
    await this.agent(number).kill('SIGTERM')
    return this.agent(number).gone()
  }

  async reboot(number: number): Promise<void> {
    await this.kill(number)
    this.start(number)
  }

  /** Kills the machine and empties its disk. The rest of its folder stays. */
  async wipe(number: number): Promise<void> {
    await this.kill(number)
    rmSync(join(this.home(number), 'data'), { recursive: true, force: true })
  }

  /** Runs `shardglass COMMAND FLAGS… --out OUT`. Resolves to its output; rejects if it fails. */
  async shardglass(...args: readonly string[]): Promise<string> {
    const command = ['sh', join(this.root, SCRIPT), ...args, '--out', this.out]
    const child = new Child('shardglass').run(command, { NODE: process.execPath })
    const code = await child.gone()
    if (code !== 0) throw new Error(`shardglass ${args[0]} exited with ${code}: ${child.output}`)
    return child.output
  }

  /** Runs shardctl with the admin folder as its context. Rejects if it fails. */
  shardctl(...args: readonly string[]): Promise<string> {
    return shardctlSays(['--context', this.admin, ...args], {})
  }

  /** Knows only the shardmasters that are in the admin folder now, as a user's program would. */
  clerk(options: object = {}): Clerk {
    const plan = JSON.parse(readFileSync(join(this.admin, 'cluster.json'), 'utf8'))
    const shardmasters = plan.machines
      .filter(({ gids }) => gids.includes(0))
      .map(machine => urlAt(machine, 0))
    const access = { token: this.token, ca: () => this.ca, timeoutMs: PATIENCE_MS }
    return this.keep(new Clerk({ shardmasters, ...access, ...options }))
  }

  /** Finds the shardmasters on whichever machines they are. */
  get shardmasters(): ShardmasterClient {
    const shardmasters = numbersTo(this.hosting.machinesMax).map(number => this.url(number, 0))
    const access = { token: () => this.token, ca: () => this.ca, timeoutMs: PATIENCE_MS }
    this.ownClient ??= this.keep(new ShardmasterClient({ shardmasters, ...access }))
    return this.ownClient
  }

  /** One request with the admin token. */
  async request(url: string, path: string, more: object = {}): Promise<Answer> {
    const connections = new Connections({ perNode: 1, tls: { ca: this.ca } })
    const headers = { authorization: `Bearer ${this.token}` }
    const request = { method: 'GET', path, headers, ...more } as const
    const answer = await connections.exchange(url, request, { timeoutMs: 30_000 })
    await connections.close()
    return answer
  }

  async repairAfter(ms: number): Promise<void> {
    await this.shardmasters.changeMachines({ op: 'repairAfter', ms })
  }

  /** Resolves to the first view of the fleet for which the condition holds. */
  async untilFleet(
    what: string,
    condition: (view: FleetView) => boolean | Promise<boolean>,
  ): Promise<FleetView> {
    const holds = async (): Promise<boolean> => {
      const view = await this.shardmasters.machines(200, { timeoutMs: 10_000 }).catch(() => null)
      this.lastView = view ?? this.lastView
      if (view !== null && (await condition(view))) return true
      await new Promise(done => setTimeout(done, POLL_MS))
      return false
    }
    await until(what, holds, PATIENCE_MS)
    return this.lastView
  }

  /**
   * Waits until the shardmasters and these groups, all joined, have `size` voters on running
   * machines and no others, and both services run.
   */
  fullStrength(gids: readonly number[] = [1], size = 3): Promise<FleetView> {
    return this.untilFleet(`full strength of groups ${gids.join(', ')}`, view => {
      const up = view.machines.filter(
        machine =>
          machine.state !== 'retired' &&
          machine.silentMs < MACHINE_SILENT_MS &&
          this.agent(this.numberOf(machine)).isRunning,
      )
      const services = up.flatMap(({ last }) => last?.services ?? []).filter(one => one.isRunning)
      const areServed = SERVICES.every(name => services.some(({ service }) => service === name))
      const copies = view.balancer && !view.standstill ? Math.min(2, up.length) : 1
      const areCopied =
        view.machines.flatMap(one => one.services).length >= copies * SERVICES.length &&
        up.flatMap(one => one.services).length <= services.length
      return areServed && areCopied && [0, ...gids].every(gid => isAtStrength(up, gid, size))
    })
  }

  /** At full strength, and with every shard where it belongs. */
  async settled(gids: readonly number[] = [1], size = 3): Promise<void> {
    const { machines } = await this.fullStrength(gids, size)
    const nodes = machines.flatMap(machine =>
      machine.replicas
        .filter(({ order }) => order === 'run' && machine.state !== 'retired')
        .map(one => ({ name: urlAt(machine, portIndexOf(one)), gid: one.gid, isRunning: true })),
    )
    const status = async (url: string) => {
      const answer = await this.request(url, '/v1/status')
      return answer.status === 200 ? JSON.parse(answer.body) : null
    }
    const wanted = { gids, timeoutMs: PATIENCE_MS }
    await settled({ nodes, status, shardmasters: () => this.shardmasters }, wanted)
  }

  /** The end of each machine's output, and the last view of the fleet: for a failed test. */
  report(charsEach = 4_000): string {
    const outputs = [...this.agents].map(([folder, { output }]) => {
      return `--- ${folder}\n${output.slice(-charsEach)}`
    })
    const { machines = [], history = [], ...rest } = this.lastView ?? {}
    const lines = machines.map(({ name, id, state, silentMs, replicas, services }) => {
      const held = replicas.map(({ gid, replica, order }) => `${gid}/${replica}:${order}`)
      return [name, id, state, `silent ${silentMs} ms`, ...held, ...services].join(' ')
    })
    const steps = history.slice(0, 20).map(({ op, reason }) => `${op}: ${reason}`)
    return [...outputs, '--- fleet', ...lines, JSON.stringify(rest), ...steps].join('\n')
  }

  async stop(): Promise<void> {
    await Promise.all([...this.agents.values()].map(killWithChildren))
    await Promise.all(this.clients.map(client => client.close()))
    rmSync(this.folder, { recursive: true, force: true })
  }

  private agentIn(folder: string): Child {
    const agent = this.agents.get(folder) ?? new Child(folder)
    this.agents.set(folder, agent)
    return agent
  }

  protected keep<Client extends { close(): Promise<void> }>(client: Client): Client {
    this.clients.push(client)
    return client
  }
}

/** Free ports on loopback addresses of their own. */
export async function loopbackHosting(sharesSession = false): Promise<Hosting> {
  return {
    parentFolder: tmpdir(),
    basePort: await freeBase(),
    hostPrefix: `127.${64 + randomInt(64)}.${randomInt(256)}.`,
    machinesMax: MACHINES_MAX,
    sharesSession,
    enter: () => [],
  }
}

/** Whether the process exists, and is no zombie. */
export function isRunning(pid: number): boolean {
  const stat = statOf(pid)
  return stat !== null && stat.state !== 'Z'
}

export function childrenOf(parent: number | undefined): readonly number[] {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger)
  return parent === undefined ? [] : pids.filter(pid => statOf(pid)?.parent === parent)
}

function isAtStrength(machines: readonly MachineView[], gid: number, size: number): boolean {
  const observations = machines.flatMap(({ replicas, last }) =>
    replicas
      .filter(entry => entry.gid === gid && entry.order === 'run')
      .map(({ since, founders }) => {
        const found = last?.replicas.find(one => one.gid === gid && one.since === since)
        return founders === null ? found?.observed : null
      }),
  )
  const voters = observations.find(one => one?.role === 'leader')?.members ?? []
  const isVoter = (one): boolean =>
    ['leader', 'follower'].includes(one?.role) &&
    voters.some(({ incarnation }) => incarnation === one.incarnation)
  return voters.length === size && observations.length === size && observations.every(isVoter)
}

async function killWithChildren(agent: Child): Promise<void> {
  // A stopped agent starts no child between the listing and the kill.
  agent.signal('SIGSTOP')
  const children = childrenOf(agent.pid)
  for (const pid of children) process.kill(pid, 'SIGKILL')
  await agent.kill()
  await until('the children have ended', () => !children.some(isRunning))
}

function statOf(pid: number): { state: string; parent: number } | null {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'utf8')
    const [state, parent] = text.slice(text.lastIndexOf(')') + 2).split(' ')
    return { state, parent: Number(parent) }
  } catch {
    return null
  }
}

export function numbersTo(last: number): number[] {
  return Array.from({ length: last }, (_, index) => index + 1)
}
