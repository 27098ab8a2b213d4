// A cluster of machines under `shardglass serve`. `admin` is the folder of `shardglass secret`, and
// `home(n)` a machine's --data.

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { secret } from '../../../ops/deploy/secret.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { type Child, ROOT } from './child.ts'
import { until } from './cluster.ts'
import { type Hosting, loopbackHosting, ManagedCluster, numbersTo, PATIENCE_MS } from './managed.ts'
import { shardctlSays } from './shardctl.ts'

export type ServedOptions = {
  /** How many machines --join names. Default: 3. */
  readonly machines?: number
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

export class ServedCluster extends ManagedCluster {
  /** The machines of --join. */
  founders: readonly number[] = []
  flags: readonly string[] = []
  /** The URL that `shardctl` and `clerk` get. Null: the API port of the first running founder. */
  address: string | null = null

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

  /** Starts the machines, runs `shardctl create`, and resolves once group 1 has settled. */
  static async start(options: ServedOptions = {}): Promise<ServedCluster> {
    const cluster = await ServedCluster.init(options)
    try {
      await cluster.startAll()
      const create = [...cluster.access, 'create', ...(options.createFlags ?? ['--shards', '6'])]
      if (cluster.root === ROOT) await shardctlSays(create, {})
      else await runIn(cluster.root, 'shardctl', ['--timeout', '60', ...create])
      await cluster.settled([1], Math.min(3, cluster.founders.length))
      return cluster
    } catch (error) {
      const report = cluster.report()
      await cluster.stop()
      throw new Error(report, { cause: error })
    }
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
    const command = ['sh', join(this.root, 'ops/shardglass.sh'), 'serve', ...this.flags, ...flags]
    const detached = !this.hosting.sharesSession
    return this.agent(number).run(command, { ...settings, ...env }, { detached })
  }

  /** Boots the founders, and waits until they are live. */
  async startAll(): Promise<void> {
    for (const number of this.founders) this.start(number)
    for (const number of this.founders) await this.untilLive(number)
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

  /** Knows only `address`, or else the founders' API ports. */
  clerk(options: object = {}): Clerk {
    const endpoints = this.address ? [this.address] : this.founders.map(one => this.url(one, 'api'))
    const access = { token: this.token, ca: () => this.ca, timeoutMs: PATIENCE_MS }
    return this.keep(new Clerk({ endpoints, ...access, ...options }))
  }
}

/** Runs a program of another build. Rejects if it fails. */
function runIn(root: string, program: string, args: readonly string[]): Promise<unknown> {
  return promisify(execFile)(process.execPath, [join(root, `dist/ops/${program}.js`), ...args])
}
