// One start of a machine's agent: the loop of ops/machine/agent/agent.ts in virtual time, around the product's decisions.

import {
  ownShardmaster,
  type ShardmasterPlace,
  shardmastersAmong,
} from '../../../server/shardmaster/fleet/agent-move.ts'
import {
  backupOrdersOf,
  buildReport,
  isCurrent,
  planMachine,
  shardmastersOf,
  withOrders,
  withPlanDone,
} from '../../../server/shardmaster/fleet/agent-plan.ts'
import { epochOf, observe } from '../../../server/shardmaster/fleet/observe.ts'
import type { Listener } from '../../../server/shardmaster/fleet/ports.ts'
import type { Service } from '../../../server/shardmaster/fleet/registry.ts'
import {
  type MachineReport,
  type Orders,
  REPORT_EVERY_MS,
} from '../../../server/shardmaster/fleet/report.ts'
import { SimulatedClock } from '../clock.ts'
import type { Machine, Volume } from './machine.ts'
import { SECOND } from './options.ts'
import type { Process } from './process.ts'
import { Replica } from './replica.ts'

const GIB = 2 ** 30
const FIRST_REPORT = 3 * SECOND
const REPORT_TIMEOUT = 5 * SECOND
/** The next shardmaster is asked too after this many µs. */
const HEDGE = 700_000
const ASK_EVERY = SECOND

export class Agent {
  readonly boot: string
  services: readonly Service[] = []
  /** Whether it runs the scheduled backup, which only current orders start. */
  isBackingUp = false
  /** The base URL of the last shardmaster that has called it. */
  introduced = ''
  /** The shardmasters' base URLs in services.json, which its processes follow. */
  found: readonly string[] = []
  private listed: readonly ShardmasterPlace[] = []
  private forwarded: readonly Listener[] = []
  private readonly machine: Machine
  private readonly volume: Volume
  private readonly clock: SimulatedClock
  private lastResponder = ''
  private isConfirmed = false
  private isHeard = false
  private hasMissedLeader = false

  constructor(machine: Machine) {
    const { world } = machine.site
    this.machine = machine
    this.volume = machine.volume
    this.boot = machine.newId()
    this.clock = new SimulatedClock(world, { offset: 0, rate: 1 })
    world.after(machine.random.between(1_000, 100_000), () => this.keepReporting(FIRST_REPORT))
    if (machine.site.options.isServed) world.after(1_000, () => this.keepAsking())
  }

  private get isAlive(): boolean {
    return this.machine.agent === this
  }

  /** As `attach` in ops/machine/agent/founding/await-cluster.ts does. */
  private keepAsking(): void {
    if (!this.isAlive) return
    const { machine, volume } = this
    machine.site.world.after(ASK_EVERY, () => this.keepAsking())
    if (this.isHeard && volume.state.move === undefined) return
    this.listed = machine.join
      .flatMap(place => machine.reach(place) ?? [])
      .flatMap(other => ownShardmaster(other.volume.state, other.address) ?? [])
  }

  private keepReporting(timeout: number): void {
    if (!this.isAlive) return
    const { machine, volume } = this
    const { world } = machine.site
    const dueAt = world.now + REPORT_EVERY_MS * 1000
    const report = this.report()
    this.send(report, world.now + timeout, orders => {
      machine.site.onReport?.(report, orders)
      if (orders !== null && orders.type !== 'assigned') {
        world.count(`outcome: a report is ${orders.type}`)
        machine.site.trace(`${machine.name} gets ${JSON.stringify(orders)}`)
      }
      this.isConfirmed = isCurrent(volume.state, orders)
      this.isHeard = orders !== null
      this.hasMissedLeader ||= orders === null
      if (orders !== null) volume.state = withOrders(volume.state, orders)
      if (report.movedFrom !== undefined && volume.state.move === undefined)
        machine.site.onRelocationStep?.('the agent has its new record')
      const hasNews = this.act()
      const pause = Math.max(100_000, hasNews ? 0 : dueAt - world.now)
      world.after(pause, () => this.keepReporting(REPORT_TIMEOUT))
    })
  }

  private report(): MachineReport {
    const { address, folder, isFull } = this.machine
    const { state, directories } = this.volume
    const processes = directories.flatMap(replica => {
      const status = replica.node.status()
      if (status === null) return []
      replica.epoch = Math.max(replica.epoch, epochOf(status))
      const { gid, since } = replica
      const observed = observe(status)
      return { gid, replica: replica.replica, since, isRunning: true, uncleanExits: 0, observed }
    })
    return buildReport(state, {
      ...{ ...address, directories, processes, boot: this.boot, isFilled: folder.isFilled },
      services: this.services.map(service => {
        const copiedFrom = state.assignment?.services[`${service}s`] ?? []
        return { service, isRunning: true, uncleanExits: 0, copiedFrom }
      }),
      ...this.backupReport(),
      freeBytes: isFull ? GIB / 8 : 50 * GIB,
      totalBytes: 100 * GIB,
      wallMs: this.clock.now().wallMs,
      certificateEnd: 0,
      version: 'simulation',
    })
  }

  private backupReport(): Pick<MachineReport, 'backup'> {
    const { plan } = backupOrdersOf(this.volume.state)
    const state = this.machine.lacksBucket ? 'failed' : this.isBackingUp ? 'running' : 'ready'
    return plan === null ? {} : { backup: { revision: plan.revision, state } }
  }

  /** As ops/machine/agent/reporter.ts does. `done(null)`: no shardmaster has accepted the report. */
  private send(report: MachineReport, deadline: number, done: (orders: Orders | null) => void) {
    const { world } = this.machine.site
    const known = this.shardmasters()
    const urls = [...new Set([...known.filter(url => url === this.lastResponder), ...known])]
    let [asked, failed, isSettled] = [0, 0, false]
    const settle = (orders: Orders | null) => {
      if (!isSettled && this.isAlive) done(orders)
      isSettled = true
    }
    const askNext = () => {
      const url = urls[asked]
      if (isSettled || !this.isAlive) return
      if (failed === urls.length || world.now >= deadline) return settle(null)
      const turn = ++asked
      const wait = url === undefined ? deadline - world.now : HEDGE
      world.after(wait, () => asked === turn && askNext())
      if (url === undefined) return
      this.post(url, report, orders => {
        if (orders === null) {
          failed += 1
          return askNext()
        }
        if (!isSettled) this.lastResponder = url
        settle(orders)
      })
    }
    askNext()
  }

  /** Also the shardmasters that any node of its groups names, which it polls if it gets no orders. */
  private shardmasters(): readonly string[] {
    const { site, folder } = this.machine
    const { state } = this.volume
    const asked = this.isConfirmed ? [] : Object.values(state.assignment?.groups ?? {}).flat()
    const named = asked.flatMap(url => site.listening.get(url)?.addresses.all().groups[0] ?? [])
    const known = shardmastersOf(state)
    const found = shardmastersAmong(known, this.listed)
    return [this.introduced, ...found, ...known, ...named, ...folder.seeds].filter(Boolean)
  }

  /** What the route of the shardmaster at `url` does, which includes the probe of this agent. */
  private post(url: string, report: MachineReport, done: (orders: Orders | null) => void): void {
    const { machine } = this
    const { site } = machine
    const entry = this.entryAt(url)
    const isCut =
      machine.cutOff === 'agent' || (machine.cutOff === 'all' && entry?.replica.machine !== machine)
    if (isCut) return
    const request = { type: 'machineReport', report, verification: null } as const
    site.callShardmasters(machine.place, entry, request, reply => {
      if (reply?.orders?.type !== 'unverified') return done(reply?.orders ?? null)
      const { name, volume, agent } = machine
      if (agent === null) return
      const verification = { type: 'reached', name, id: volume.id, boot: agent.boot } as const
      site.callShardmasters(machine.place, entry, { ...request, verification }, verified => {
        if (report.movedFrom !== undefined && verified?.orders !== undefined)
          site.onRelocationStep?.('the leader has verified the machine')
        done(verified?.orders ?? null)
      })
    })
  }

  /** The shardmaster that listens at the URL, or to which the agent there forwards. */
  private entryAt(url: string): Process | undefined {
    const { site } = this.machine
    const agent = site.listening.has(url) ? null : site.machineAt(url)?.agent
    if (!agent?.forwarded.includes(0)) return site.listening.get(url)
    const targets = shardmastersOf(agent.volume.state)
    return targets.map(target => site.listening.get(target)).find(Boolean)
  }

  /** Returns whether anything has changed. */
  private act(): boolean {
    const { machine, volume, isConfirmed, hasMissedLeader } = this
    const { site, address } = machine
    const { state, directories } = volume
    const plan = planMachine(state, { address, directories, isConfirmed, hasMissedLeader })
    this.found = shardmastersAmong(shardmastersOf(state), this.listed)
    const isSame = (one, other) => one.gid === other.gid && one.since === other.since
    const unwanted = directories.filter(
      one => one.isUp && !plan.replicas.some(planned => isSame(planned, one)),
    )
    for (const replica of unwanted) {
      site.invariants.onStop(replica)
      replica.stop()
    }
    for (const replica of plan.setAside) replica.isSetAside = true
    for (const replica of plan.bringBack) replica.isSetAside = false
    for (const replica of plan.remove) site.invariants.onDelete(replica)
    for (const { name } of plan.keep) site.note('outcome', 'directory left to a person', name)
    const gone = [...plan.remove, ...plan.keep]
    volume.directories = directories.filter(replica => !gone.includes(replica))
    let started = 0
    for (const planned of plan.replicas) {
      const epoch = state.assignment?.record.epoch ?? 0
      if (planned.isNew) volume.directories.push(new Replica(machine, planned, epoch))
      const replica = volume.directories.find(one => isSame(one, planned))!
      if (replica.missesPeer(planned.peers)) replica.stop()
      if (replica.isUp) continue
      replica.start({ ...planned, shardmasters: shardmastersOf(state) })
      started += 1
    }
    this.services = plan.services
    this.isBackingUp = backupOrdersOf(state).isHost && (isConfirmed || this.isBackingUp)
    this.forwarded = plan.forward
    volume.state = withPlanDone(state, plan)
    return started + unwanted.length + plan.setAside.length + gone.length > 0
  }
}
