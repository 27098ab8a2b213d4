// A machine's agent: it reports to the shardmasters every second, and makes the machine's processes,
// directories and ports follow their orders. fleet/agent-plan.ts takes the decisions.
//
// Reporting and acting run side by side, so that a slow stop or deletion does not silence the
// machine. No error of the disk ends the agent: the step that failed is tried again each second.

import { randomBytes } from 'node:crypto'
import { statfsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { GateOptions } from '../../../server/http/app.ts'
import { isLocked } from '../../../server/node/identity-lock.ts'
import { alignedDelay } from '../../../server/process/aligned-timer.ts'
import { describe } from '../../../server/process/lifecycle.ts'
import type { Log } from '../../../server/process/log.ts'
import { version } from '../../../server/process/version.ts'
import {
  ownShardmaster,
  type ShardmasterPlace,
  shardmastersAmong,
} from '../../../server/shardmaster/fleet/agent-move.ts'
import {
  type AgentState,
  backupOrdersOf,
  buildReport,
  isCurrent,
  type MachinePlan,
  type PlannedReplica,
  planMachine,
  shardmastersOf,
  withOrders,
  withPlanDone,
} from '../../../server/shardmaster/fleet/agent-plan.ts'
import { adviceOnLoss } from '../../../server/shardmaster/fleet/agent-refound.ts'
import { type Listener, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { Service } from '../../../server/shardmaster/fleet/registry.ts'
import {
  type AgentIdentity,
  type MachineReport,
  REPORT_EVERY_MS,
  urlsOf,
} from '../../../server/shardmaster/fleet/report.ts'
import type { TlsContext } from '../../../server/tls/tls-context.ts'
import { AddedGroups } from './added-groups.ts'
import { ApiStandIn } from './api-stand-in.ts'
import { Children, isSameReplica } from './children.ts'
import { kindOf } from './cluster-paths.ts'
import { Directories, type DirectoryOnDisk, replicaName } from './directories.ts'
import { DiskProbe } from './disk-probe.ts'
import { FILES, type MachineFile } from './folder.ts'
import { Forwarder } from './forwarder.ts'
import { holdsLostWrites } from './last-witness.ts'
import { PeerProbes, probedPeers } from './peer-probes.ts'
import { listenAddress } from './programs.ts'
import type { Facts } from './readiness/decision.ts'
import { Readiness } from './readiness/readiness.ts'
import { Reporter, type ReportOutcome } from './reporter.ts'
import type { StateFile } from './state-file.ts'

export type AgentOptions = Pick<GateOptions, 'auth' | 'onFault'> & {
  readonly folder: string
  readonly machine: MachineFile
  readonly file: StateFile
  readonly tls: TlsContext
  readonly peerToken: () => string
  /** Base URLs by gid, as any node of the cluster last gave them. */
  readonly groups: () => Readonly<Record<string, readonly string[]>>
  /** Whether a change of the tokens is not on disk yet. */
  readonly hasUnsavedTokens?: () => boolean
  readonly hasStaleCredentials?: (() => boolean) | undefined
  /** Whether somebody may use a keyspace. */
  readonly needsFront?: (() => boolean) | undefined
  /** The id of the data that this process has run on before a mount hid it. */
  readonly hiddenId?: string | undefined
  readonly log: Log
  /** The memory to divide among the processes; Infinity leaves their heaps to Node. */
  readonly memoryMib: number
}

type Plan = MachinePlan<DirectoryOnDisk>

/** How long a starting agent waits for orders before it starts what it has. */
const FIRST_REPORT_MS = 3_000
const REPORT_TIMEOUT_MS = 5_000
/** A status that takes longer goes into the next report. */
const STATUS_WAIT_MS = 250
/** The shortest pause between reports, when changes follow each other. */
const REPORT_PAUSE_MS_MIN = 100

const MOVE_ADVICE =
  'this machine has moved, and no shardmaster responds: start the other machines, and check that --join names their new addresses'

export class Agent {
  readonly identity: AgentIdentity
  readonly readiness: Readiness
  /** The base URL of the last shardmaster that has called this agent; '' if none has. */
  introduced = ''
  /** The shardmasters that the machines in --join have last said that they run. */
  listedShardmasters: readonly ShardmasterPlace[] = []
  private readonly options: AgentOptions
  private readonly directories: Directories
  private readonly children: Children
  private readonly reporter: Reporter
  private readonly addedGroups = new AddedGroups()
  private readonly probes = new PeerProbes()
  private readonly diskProbe: DiskProbe
  private readonly apiStandIn: ApiStandIn
  private readonly forwarders = new Map<Listener, Forwarder>()
  /** The tasks that are failing, so that each is logged once. */
  private readonly failures = new Set<string>()
  private listed: readonly DirectoryOnDisk[]
  private outcome: ReportOutcome | null = null
  private advice: string | null = null
  private isConfirmed = false
  private hasMissedLeader = false
  /** Known only while the shardmasters do not respond. */
  private reachesNoKeys = false
  /** Ends the pause before the next report. */
  private reportSoon: () => void = () => {}
  private isStopping = false
  private reporting: Promise<void> | null = null
  private acting: Promise<void> | null = null
  /** The inputs of the last `act`, if that found nothing to create or move. */
  private settledOn: string | null = null
  private purging: Promise<unknown> | null = null

  /** Throws if the data directory cannot be read. */
  constructor(options: AgentOptions) {
    const { folder, machine, file, peerToken } = options
    const { id } = file.state
    this.options = options
    this.identity = { name: machine.name, id, boot: randomBytes(8).toString('hex') }
    this.directories = new Directories(join(folder, FILES.data))
    this.diskProbe = new DiskProbe(join(folder, FILES.data), options.log)
    this.listed = this.directories.list()
    this.apiStandIn = new ApiStandIn({
      ...options,
      address: listenAddress(machine, 'api'),
      targets: path => this.targetsElsewhere(path),
    })
    this.children = new Children({
      ...options,
      apiStandIn: this.apiStandIn,
      surroundings: () => ({
        machine,
        id,
        shardmasters: this.shardmasters,
        groups: this.groups,
      }),
      onExit: () => this.reportSoon(),
    })
    this.readiness = new Readiness(() => this.facts(), options.log)
    this.reporter = new Reporter({
      peerToken,
      leader: () => shardmastersOf(file.state)[this.children.shardmasterLeader ?? -1],
      shardmasters: () => [
        this.introduced,
        ...this.shardmasters,
        ...shardmastersOf(file.state),
        ...(options.groups()[0] ?? []),
        ...machine.seeds,
      ],
    })
  }

  /** Why the machine does not follow current orders; null if it does. */
  get problem(): string | null {
    const { outcome } = this
    if (this.options.file.state.refusal !== null) return this.options.file.state.refusal
    if (outcome?.type === 'waiting') return outcome.reason
    return this.isConfirmed ? null : (this.advice ?? 'the shardmasters have sent no current orders')
  }

  get standing() {
    const isHeard = this.outcome !== null && this.outcome.type !== 'failed'
    return { directories: this.listed, isConfirmed: this.isConfirmed, isHeard }
  }

  restartOutdated(): void {
    this.children.restartOutdated()
  }

  /** Call it once the agent's port is open, since the shardmasters connect back to it. */
  start(): void {
    this.reporting = this.keepReporting()
  }

  reload(): void {
    this.children.reload()
  }

  /** Resolves when all processes have ended. */
  async stop(): Promise<void> {
    this.isStopping = true
    this.reportSoon()
    await Promise.all([this.children.stop(), this.reporter.close()])
    await Promise.all([this.reporting, this.acting])
    await this.closeForwarders([])
  }

  private async keepReporting(): Promise<void> {
    for (let limitMs = FIRST_REPORT_MS; !this.isStopping; limitMs = REPORT_TIMEOUT_MS) {
      const dueAt = performance.now() + alignedDelay(REPORT_EVERY_MS)
      const news = new Promise<void>(resolve => {
        this.reportSoon = resolve
      })
      await Promise.race([this.children.poll(), sleep(STATUS_WAIT_MS)])
      const report = await this.report()
      if (this.mayWaitForDisk(report)) void this.diskProbe.run()
      this.apiStandIn.follow(this.diskProbe.isStalled)
      const outcome = await this.reporter.send(report, limitMs)
      if (this.isStopping) return
      this.accept(outcome)
      void this.checkReach()
      const { isConfirmed } = this
      void this.children.backup.follow({ ...backupOrdersOf(this.options.file.state), isConfirmed })
      const peers = () => probedPeers(this.options.machine.host, this.groups)
      void this.probes.tick(performance.now(), peers)
      if (this.failures.size > 0 || this.inputsOf(this.options.file.state) !== this.settledOn) {
        this.acting ??= this.act().finally(() => {
          this.acting = null
        })
      }
      const earliestAt = performance.now() + REPORT_PAUSE_MS_MIN
      const timer = setTimeout(this.reportSoon, Math.max(0, dueAt - performance.now()))
      await news
      clearTimeout(timer)
      if (performance.now() < earliestAt) await sleep(earliestAt - performance.now())
    }
  }

  /** A machine on which nothing is late writes no probes. */
  private mayWaitForDisk({ replicas }: MachineReport): boolean {
    if (this.acting !== null || this.options.hasUnsavedTokens?.()) return true
    return replicas.some(({ state, observed }) => state === 'running' && observed === null)
  }

  private async checkReach(): Promise<void> {
    this.reachesNoKeys = !this.standing.isHeard && (await this.children.reachesNoKeys())
  }

  private facts(): Facts {
    const { children } = this
    const { isHeard } = this.standing
    return {
      state: this.options.file.state,
      isStopping: this.isStopping,
      ordersProblem: this.problem,
      isHeard,
      isCutOff: !isHeard && this.reachesNoKeys,
      isApiServed: children.isApiServed,
      problemOf: entry => children.problemOf(entry),
      isServing: service => children.isServing(service),
      front: this.wantsFront ? children.frontState : null,
    }
  }

  private async report(): Promise<MachineReport> {
    const { folder, machine, file, tls } = this.options
    const { name, host, basePort, zone, isFilled } = machine
    let space = { freeBytes: 0, totalBytes: 0, keptDirectories: 0 }
    await this.attempt('read the data directory', () => {
      file.checkPresent()
      this.listed = this.directories.list()
      const { bavail, blocks, bsize } = statfsSync(join(folder, FILES.data))
      space = {
        freeBytes: bavail * bsize,
        totalBytes: blocks * bsize,
        keptDirectories: this.directories.countKept(),
      }
    })
    return buildReport(file.state, {
      ...{ name, host, basePort, zone, isFilled, version, ...space },
      ...this.children.takeReport(),
      ...(this.wantsFront && { front: this.children.frontState }),
      ...(this.children.backup.standing && { backup: this.children.backup.standing }),
      ...this.readiness.report(),
      ...(this.options.hasStaleCredentials?.() && { hasStaleCredentials: true }),
      ...(this.diskProbe.isStalled && { isDiskStalled: true }),
      ...(this.options.hiddenId !== undefined && { hiddenId: this.options.hiddenId }),
      ...(this.probes.unreached.length > 0 && { unreached: this.probes.unreached }),
      directories: this.listed,
      boot: this.identity.boot,
      wallMs: Date.now(),
      certificateEnd: tls.loaded.expiry.own ?? 0,
    })
  }

  private accept(outcome: ReportOutcome): void {
    const { file, log } = this.options
    const [before, wasConfirmed] = [this.outcome, this.isConfirmed]
    this.outcome = outcome
    this.hasMissedLeader ||= outcome.type === 'failed'
    this.isConfirmed = outcome.type !== 'failed' && isCurrent(file.state, outcome)
    if (outcome.type !== 'failed') file.state = withOrders(file.state, outcome)
    // Shardmasters without a leader send no orders, but still show that the cluster exists.
    else if (Object.keys(this.options.groups()).some(gid => gid !== '0'))
      file.state = withOrders(file.state, { type: 'waiting', reason: outcome.reason })
    const loss = adviceOnLoss(file.state, this.listed)
    const advice =
      outcome.type === 'failed' ? (loss ?? (file.state.move ? MOVE_ADVICE : null)) : null
    if (advice !== null && advice !== this.advice)
      log('warn', loss === null ? 'the move is not recorded yet' : 'data is missing', { advice })
    this.advice = advice
    const isNew = before?.type !== outcome.type
    if (outcome.type === 'unverified') return
    if (outcome.type === 'assigned') {
      if (this.isConfirmed && !wasConfirmed) log('info', "following the shardmasters' orders")
      else if (!this.isConfirmed && (isNew || wasConfirmed))
        log('warn', 'ignoring orders that are older than the saved ones')
      return
    }
    const { type, reason } = outcome
    // Reasons may count down a wait.
    const gist = (text: string): string => text.replace(/\d+/g, '')
    if (!isNew && before !== null && 'reason' in before && gist(before.reason) === gist(reason))
      return
    if (type === 'failed') log('warn', 'no shardmaster has accepted the report', { reason })
    else if (type === 'waiting') log('warn', 'waiting for admission', { reason })
    else
      log('error', 'the cluster refuses this machine: running nothing', {
        event: 'machineRefused',
        reason,
      })
  }

  /** All that `act` depends on, as a text to compare. */
  private inputsOf(state: AgentState): string {
    const { listed, isConfirmed, hasMissedLeader, shardmasters, children } = this
    return JSON.stringify([
      state,
      listed,
      isConfirmed,
      hasMissedLeader,
      shardmasters,
      children.epochs,
      this.wantsFront,
    ])
  }

  private async act(): Promise<void> {
    this.settledOn = null
    const { machine: address, file } = this.options
    const { state } = file
    await this.save()
    const isListed = await this.attempt('list the directories', () => {
      file.checkOwn()
      this.listed = this.directories.list()
    })
    if (!isListed && state.refusal === null) return
    const { listed: directories, isConfirmed, hasMissedLeader } = this
    const plan = planMachine(state, { address, directories, isConfirmed, hasMissedLeader })
    const inputs = this.inputsOf(state)
    if ((await this.children.stopOthers(plan)) > 0) this.reportSoon()
    const isAdmitted = state.assignment !== null && state.refusal === null
    const isMember = isAdmitted || plan.replicas.length > 0
    await this.children.setMember(isMember)
    const lacksDashboard = isMember && !plan.services.includes('dashboard')
    const forwarded = plan.forward.concat(lacksDashboard ? ['dashboard'] : [])
    await this.closeForwarders(forwarded)
    await this.moveDirectories(plan)
    let isDone = true
    for (const replica of this.addedGroups.admit(plan.replicas, performance.now())) {
      const start = () => this.runReplica(replica, state.assignment?.record.epoch ?? 0)
      isDone = (await this.attempt(`start ${replicaName(replica.gid)}`, start)) && isDone
    }
    for (const service of plan.services)
      if (!this.isStopping && this.children.runService(service)) this.reportSoon()
    if (await this.children.setFront(this.wantsFront)) this.reportSoon()
    if (isDone && !this.isStopping) file.state = withPlanDone(file.state, plan)
    await this.save()
    await this.openForwarders(forwarded)
    this.purging ??= this.attempt('delete data', () => this.directories.purge()).finally(() => {
      this.purging = null
    })
    const { setAside, bringBack, remove, keep, replicas } = plan
    const changes = [setAside, bringBack, remove, keep, replicas.filter(({ isNew }) => isNew)]
    if (changes.flat().length === 0) this.settledOn = inputs
  }

  private async save(): Promise<void> {
    const { assignment } = this.options.file.state
    const services = assignment?.services ?? {
      archive: this.urlOf('archive'),
      dashboard: this.urlOf('dashboard'),
    }
    const located = {
      ...services,
      shardmasters: this.shardmasters,
      ...(assignment?.fronts && { fronts: assignment.fronts }),
    }
    await this.attempt('save the orders', () => this.options.file.save(located))
  }

  /** A copy that claims to have moved runs nothing until its move is recorded, or nobody can. */
  private get wantsFront(): boolean {
    const { assignment, refusal, move } = this.options.file.state
    if (assignment === null || refusal !== null) return false
    return (move === undefined || this.hasMissedLeader) && this.options.needsFront?.() === true
  }

  private get shardmasters(): readonly string[] {
    const { machine, file } = this.options
    // The others may have found this machine's shardmaster, although --join names none of them.
    const own = ownShardmaster(file.state, machine) ?? []
    return shardmastersAmong(shardmastersOf(file.state), [own, this.listedShardmasters].flat())
  }

  private urlOf(service: Service): string | null {
    const { machine, file } = this.options
    const { assignment, firstStart } = file.state
    if (assignment !== null) return assignment.services[service]
    return firstStart?.services.includes(service) ? urlAt(machine, service) : null
  }

  private async moveDirectories(plan: Plan): Promise<void> {
    const { directories } = this
    const { log } = this.options
    const each = async (
      moved: readonly DirectoryOnDisk[],
      move: (directory: DirectoryOnDisk) => Promise<void>,
    ): Promise<void> => {
      for (const directory of moved) {
        await this.attempt(`move ${directory.path}`, async () => {
          // The child of a killed agent runs on for a moment.
          if (await isLocked(directory.path)) throw new Error('a process still uses it')
          await move(directory)
          this.reportSoon()
        })
      }
    }
    await each(plan.setAside, async directory => {
      log('info', 'set a directory aside', { path: await directories.setAside(directory) })
    })
    await each(plan.bringBack, async directory => {
      log('info', 'took a directory back', { path: await directories.bringBack(directory) })
    })
    await each(plan.remove, async directory => {
      const urls = this.groups[directory.gid] ?? []
      if (await holdsLostWrites(directory.path, urls, this.options.peerToken())) {
        const text = 'kept a directory with writes that its group has lost in a rollback'
        return log('error', text, { event: 'lostWrites', path: await directories.keep(directory) })
      }
      for (const path of await directories.discard(directory))
        log('warn', 'kept quarantined data: delete it when you no longer need it', { path })
      log('info', 'deleting a directory', { path: directory.path })
    })
    await each(plan.keep, async directory => {
      const text = 'kept a directory from before a recovery: delete it when you no longer need it'
      log('warn', text, { path: await directories.keep(directory) })
    })
  }

  /** Starts it only in its own directory: a move that the plan relies on may have failed. */
  private async runReplica(planned: PlannedReplica, recordEpoch: number): Promise<void> {
    const { directories, children } = this
    const { gid, replica, since } = planned
    const owner = this.identity.id
    if (this.isStopping) return
    const found = directories.inUse(gid)
    if (found === undefined && planned.isNew) {
      this.options.file.checkPresent()
      await directories.create(gid, { owner, replica, since, epoch: recordEpoch })
    } else if (found === undefined || planned.isNew || !isSameReplica(found, planned)) {
      throw new Error('its directory is not in place')
    }
    if (!this.isStopping && children.runReplica(planned)) this.reportSoon()
    if (found === undefined) return
    const epoch = Math.max(found.epoch, children.epochOf(planned))
    if (found.owner === null || epoch > found.epoch) {
      const mark = () => directories.mark(found.path, { ...found, owner, epoch })
      await this.attempt(`mark ${found.path}`, mark)
    }
  }

  private async closeForwarders(wanted: readonly Listener[]): Promise<void> {
    for (const [listener, forwarder] of this.forwarders) {
      if (wanted.includes(listener)) continue
      this.forwarders.delete(listener)
      await forwarder.close()
    }
  }

  private async openForwarders(wanted: readonly Listener[]): Promise<void> {
    const { machine, log } = this.options
    for (const listener of wanted) {
      if (this.forwarders.has(listener) || this.isStopping) continue
      const address = listenAddress(machine, listener)
      await this.attempt(`forward port ${address.port}`, async () => {
        const targets = () =>
          this.targetsOf(listener).filter(url => url !== urlAt(machine, listener))
        const options = { ...this.options, listener, address, targets }
        this.forwarders.set(listener, await Forwarder.open(options))
        log('info', 'forwarding client requests', { port: address.port })
      })
    }
  }

  /** The orders name only this machine's groups, but are newer than the address book. */
  private get groups(): ReturnType<AgentOptions['groups']> {
    return { ...this.options.groups(), ...this.options.file.state.assignment?.groups }
  }

  /** Any key/value node serves any key, so other groups stand in for the port's own. */
  private targetsOf(listener: Listener): readonly string[] {
    if (listener === 'agent' || listener === 'api' || listener === 'front') return []
    const services = this.options.file.state.assignment?.services
    if (listener === 'dashboard' && services !== undefined) return urlsOf(services, listener)
    if (typeof listener === 'string') return [this.urlOf(listener) ?? []].flat()
    const { file } = this.options
    if (listener === 0) return shardmastersOf(file.state).filter(Boolean)
    const { groups } = this
    const all = Object.values({ ...groups, 0: [] }).flat()
    return [...new Set([...(groups[listener] ?? []), ...all])].filter(Boolean)
  }

  /** The nodes on other machines that serve this path of the API port. */
  private targetsElsewhere(path: string): readonly string[] {
    const kind = kindOf(path)
    if (kind === null || kind === 'agent') return []
    const own = urlAt(this.options.machine, 'agent').replace(/\d+$/, '')
    return this.targetsOf(kind === 'keys' || kind === 'port' ? 1 : 0).filter(
      url => !url.startsWith(own),
    )
  }

  /** Resolves to whether the work succeeded. */
  private async attempt(task: string, work: () => Promise<void> | void): Promise<boolean> {
    const { log } = this.options
    try {
      await work()
      if (this.failures.delete(task)) log('info', `can ${task} again`)
      return true
    } catch (cause) {
      const error = describe(cause)
      if (!this.failures.has(task)) log('error', `cannot ${task}`, { error })
      this.failures.add(task)
      return false
    }
  }
}
