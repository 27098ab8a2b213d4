// The replicas, services and front that run on a machine, and what their status says. All but the
// shardkv replicas have a process of their own, so that no crash of such a replica can take them.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { lenient } from '../../../server/base/lenient-schema.ts'
import { replicaStatus } from '../../../server/base/status.ts'
import { type CallResult, callJson } from '../../../server/client/connection/call-node.ts'
import { serverNameError } from '../../../server/client/connection/connect.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { dashboardToken } from '../../../server/http/gate/auth.ts'
import { usableCores } from '../../../server/process/cgroup.ts'
import { formatHostPort } from '../../../server/process/flag-values.ts'
import type { Log } from '../../../server/process/log.ts'
import type {
  MachinePlan,
  PlannedReplica,
  ReplicaProcess,
} from '../../../server/shardmaster/fleet/agent-plan.ts'
import { epochOf, observe } from '../../../server/shardmaster/fleet/observe.ts'
import type { Listener } from '../../../server/shardmaster/fleet/ports.ts'
import type { Service } from '../../../server/shardmaster/fleet/registry.ts'
import {
  COPIES_PATH,
  copies,
  type RelayCounts,
  type ReportedFront,
  type ReportedService,
} from '../../../server/shardmaster/fleet/report.ts'
import type { TlsContext } from '../../../server/tls/tls-context.ts'
import { ROOT } from '../local/foreman.ts'
import type { ApiStandIn } from './api-stand-in.ts'
import { BackupRunner, type BackupTask } from './backup-runner.ts'
import { Child, type ChildOptions } from './child.ts'
import { replicaName } from './directories.ts'
import type { MachineFile } from './folder.ts'
import { heapOptions } from './heaps.ts'
import { HOSTS_VARIABLE, hostCount } from './host-count.ts'
import type { HostHandlers } from './host-link.ts'
import { Hosts } from './hosts.ts'
import {
  argumentsOf,
  frontProgram,
  knownShardmasters,
  listenAddress,
  missesPeer,
  type Program,
  replicaProgram,
  type Surroundings,
  serviceProgram,
} from './programs.ts'
import { replicaProblem } from './readiness/decision.ts'
import { recentLog } from './recent-log.ts'
import { currentProblem, type RunningReplica } from './running-replica.ts'

export type ChildrenOptions = {
  readonly folder: string
  readonly machine: MachineFile
  readonly tls: TlsContext
  readonly peerToken: () => string
  readonly log: Log
  readonly memoryMib: number
  readonly surroundings: () => Surroundings
  readonly onExit: () => void
  readonly apiStandIn: ApiStandIn
}

/** Log syncs run in this pool, and those of a host's replicas should not wait for each other. */
const HOST_THREADS = 16
const STATUS_TIMEOUT_MS = 5_000
const COPIES_POLL_MS = 3_000
const FRONT_POLL_MS = 3_000
/** A stop keeps the services up to this long, so that the archive gets the replicas' last spans. */
const SERVICES_STAY_MS = 2_000
/** A listener on `::` takes IPv4 too, and a machine with IPv6 disabled has no ::1. */
const LOOPBACK: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '127.0.0.1' }

export class Children {
  /** The replica id of the shardmasters' leader, by the word of this machine's shardmaster. */
  shardmasterLeader: number | null = null
  readonly backup = new BackupRunner((task, onExit) => this.startBackup(task, onExit))
  private readonly options: ChildrenOptions
  private readonly connections: Connections
  /** By gid. */
  private readonly replicas = new Map<number, RunningReplica>()
  private readonly services = new Map<Service, Child>()
  /** When each service last responded, in ms of the monotonic clock. */
  private readonly servedAt = new Map<Service, number>()
  /** Each service's last `copiedFrom`, and when it was asked. */
  private readonly copies = new Map<Service, { at: number; urls: readonly string[] }>()
  private readonly hosts: Hosts
  private readonly heaps: ReturnType<typeof heapOptions>
  private shardmaster: Child | null = null
  private front: Child | null = null
  /** When the front is asked next, in ms of the monotonic clock; never while a question is open. */
  private frontDueAt = 0
  private polling: Promise<void> | null = null
  private probing: Promise<void> | null = null
  private isStopping = false

  constructor(options: ChildrenOptions) {
    const { tls, machine, memoryMib } = options
    this.options = options
    const count = hostCount(process.env[HOSTS_VARIABLE], usableCores(), memoryMib)
    this.heaps = heapOptions(count, { limitMib: memoryMib })
    this.hosts = new Hosts({
      ...options,
      count,
      start: (name, handlers) => this.startHost(name, handlers),
    })
    // A child is polled where it listens. The machine's address may lead through a NAT, or
    // to another machine if this folder is a stray copy.
    const checkServerIdentity = (_: string, certificate: Parameters<typeof serverNameError>[1]) =>
      serverNameError(machine.host, certificate)
    this.connections = new Connections({
      perNode: 1,
      tls: () => ({ ...tls.loaded.pem, checkServerIdentity }),
    })
  }

  /** Host 0 runs on every machine that is part of the cluster, with or without replicas. */
  async setMember(isMember: boolean): Promise<void> {
    if (isMember && !this.isStopping) this.hosts.open()
    else await this.hosts.close()
  }

  /** Ends the processes that the plan does not list, and those whose directory has gone. */
  async stopOthers({ replicas, services }: Pick<MachinePlan, 'replicas' | 'services'>) {
    const ending = [...this.replicas].filter(
      ([, { planned }]) => !replicas.some(one => isSameReplica(one, planned) && !one.isNew),
    )
    for (const [gid, { planned }] of ending) {
      if (!replicas.some(one => isSameReplica(one, planned))) continue
      const text = "a replica's directory has gone: restarting it empty"
      this.options.log('warn', text, { event: 'directoryGone', replica: replicaName(gid) })
    }
    const moved = [...this.services].filter(([service]) => !services.includes(service))
    await Promise.all([
      ...ending.map(([gid, replica]) => replica.stop().then(() => this.replicas.delete(gid))),
      ...moved.map(([service, child]) => child.stop().then(() => this.services.delete(service))),
    ])
    return ending.length + moved.length
  }

  /** Returns whether it was not running before. */
  runReplica(planned: PlannedReplica): boolean {
    const { gid } = planned
    const running = this.replicas.get(gid)
    if (running !== undefined) {
      running.planned = planned
      return false
    }
    this.replicas.set(gid, gid === 0 ? this.startShardmaster(planned) : this.hosts.add(planned))
    return true
  }

  /** Returns whether it was not running before. */
  runService(service: Service): boolean {
    if (this.services.has(service)) return false
    const child = this.start(service, surroundings => serviceProgram(surroundings, service))
    this.services.set(service, child)
    return true
  }

  /** Starts or stops the front. Resolves to whether that was needed. */
  async setFront(isWanted: boolean): Promise<boolean> {
    const { front } = this
    if (isWanted === (front !== null) || this.isStopping) return false
    await front?.stop()
    this.front = isWanted && !this.isStopping ? this.start('front', frontProgram) : null
    return true
  }

  /** Asks each replica for its status, unless the previous request is still open. */
  async poll(): Promise<void> {
    this.polling ??= this.pollShardmaster().finally(() => {
      this.polling = null
    })
    this.probing ??= this.probeServices().finally(() => {
      this.probing = null
    })
    void this.probeFront()
    await Promise.all([this.polling, this.hosts.poll()])
  }

  /** As `replicaProblem`. */
  problemOf(replica: Pick<PlannedReplica, 'gid' | 'replica' | 'since'>): string | null {
    const running = this.replicas.get(replica.gid)
    if (running === undefined || !isSameReplica(running.planned, replica)) return 'has not started'
    return currentProblem(running, performance.now())
  }

  /** Whether the service has responded since it last started, and so accepts its settings. */
  isServing(service: Service): boolean {
    const at = this.servedAt.get(service)
    return at !== undefined && this.services.get(service)?.exits.hasRunSince(at) === true
  }

  /** The front offers its answers once it listens. */
  get frontState(): ReportedFront {
    const { isOffered: isServing = false, isOverdue = false } = this.front?.inquiry ?? {}
    const { uncleanExits = 0, obstacle = null } = this.front?.exits ?? {}
    if (isOverdue) return { isServing: false, isSilent: true, uncleanExits }
    return { isServing, uncleanExits, ...(obstacle && !isServing && { obstacle }) }
  }

  get isApiServed(): boolean {
    return this.hosts.isApiServed
  }

  /** Whether the API port says that it reaches no ready replica, here or on another machine. */
  async reachesNoKeys(): Promise<boolean> {
    return (await this.get('api', '/readyz')).error?.status === 503
  }

  /** The newest recovery epoch that the running replica has shown. */
  epochOf(replica: Pick<PlannedReplica, 'gid' | 'replica' | 'since'>): number {
    const running = this.replicas.get(replica.gid)
    return running !== undefined && isSameReplica(running.planned, replica) ? running.epoch : 0
  }

  /** `epochOf` for all running replicas. */
  get epochs(): readonly number[] {
    return Array.from(this.replicas.values(), ({ epoch }) => epoch)
  }

  /** Each status is reported once. */
  takeReport(): {
    processes: ReplicaProcess[]
    services: ReportedService[]
    isApiPortClosed?: boolean
    relayed?: RelayCounts
  } {
    const processes = [...this.replicas.values()].map(running => {
      const { gid, replica, since } = running.planned
      const { isRunning, uncleanExits, obstacle } = running.exits
      const observed = isRunning ? running.observed : null
      running.observed = null
      return {
        gid,
        replica,
        since,
        isRunning,
        uncleanExits,
        observed,
        ...(obstacle && { obstacle }),
      }
    })
    const services = [...this.services].map(([service, { exits }]) => {
      const { isRunning, uncleanExits, obstacle } = exits
      const { at = 0, urls: copiedFrom = [] } = this.copies.get(service) ?? {}
      const hasCopied = copiedFrom.length > 0 && exits.hasRunSince(at)
      return {
        service,
        isRunning,
        uncleanExits,
        ...(obstacle && { obstacle }),
        ...(hasCopied && { copiedFrom }),
      }
    })
    const { isApiPortClosed, relayed } = this.hosts
    return {
      processes,
      services,
      ...(isApiPortClosed && { isApiPortClosed }),
      ...(relayed && { relayed }),
    }
  }

  reload(): void {
    this.hosts.reload()
    this.shardmaster?.reload()
    this.front?.reload()
    this.backup.reload()
    for (const child of this.services.values()) child.reload()
  }

  restartOutdated(): void {
    this.hosts.restartOutdated()
    this.shardmaster?.restartIfOutdated()
    this.front?.restartIfOutdated()
    for (const child of this.services.values()) child.restartIfOutdated()
  }

  /** Resolves when all processes have ended. */
  async stop(): Promise<void> {
    this.isStopping = true
    // The front's last calls and the backup's last cut may need this machine's replicas.
    await Promise.all([this.front?.stop(), this.backup.stop()])
    // The hosts keep their plan: they stop their replicas once the API port's clients have left.
    const replicas = Promise.all([this.hosts.close(), this.shardmaster?.stop()])
    await Promise.race([replicas, sleep(SERVICES_STAY_MS, null, { ref: false })])
    await Promise.all([replicas, ...[...this.services.values()].map(child => child.stop())])
    await this.connections.close()
  }

  private startShardmaster(planned: PlannedReplica): RunningReplica {
    const child = this.start(replicaName(0), surroundings =>
      replicaProgram(surroundings, this.replicas.get(0)?.planned ?? planned),
    )
    this.shardmaster = child
    const stop = (): Promise<void> => child.stop()
    return { planned, exits: child.exits, observed: null, seen: null, epoch: 0, stop }
  }

  private startHost(name: string, handlers: HostHandlers): Child {
    const files = ['ops/node.sh', 'dist/ops/start-host.js'].map(file => join(ROOT, file))
    const command = () => ['/bin/sh', ...files, '--name', name]
    return this.spawn({ name, command, ...handlers }, this.heaps.host, {
      UV_THREADPOOL_SIZE: `${HOST_THREADS}`,
    })
  }

  private startBackup(task: BackupTask, onExit: () => void): Child {
    const files = ['ops/node.sh', 'dist/ops/start-backup.js'].map(file => join(ROOT, file))
    const shardmasters = knownShardmasters(this.options.surroundings())
    const command = () => ['/bin/sh', ...files, JSON.stringify({ ...task, shardmasters })]
    return this.spawn({ name: 'backup', command, onExit }, this.heaps.other)
  }

  private start(name: string, program: (surroundings: Surroundings) => Program): Child {
    const { surroundings, onExit } = this.options
    const script = join(ROOT, 'ops/shardglass.sh')
    const command = () => ['/bin/sh', script, ...argumentsOf(program(surroundings()))]
    return this.spawn({ name, command, onExit, isStateless: name === 'front' }, this.heaps.other)
  }

  private spawn(
    options: Pick<ChildOptions, 'name' | 'command' | 'onExit' | 'onMessage' | 'isStateless'>,
    heapOption: string,
    defaults: NodeJS.ProcessEnv = {},
  ): Child {
    const { folder: cwd, log } = this.options
    const env = {
      NODE: process.execPath,
      ...defaults,
      ...process.env,
      // The operator's own options come last, and so prevail.
      NODE_OPTIONS: `${heapOption} ${process.env.NODE_OPTIONS ?? ''}`.trim(),
      SHARDGLASS_ENV_APPLIED: 'yes',
      // A child watches this pid, and so ends even if the agent is killed.
      SHARDGLASS_SUPERVISOR: String(process.pid),
      SHARDGLASS_STARTER: undefined,
    }
    const print = (line: string): void => {
      process.stdout.write(`${line}\n`)
      recentLog.onOutput(line)
    }
    return new Child({ ...options, cwd, env, log, print })
  }

  private get(listener: Listener, path: string, token?: string): Promise<CallResult<unknown>> {
    const { host, port } = listenAddress(this.options.machine, listener)
    const url = `https://${formatHostPort({ host: LOOPBACK[host] ?? host, port })}`
    const { connections } = this
    return callJson(url, { path, token, timeoutMs: STATUS_TIMEOUT_MS, connections })
  }

  /** What the child's route responds: null for an error, and undefined for no response. */
  private async stateOf({ inquiry }: Child, listener: Listener, path: string): Promise<unknown> {
    if (inquiry?.isOffered) return (await inquiry.ask(STATUS_TIMEOUT_MS)) ?? undefined
    const { value, error } = await this.get(
      listener,
      path,
      dashboardToken(this.options.peerToken()),
    )
    return error?.status === null ? undefined : value
  }

  private async probeServices(): Promise<void> {
    for (const [service, child] of this.services) {
      const at = performance.now()
      const isKnown = at - (this.copies.get(service)?.at ?? 0) < COPIES_POLL_MS
      if (!child.exits.isRunning || (isKnown && this.isServing(service))) continue
      const body = await this.stateOf(child, service, COPIES_PATH)
      if (body !== undefined) this.servedAt.set(service, performance.now())
      this.copies.set(service, { at, urls: lenient(copies)(body)?.copiedFrom ?? [] })
    }
  }

  private async probeFront(): Promise<void> {
    const inquiry = this.front?.inquiry
    const at = performance.now()
    if (!inquiry?.isOffered || at < this.frontDueAt) return
    this.frontDueAt = Number.POSITIVE_INFINITY
    await inquiry.ask(STATUS_TIMEOUT_MS)
    this.frontDueAt = at + FRONT_POLL_MS
  }

  private async pollShardmaster(): Promise<void> {
    const [running, child] = [this.replicas.get(0), this.shardmaster]
    if (running === undefined || !child?.exits.isRunning) return
    const { gid, replica } = running.planned
    const status = lenient(replicaStatus)(await this.stateOf(child, gid, '/v1/status'))
    if (status?.gid !== gid || status.replica !== replica) return
    this.shardmasterLeader = status.leader
    running.observed = observe(status)
    running.seen = { problem: replicaProblem(status), at: performance.now() }
    running.epoch = Math.max(running.epoch, epochOf(status))
    if (missesPeer(status, child.startedAs, running.planned.peers)) child.restart()
  }
}

export function isSameReplica(
  one: Pick<PlannedReplica, 'gid' | 'replica' | 'since'>,
  other: Pick<PlannedReplica, 'gid' | 'replica' | 'since'>,
): boolean {
  return one.gid === other.gid && one.replica === other.replica && one.since === other.since
}
