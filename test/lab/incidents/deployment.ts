// A deployment under `shardglass serve`, under the traffic of three applications.
// Its machines m1, m2, … are network namespaces on one bridge, so it needs a room (isolation.ts).

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { tlsDirFiles } from '../../../ops/machine/agent/served/certificate-source.ts'
import { readClusterSecret } from '../../../ops/machine/agent/served/cluster-secret.ts'
import { secret } from '../../../ops/machine/deploy/secret.ts'
import { issueCertificate } from '../../../ops/machine/provision/x509.ts'
import type { Clerk } from '../../../server/client/clerk.ts'
import { type Child, ROOT } from '../../support/cluster/child.ts'
import { until } from '../../support/cluster/cluster.ts'
import { isRunning, numbersTo, PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { fakeClockLibrary } from '../chaos/cluster.ts'
import { command } from '../chaos/command.ts'
import { Disk } from '../chaos/disk.ts'
import type { Room } from '../chaos/isolation.ts'
import { Network } from '../chaos/network.ts'
import { Pages } from './dashboard.ts'
import type { Incident } from './drill.ts'
import { Loops } from './loops.ts'

export type DeploymentLayout = {
  /** Default 3. */
  readonly machines?: number
  /** Requests per second of all applications together, at most. */
  readonly rate?: number
  /** The clock of machine VICTIM can be set. */
  readonly hasFakeClock?: boolean
  /** The data of machine VICTIM is on a file system of its own. */
  readonly hasDisk?: boolean
  /** `ulimit -n` of machine VICTIM. */
  readonly filesMax?: number
}

export type DeploymentIncidents = Readonly<Record<string, Incident<Deployment, DeploymentLayout>>>

export const GIDS = [1, 2]
/** The machine on which faults are caused. It has a shardmaster and a replica of group 2. */
export const VICTIM = 3
const APPLICATIONS = ['checkout', 'catalog', 'sessions']
const RATE = 12
/** Of one sequential client. */
const CLIENT_RATE_MAX = 10
const CLIENT_TIMEOUT_MS = 10_000
const KEYS = 200
const CERTIFICATE_DAYS = 90
const DISK_MEGABYTES = 8_000

export class Deployment extends ServedCluster {
  readonly network: Network
  readonly numbers: readonly number[]
  readonly traffic = new Loops()
  watched: Pages
  disk: Disk | null = null
  private readonly room: Room

  /** Resolves at full strength. */
  static async open(room: Room, layout: DeploymentLayout = {}): Promise<Deployment> {
    if (!room.isOwn) throw new Error('a deployment needs namespaces of its own: root on Linux')
    const numbers = numbersTo(layout.machines ?? 3)
    const network = await Network.create(numbers.map(number => `m${number}`))
    const deployment = new Deployment(room, network, { ...layout, machines: numbers.length })
    try {
      await deployment.assemble(layout)
      return deployment
    } catch (error) {
      const report = deployment.report(1_500)
      await deployment.close()
      throw new Error(`${error.message}\n${report}`, { cause: error })
    }
  }

  private constructor(
    room: Room,
    network: Network,
    { machines, hasFakeClock, filesMax }: DeploymentLayout,
  ) {
    super({
      ...{ parentFolder: room.folder, basePort: 4100, hostPrefix: 'm', machinesMax: machines },
      sharesSession: true,
      enter: number => [
        ...network.enter(`m${number}`),
        ...(filesMax && number === VICTIM ? ['prlimit', `--nofile=${filesMax}`] : []),
        ...(hasFakeClock && number === VICTIM ? withFakeClock(room) : []),
      ],
    })
    this.room = room
    this.network = network
    this.numbers = numbersTo(machines)
    this.founders = this.numbers
  }

  get shardctlEnv(): Record<string, string> {
    return {
      SHARDGLASS_SHARDMASTERS: this.numbers.map(number => this.url(number, 'api')).join(),
      SHARDGLASS_TOKEN_FILE: join(this.admin, 'admin.token'),
      SHARDGLASS_TLS_CA: join(this.admin, 'ca.crt'),
    }
  }

  /** With --tls-dir, since a certificate that the agent issues itself never expires. */
  override start(number: number): Child {
    const env = { SHARDGLASS_LINK_TOKEN_FILE: join(this.admin, 'admin.token') }
    return super.start(number, ['--tls-dir', this.tlsDir(number)], env)
  }

  /** Writes a new certificate into each machine's --tls-dir. */
  issueCertificates(days = CERTIFICATE_DAYS): void {
    const [ca] = readClusterSecret(this.secretFile).cas
    for (const number of this.numbers) {
      const { cert, key } = issueCertificate(ca, this.host(number), { days })
      mkdirSync(this.tlsDir(number), { recursive: true })
      for (const [at, file] of tlsDirFiles(this.tlsDir(number)).entries())
        writeFileSync(file, [cert, key, this.ca][at], { mode: 0o600 })
    }
  }

  /** Creates a writer token for the keys below `name/`, and resolves to its secret. */
  async createToken(name: string, ttlMs?: number): Promise<string> {
    const wanted = { name, role: 'writer', prefix: `${name}/`, ttlMs } as const
    return (await this.shardmasters.tokens.create(wanted)).token
  }

  /** A Clerk with a new token of that name. */
  async application(name: string, ttlMs?: number): Promise<Clerk> {
    return this.routingClerk({
      token: await this.createToken(name, ttlMs),
      timeoutMs: CLIENT_TIMEOUT_MS,
    })
  }

  /** The numbers of a group's machines, the leader's first. */
  async machinesOf(gid: number): Promise<readonly number[]> {
    const inRole = ({ machines }, role: string): number[] =>
      machines
        .filter(({ last }) =>
          last?.replicas.some(one => one.gid === gid && one.observed?.role === role),
        )
        .map(machine => this.numberOf(machine))
    const view = await this.untilFleet(
      `group ${gid} has a leader and two followers`,
      fleet => inRole(fleet, 'leader').length === 1 && inRole(fleet, 'follower').length === 2,
    )
    return [...inRole(view, 'leader'), ...inRole(view, 'follower')]
  }

  async moveLeader(gid: number, number: number): Promise<void> {
    await this.shardctl('leader', '--to', this.url(number, gid))
  }

  /** The pid of the host process that listens on a replica's port; null if none does. */
  pidOf(number: number, gid: number): number | null {
    const filter = `sport = :${new URL(this.url(number, gid)).port}`
    const [program, ...args] = [...this.network.enter(this.host(number)), 'ss', '-Hltnp', filter]
    const pid = /pid=(\d+)/.exec(execFileSync(program, args, { encoding: 'utf8' }))?.[1]
    return pid === undefined ? null : Number(pid)
  }

  /** Signals a replica's host, and waits until the replica is ready in a new one. */
  async restartHost(number: number, gid: number, signal: NodeJS.Signals): Promise<void> {
    const pid = this.pidOf(number, gid)
    process.kill(pid, signal)
    await until('the host has ended', () => !isRunning(pid), PATIENCE_MS)
    await this.untilServing(this.url(number, gid), '/readyz')
  }

  async untilServing(url: string, path = '/healthz'): Promise<void> {
    const responds = async () => (await this.request(url, path)).status === 200
    await this.untilFleet(`${url}${path} responds`, responds)
  }

  /** The threads of a killed process keep their files open for a moment. */
  unmountDisk(): Promise<void> {
    return until('the disk is unmounted', () =>
      this.disk.unmount().then(
        () => true,
        () => false,
      ),
    )
  }

  /** Takes effect within a second. */
  setClockAhead(seconds: number): void {
    writeFileSync(clockFile(this.room), `+${seconds}\n`)
  }

  directions(): readonly string[] {
    const enter = join(this.room.folder, 'enter')
    const target = `"$(pgrep -P "$(pgrep -x -P ${this.room.id} unshare)")"`
    const variables = Object.entries(this.shardctlEnv).map(pair => pair.join('='))
    const script = `exec nsenter -t ${target} -n -m -p --wd="$PWD" env ${variables.join(' ')} "$@"`
    writeFileSync(enter, `#!/bin/sh\n${script}\n`, { mode: 0o700 })
    const link = readFileSync(join(this.home(1), 'data/dashboard/login.link'), 'utf8').trim()
    return [
      `${enter} COMMAND…    runs a command in the deployment's network:`,
      `${enter} node ${join(ROOT, 'dist/ops/shardctl.js')} health`,
      `${enter} chromium --no-sandbox --ignore-certificate-errors '${link}'`,
      `The link works once. The admin token is in ${join(this.admin, 'admin.token')}`,
    ]
  }

  async close(): Promise<void> {
    const stopping = this.traffic.stop()
    await Promise.all(this.numbers.map(number => this.kill(number)))
    if (this.disk !== null) await this.unmountDisk()
    await command('umount', ['/etc/hosts'])
    await this.stop()
    await stopping
    await this.network.remove()
  }

  private async assemble({ rate = RATE, hasDisk }: DeploymentLayout): Promise<void> {
    await this.nameHosts(this.numbers.map(number => this.host(number)))
    await secret(['--out', this.admin])
    this.issueCertificates()
    this.setClockAhead(0)
    if (hasDisk) await this.mountDisk()
    await this.startAll()
    await this.create({ groups: GIDS.length, createFlags: [] })
    this.watched = new Pages({ url: this.url(1, 'dashboard'), token: this.token })
    await this.untilServing(this.watched.url)
    for (const name of APPLICATIONS) await this.runApplication(name, rate / APPLICATIONS.length)
  }

  private tlsDir(number: number): string {
    return join(this.folder, 'tls', `${number}`)
  }

  /** The mount is visible only in the room. */
  private async nameHosts(hosts: readonly string[]): Promise<void> {
    const file = join(this.folder, 'hosts')
    const lines = hosts.map(host => `${this.network.address(host)} ${host}\n`)
    writeFileSync(file, ['127.0.0.1 localhost\n', ...lines].join(''))
    await command('mount', ['--bind', file, '/etc/hosts'])
  }

  private async mountDisk(): Promise<void> {
    const image = join(this.folder, 'disk.img')
    this.disk = await Disk.create({ image, folder: this.home(VICTIM), megabytes: DISK_MEGABYTES })
  }

  private async runApplication(name: string, rate: number): Promise<void> {
    const clerk = await this.application(name)
    const clients = Math.ceil(rate / CLIENT_RATE_MAX)
    for (let client = 0; client < clients; client++) {
      this.traffic.repeat((1000 * clients) / rate, turn => {
        const key = `${name}/${client}/${Math.floor(turn / 2) % KEYS}`
        if (turn % 50 === 49) return clerk.delete(key)
        return turn % 2 === 0 ? clerk.put(key, 'x'.repeat(100 + (turn % 400))) : clerk.get(key)
      })
    }
  }
}

/** Matches a text that names all of these machines, or processes on them. */
export function naming(...numbers: readonly number[]): RegExp {
  return new RegExp(numbers.map(number => `(?=.*\\bm${number}\\b)`).join(''))
}

function clockFile({ folder }: Room): string {
  return join(folder, 'clock')
}

function withFakeClock(room: Room): readonly string[] {
  return [
    ...['env', `LD_PRELOAD=${fakeClockLibrary()}`, `FAKETIME_TIMESTAMP_FILE=${clockFile(room)}`],
    ...['FAKETIME_CACHE_DURATION=1', 'FAKETIME_DONT_FAKE_MONOTONIC=1', 'DONT_FAKE_MONOTONIC=1'],
  ]
}
