// Spreads a machine's shardkv replicas over its host processes, by group id. A host that keeps
// crashing gives half of its replicas to a new one, until the replica that causes it is alone.

import type { ListeningSocket } from '../../../server/process/listening-socket.ts'
import type { Log } from '../../../server/process/log.ts'
import type { PlannedReplica } from '../../../server/shardmaster/fleet/agent-plan.ts'
import type { RelayCounts } from '../../../server/shardmaster/fleet/report.ts'
import type { ApiStandIn } from './api-stand-in.ts'
import type { Child } from './child.ts'
import { replicaName } from './directories.ts'
import { type Exit, Exits } from './exits.ts'
import { type HostHandlers, HostLink } from './host-link.ts'
import type { HostMessage, HostPlan } from './host-protocol.ts'
import { argumentsOf, replicaProgram, type Surroundings } from './programs.ts'
import { type RunningReplica, SILENT_MS } from './running-replica.ts'

export type HostsOptions = {
  /** See `hostCount`. */
  readonly count: number
  readonly start: (name: string, handlers: HostHandlers) => Child
  readonly surroundings: () => Surroundings
  readonly onExit: () => void
  readonly apiStandIn?: Pick<ApiStandIn, 'wantsSocket' | 'take' | 'drop'>
  readonly log: Log
}

type HostProcess = {
  readonly index: number
  readonly link: HostLink
  /** By gid. */
  readonly replicas: Map<number, RunningReplica>
  /** Its exits since it was last split. */
  exits: Exits
}

/** The same number of crashes in a row raises the alert. */
const SPLIT_AFTER_CRASHES = 3
/** About 10 s, which is longer than a start. */
const SILENT_POLLS = 10

export class Hosts {
  /** From the last report of host 0. */
  relayed: RelayCounts | null = null
  /** These three are about host 0. */
  private unansweredPolls = 0
  private isListenFailing = false
  private reportedAt = Number.NEGATIVE_INFINITY
  private readonly options: HostsOptions
  /** By index. */
  private readonly hosts = new Map<number, HostProcess>()

  constructor(options: HostsOptions) {
    this.options = options
  }

  /** A silent host 0 counts only without replicas, whose own findings would otherwise say more. */
  get isApiPortClosed(): boolean {
    const isSilent = this.unansweredPolls > SILENT_POLLS && this.hosts.get(0)?.replicas.size === 0
    return this.isListenFailing || isSilent
  }

  /** Whether host 0 runs, responds and listens. */
  get isApiServed(): boolean {
    const isRunning = this.hosts.get(0)?.link.child.exits.hasRunSince(this.reportedAt) === true
    return isRunning && !this.isListenFailing && performance.now() - this.reportedAt <= SILENT_MS
  }

  /** Starts host 0, unless it runs. */
  open(): void {
    this.hostAt(0)
  }

  /** The host learns of the replica with the next poll. */
  add(planned: PlannedReplica): RunningReplica {
    const { gid } = planned
    const { count } = this.options
    const stop = (): Promise<void> => this.remove(gid)
    const replica = { planned, exits: new Exits(), observed: null, seen: null, epoch: 0, stop }
    // Group 1 is in host 0, which then can serve keys on the machine's port by itself.
    const index = (gid - 1) % count
    this.hostAt(index).replicas.set(gid, replica)
    return replica
  }

  async poll(): Promise<void> {
    if (this.hosts.has(0)) this.unansweredPolls += 1
    const extras = this.options.apiStandIn?.wantsSocket ? { wantsApiSocket: true } : {}
    await Promise.all(
      [...this.hosts.values()].map(({ index, link }) => link.poll(index === 0 ? extras : {})),
    )
  }

  reload(): void {
    for (const { link } of this.hosts.values()) link.child.reload()
  }

  restartOutdated(): void {
    for (const { link } of this.hosts.values()) link.restartOutdated()
  }

  /** Resolves when all host processes have ended. */
  async close(): Promise<void> {
    await Promise.all([...this.hosts.values()].map(host => this.end(host)))
  }

  private async remove(gid: number): Promise<void> {
    const host = [...this.hosts.values()].find(({ replicas }) => replicas.has(gid))
    if (host === undefined) return
    host.replicas.delete(gid)
    await (host.index > 0 && host.replicas.size === 0 ? this.end(host) : host.link.release(gid))
  }

  private async end({ index, link }: HostProcess): Promise<void> {
    if (index === 0) void this.options.apiStandIn?.drop()
    await link.stop()
    // The host may have lent its socket just before it got the signal.
    if (index === 0) await this.options.apiStandIn?.drop()
    this.hosts.delete(index)
  }

  private hostAt(index: number): HostProcess {
    const { start, log } = this.options
    const host: HostProcess = this.hosts.get(index) ?? {
      ...{ index, replicas: new Map(), exits: new Exits() },
      link: new HostLink({
        start: handlers => start(`host${index}`, handlers),
        plan: () => this.planOf(host),
        onMessage: (message, socket) => this.onMessage(host, message, socket),
        onExit: exit => this.onExit(host, exit),
        log,
      }),
    }
    this.hosts.set(index, host)
    return host
  }

  private emptyIndex(from: number): number {
    return this.hosts.has(from) ? this.emptyIndex(from + 1) : from
  }

  private planOf({ index, replicas }: HostProcess): HostPlan {
    const surroundings = this.options.surroundings()
    const hosted = [...replicas.values()].map(({ planned }) => {
      const [, ...flags] = argumentsOf(replicaProgram(surroundings, planned))
      return { gid: planned.gid, peers: planned.peers, flags }
    })
    return { ...surroundings, index, replicas: hosted }
  }

  private onMessage(
    { index, replicas }: HostProcess,
    message: HostMessage,
    socket?: ListeningSocket,
  ): void {
    if (message.type === 'apiSocket' && index === 0) {
      if (socket === undefined) void this.options.apiStandIn?.drop()
      else this.options.apiStandIn?.take(socket)
    }
    if (message.type === 'failure' || message.type === 'restart') {
      const isClean = message.type === 'restart'
      const obstacle = isClean ? null : message.obstacle
      replicas.get(message.gid)?.exits.onExit({ isClean, obstacle })
      this.options.onExit()
    }
    if (message.type !== 'report') return
    if (index === 0) {
      this.unansweredPolls = 0
      this.reportedAt = performance.now()
      this.isListenFailing = message.isApiPortClosed === true
      this.relayed = message.relayed ?? null
    }
    for (const { gid, isRunning, observed, epoch, problem } of message.replicas) {
      const replica = replicas.get(gid)
      if (replica === undefined) continue
      if (isRunning) replica.exits.onRunning()
      replica.observed = observed
      replica.seen = problem === undefined ? null : { problem, at: performance.now() }
      replica.epoch = Math.max(replica.epoch, epoch)
    }
  }

  private onExit(host: HostProcess, exit: Exit): void {
    if (host.index === 0) void this.options.apiStandIn?.drop()
    for (const { exits } of host.replicas.values()) exits.onExit(exit)
    // A host that refuses to start has not touched any replica.
    if (!exit.isRefusal) host.exits.onExit(exit)
    if (host.exits.uncleanExits >= SPLIT_AFTER_CRASHES) this.split(host)
    this.options.onExit()
  }

  /** Runs while the host is down. Host 0 gives up even its last replica, to keep its port open. */
  private split(host: HostProcess): void {
    const { count, log } = this.options
    const round = host.index === 0 ? Math.floor : Math.ceil
    const leaving = [...host.replicas].slice(round(host.replicas.size / 2))
    if (leaving.length === 0) return
    const target = this.hostAt(this.emptyIndex(count))
    for (const [gid, replica] of leaving) {
      host.replicas.delete(gid)
      target.replicas.set(gid, replica)
    }
    host.exits = new Exits()
    log('warn', 'splitting a host that keeps crashing', {
      process: `host${host.index}`,
      to: `host${target.index}`,
      moved: leaving.map(([gid]) => replicaName(gid)).join(),
    })
  }
}
