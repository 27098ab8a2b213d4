// A cluster of machines under `shardglass serve`, made and run by the real commands. Machines are
// numbered from 1; each is a loopback address and a volume. Needs Linux, and a built dist/.

import { execFile } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { secret } from '../../../ops/machine/deploy/secret.ts'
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

export type ServedOptions = {
  /** How many machines --join names. Default: 3. */
  readonly machines?: number
  /** At least this many. `shardctl create` makes one for every three machines. */
  readonly groups?: number
  /** Further flags of every `shardglass serve`. */
  readonly flags?: readonly string[]
  /** The build that writes the secret, runs the agents and creates the cluster. */
  readonly root?: string
  /** The flags of `shardctl create`. Default: few shards. */
  readonly createFlags?: readonly string[]
  readonly sharesSession?: Hosting['sharesSession']
  /** Default: free addresses. */
  readonly hosting?: Hosting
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

export class ServedCluster {
  readonly folder: string
  /** The folder of `shardglass secret`. */
  readonly admin: string
  readonly basePort: number
  /** The build whose `shardglass` runs the next agents. */
  root = ROOT
  /** The machines of --join. */
  founders: readonly number[] = []
  flags: readonly string[] = []
  /** The URL that `shardctl` and `clerk` get. Null: the API port of the first running founder. */
  address: string | null = null
  protected readonly hosting: Hosting
  /** By the machine's number. */
  private readonly agents = new Map<number, Child>()
  private readonly clients: { close(): Promise<void> }[] = []
  private ownClient: ShardmasterClient | null = null
  private lastView: FleetView | null = null

  constructor(hosting: Hosting) {
    this.hosting = hosting
    this.basePort = hosting.basePort
    this.folder = mkdtempSync(join(hosting.parentFolder, 'served-'))
    this.admin = join(this.folder, 'admin')
  }

  /** Writes the secret, and starts nothing. */
  static async init(options: ServedOptions = {}) {
    const { machines = 3, flags = [], root = ROOT, sharesSession, hosting } = options
    const cluster = new ServedCluster(hosting ?? (await loopbackHosting(sharesSession)))
    cluster.founders = numbersTo(machines)
    cluster.flags = flags
    cluster.root = root
    if (root === ROOT) await secret(['--out', cluster.admin])
    else await runIn(root, 'deploy', ['secret', '--out', cluster.admin])
    return cluster
  }

  /** Starts the machines, creates the cluster, and resolves once it has settled. */
  static async start(options: ServedOptions = {}): Promise<ServedCluster> {
    const cluster = await ServedCluster.init(options)
    try {
      await cluster.startAll()
      await cluster.create(options)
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

  /** The machine's --data. */
  home(number: number): string {
    return join(this.folder, 'machines', `${number}`)
  }

  get token(): string {
    return readFileSync(join(this.admin, 'admin.token'), 'utf8').trim()
  }

  get ca(): string {
    return readFileSync(join(this.admin, 'ca.crt'), 'utf8')
  }

  get secretFile(): string {
    return join(this.admin, 'cluster.secret')
  }

  get apiUrl(): string {
    const running = this.founders.find(number => this.agent(number).isRunning)
    return this.address ?? this.url(running ?? 1, 'api')
  }

  /** The flags with which a command reaches the cluster as its admin. */
  get access(): readonly string[] {
    const [token, ca] = ['admin.token', 'ca.crt'].map(name => join(this.admin, name))
    return ['--shardmasters', this.apiUrl, '--token-file', token, '--tls-ca', ca]
  }

  /** Boots any machine, a founder or not. Its settings are variables, which `flags` override. */
  start(number: number, flags: readonly string[] = [], env: NodeJS.ProcessEnv = {}): Child {
    const settings = {
      NODE: process.execPath,
      SHARDGLASS_HOSTS: '1',
      SHARDGLASS_JOIN: this.founders.map(one => this.host(one)).join(),
      SHARDGLASS_DATA: this.home(number),
      SHARDGLASS_SECRET_FILE: this.secretFile,
      SHARDGLASS_HOST: this.host(number),
      SHARDGLASS_BASE_PORT: `${this.basePort}`,
    }
    const serve = ['sh', join(this.root, SCRIPT), 'serve', ...this.flags, ...flags]
    const command = [...this.hosting.enter(number), ...serve]
    // A session of its own, as under systemd: Linux shares the CPU among sessions, and one share
    // cannot start a whole cluster beside other tests.
    const detached = !this.hosting.sharesSession
    return this.agent(number).run(command, { ...settings, ...env }, { detached })
  }

  /** Boots the founders, and waits until they are live. */
  async startAll(): Promise<void> {
    for (const number of this.founders) this.start(number)
    for (const number of this.founders) await this.untilLive(number)
  }

  /** Runs `shardctl create`, adds further groups, and waits until all have settled. */
  async create({ groups = 1, createFlags = ['--shards', '6'] }: ServedOptions = {}): Promise<void> {
    const create = [...this.access, 'create', ...createFlags]
    if (this.root === ROOT) await shardctlSays(create, {})
    else await runIn(this.root, 'shardctl', ['--timeout', '60', ...create])
    const created = Math.max(1, Math.floor(this.founders.length / 3))
    const gids = numbersTo(Math.max(groups, created))
    for (const gid of gids.slice(created))
      await this.shardmasters.changeMachines({ op: 'addGroup', gid, size: null })
    await this.settled(gids, Math.min(3, this.founders.length))
  }

  async untilLive(number: number): Promise<void> {
    const agent = this.agent(number)
    const isLive = async (): Promise<boolean> =>
      (await this.request(this.url(number, 'agent'), '/healthz')).status === 200
    await until(`machine ${number} is live`, async () => !agent.isRunning || isLive(), PATIENCE_MS)
    if (!agent.isRunning) throw new Error(`machine ${number} has ended: ${agent.output}`)
  }

  /** Waits until the agent's `/readyz` gives a reason that contains this text. */
  async untilUnready(number: number, text: string): Promise<void> {
    const says = async (): Promise<boolean> =>
      `${(await this.request(this.url(number, 'agent'), '/readyz')).body}`.includes(text)
    await until(`machine ${number} says "${text}"`, says, PATIENCE_MS)
  }

  /** Its output covers all boots, and the machine's children. */
  agent(number: number): Child {
    const agent = this.agents.get(number) ?? new Child(`machine ${number}`)
    this.agents.set(number, agent)
    return agent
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

  /** Kills the machine and deletes its volume. */
  async wipe(number: number): Promise<void> {
    await this.kill(number)
    rmSync(this.home(number), { recursive: true, force: true })
  }

  /** Runs shardctl with one address, the token and the CA. Rejects if it fails. */
  shardctl(...args: readonly string[]): Promise<string> {
    return shardctlSays([...this.access, ...args], {})
  }

  /** What `shardctl keyspace credentials` prints. */
  async credentials(...args: readonly string[]) {
    return JSON.parse(await this.shardctl('--json', 'keyspace', 'credentials', ...args))
  }

  /** Calls the JSON gateway of the first of these fronts. `servername` goes into the handshake. */
  async etcd({ endpoints, password }, path: string, json: object = {}, servername?: string) {
    const options = { method: 'POST', ca: this.ca, servername, agent: false }
    const sent = request(`${endpoints[0]}/v3/${path}`, {
      ...options,
      headers: { authorization: password },
    })
    const [response] = await once(sent.end(JSON.stringify(json)), 'response')
    const body = await text(response)
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`)
    return JSON.parse(body)
  }

  /** Knows only `address`, or else the founders' API ports, which forward its calls. */
  clerk(options: object = {}): Clerk {
    const endpoints = this.address ? [this.address] : this.founders.map(one => this.url(one, 'api'))
    const access = { token: this.token, ca: () => this.ca, timeoutMs: PATIENCE_MS }
    return this.keep(new Clerk({ endpoints, ...access, ...options }))
  }

  /** Reads the configuration at the founders' API ports, and calls each group's leader itself. */
  routingClerk(options: object = {}): Clerk {
    const shardmasters = this.founders.map(one => this.url(one, 'api'))
    return this.clerk({ endpoints: undefined, shardmasters, ...options })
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
    const outputs = [...this.agents.values()].map(({ name, output }) => {
      return `--- ${name}\n${output.slice(-charsEach)}`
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

  private keep<Client extends { close(): Promise<void> }>(client: Client): Client {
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

/** Runs a program of another build. Rejects if it fails. */
function runIn(root: string, program: string, args: readonly string[]): Promise<unknown> {
  return promisify(execFile)(process.execPath, [join(root, `dist/ops/${program}.js`), ...args])
}
