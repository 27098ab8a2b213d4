// One run with machines: the cluster is founded, and then meets overlapping faults and commands, beside clients. In the
// end the controller must bring it to full strength and come to rest. The operator helps only where the docs ask for it.
//
// A seed has 3 to 7 machines, and up to fourteen faults (faults.ts) and commands (operator.ts). One
// machine dies while moves are held up (slow-moves.ts). In every third seed, machines also change
// their addresses and are copied (relocations.ts). No group loses its last voter. The checks read
// the replicas, never the controller's view. The violations are:
//
//   lost      an acknowledged write is missing, and no preview of a recovery named it
//   quorum    an agent stops a voter, a membership change costs the majority without a failure,
//             or a running majority has no leader
//   data      a directory is deleted while it votes, before its group is at full strength, or
//             with writes that a recovery lost
//   seat      a learner is promoted on a machine that its seat does not name, or a replica goes
//             back to older members
//   twin      two copies of one directory vote (twins.ts), or a replica is taken for a copy
//   move      while moves are held up, a group stays short of a voter, even one that has left, or
//             a replaced replica keeps running
//   room      a replica is moved to a machine that has long been full
//   retired   a retired machine joins with an empty disk before the operator has admitted it
//   reboot    a reboot that ends 1.5 s before `repair after`, or before its drain, moves anything
//   strength  a group changes its size, or in the end lacks a voter, shares a machine or could be
//             better placed; or a directory is left over
//   balance   the balancer leaves all shards of a healthy cluster in one group
//   rest      the controller then takes another step, or still lists work
//
// Left out: HTTP, TLS, the agent's files, copies of store files, and the loss of all shardmasters.

import { SCHEDULE } from '../../server/shardmaster/fleet/agents.ts'
import { Random } from '../../support/random.ts'
import { Ledger } from '../operator/ledger.ts'
import { Workload } from '../operator/workload.ts'
import { type RunResult, violationOf } from '../run-seed.ts'
import { Violation } from '../world.ts'
import { Faults } from './faults.ts'
import { ailmentOf, presentGids, unrepairedIn, usable } from './health.ts'
import { Operator } from './operator.ts'
import { drawSiteOptions, SECOND, type SiteOptions } from './options.ts'
import { Recoveries } from './recoveries.ts'
import { Relocations } from './relocations.ts'
import { Site } from './site.ts'
import { SlowMoves } from './slow-moves.ts'
import { Terminal } from './terminal.ts'
import { KnownLimit } from './twins.ts'

/** After a failed copy, the controller avoids its machine for ten times `repair after`. */
const SETTLED_WITHIN = 200 * SECOND
const LOAD = { clients: 1, pauseMax: 3 * SECOND }
/** From a machine's boot to the first report of its replicas, and from its last report to its failure. */
const REPORTS_MS = 1_500

export const REBOOTS = ['one machine', 'all machines', 'a drained machine'] as const

export async function runMachinesSeed(
  seed: number,
  trace?: (line: string) => void,
): Promise<RunResult> {
  const startedAt = process.cpuUsage()
  const run = new MachinesRun(drawSiteOptions(seed))
  const { world, time } = run.site
  world.trace = trace ?? null
  const onEnd = (error: unknown) => (error instanceof KnownLimit ? null : violationOf(error))
  const violation = await time.run(run.play()).then(() => null, onEnd)
  return {
    seed,
    events: world.eventCount,
    operations: world.counters.get('clerk: outcome known') ?? 0,
    traceHash: world.traceHash,
    counters: world.counters,
    violation,
    endedAt: world.now,
    cpuSeconds: process.cpuUsage(startedAt).user / 1e6,
  }
}

export class MachinesRun {
  readonly site: Site
  readonly terminal: Terminal
  readonly operator: Operator
  readonly moves: SlowMoves
  readonly relocations: Relocations
  private readonly random: Random
  private readonly workload: Workload
  private readonly faults: Faults
  private readonly recoveries: Recoveries

  constructor(options: SiteOptions) {
    const site = new Site(options)
    const ledger = new Ledger(site.world)
    this.site = site
    this.random = new Random(options.seed, 'scenario')
    this.terminal = new Terminal(site)
    this.workload = new Workload(site, ledger, { ...options, ...LOAD })
    this.moves = new SlowMoves(site, this.terminal)
    this.faults = new Faults(site)
    this.relocations = new Relocations(site, this.faults)
    this.operator = new Operator(site, this.terminal, this.faults)
    this.recoveries = new Recoveries(site, this.terminal, ledger)
  }

  /** Founds the cluster, lets `scenario` happen beside the clients, and checks the outcome. */
  async play(scenario = () => this.drawnScenario()): Promise<void> {
    const { workload } = this
    await this.found()
    workload.start()
    await scenario()
    await this.settle()
    workload.stop()
    await workload.audit()
  }

  private async drawnScenario(): Promise<void> {
    const { random } = this
    if (this.site.options.balances) await this.startBalancer()
    else if (random.chance(0.25)) await this.rebootBriefly(random.pick(REBOOTS))
    // After the reboot, which must move nothing: the backup does not wait for `repair after`.
    if (this.site.options.backsUp) await this.scheduleBackups()
    const isOverlapping = random.chance(0.5)
    if (!isOverlapping) await this.disturb()
    await this.dieDuringMoves(isOverlapping)
    if (random.chance(0.3)) {
      await this.settle(0)
      await (random.chance(0.5) ? this.disturb() : this.bootTheDead())
    }
  }

  /** The first machine cannot reach the bucket. */
  async scheduleBackups(): Promise<void> {
    this.site.machines[0].lacksBucket = true
    await this.terminal.act({ op: 'scheduleBackups', schedule: SCHEDULE, isRestored: false })
  }

  /** Gives group 1 all shards. Returns at the balancer's first move, which the next faults then meet. */
  private async startBalancer(): Promise<void> {
    const { site, terminal, operator } = this
    await this.settle(0)
    if (presentGids(site).length < 3) await operator.kinds.addGroup!()
    await this.settle(0)
    const moves = site.config!.shards.map((_, shard) => ({ shard, gid: 1 }))
    await terminal.change({ op: 'moves', moves, pin: null })
    await terminal.act({ op: 'balancer', isOn: true, holdMs: 0 })
    if (await site.time.until(() => site.world.counters.has('step: move'), 120_000)) return
    throw new Violation(`balance: no shard moves (${(await terminal.view())?.balancer?.reason})`)
  }

  /** Holds the moves up until the repair is complete, so a repair that waits for one never ends. */
  private async dieDuringMoves(hasOtherFaults: boolean): Promise<void> {
    const { site, random, moves, operator, faults } = this
    await this.settle(0)
    moves.hold()
    if (presentGids(site).length < 3 || random.chance(0.2)) await operator.kinds.addGroup!()
    await site.time.until(() => presentGids(site).length >= 3, 20_000)
    await moves.moveTwice()
    if (random.chance(0.3)) await operator.kinds.leave!()
    await site.time.sleep(random.skewed(50, 2_000))
    const moving = site.running().filter(({ stateMachine }) => stateMachine.hasMoves?.())
    const victim = moving.length > 0 ? random.pick(moving).machine : null
    if (victim !== null && faults.kill(victim))
      site.note('incident', 'a machine dies during a move', victim.name)
    if (hasOtherFaults) await this.disturb()
    await this.repaired()
    moves.release()
  }

  /** Waits until all groups are at full strength, whether or not their shards have arrived. */
  async repaired(): Promise<void> {
    const { site } = this
    for (const deadline = site.world.now + SETTLED_WITHIN; site.world.now < deadline;) {
      await site.time.sleep(1_000)
      if (!(await this.recoveries.follow())) continue
      if (unrepairedIn(site) === null) return
      await this.help()
    }
    throw new Violation(`move: while shards move, ${unrepairedIn(site)} (${await this.work()})`)
  }

  /** What the controller says that it does or waits for. */
  private async work(): Promise<string> {
    const view = await this.terminal.view()
    const work = [view?.standstill ?? [], view?.work.map(({ reason }) => reason) ?? []].flat()
    return work.join('; ') || 'no work'
  }

  /** Returns once the first groups have joined. */
  async found(): Promise<void> {
    const { site, terminal } = this
    const { groups, repairAfterMs } = site.options
    site.found()
    const isFounded = () =>
      presentGids(site).length > groups && site.config?.seats?.[0] !== undefined
    const isSet =
      (await site.time.until(isFounded, 30_000)) &&
      (await terminal.act({ op: 'repairAfter', ms: repairAfterMs }))
    if (!isSet) throw new Violation(`strength: the cluster is not founded: ${ailmentOf(site)}`)
  }

  /** Waits until the cluster is healthy, and the controller has taken no step for `quiet` µs. */
  async settle(quiet = this.site.options.repairAfterMs * 1000 + 2 * SECOND): Promise<void> {
    const { site, terminal } = this
    const { world, invariants } = site
    let healthySince = world.now
    let problem = 'rest: the controller keeps taking steps'
    for (const deadline = world.now + SETTLED_WITHIN; world.now < deadline;) {
      await site.time.sleep(1_000)
      const isRecovered = await this.recoveries.follow()
      const ailment = isRecovered ? ailmentOf(site) : 'a majority cannot be recovered'
      if (ailment !== null) {
        healthySince = world.now
        problem = `strength: ${ailment}`
        if (isRecovered) await this.help()
        continue
      }
      problem = 'rest: the controller keeps taking steps'
      if (world.now - Math.max(invariants.steppedAt, healthySince - SECOND) < quiet) continue
      const view = await terminal.view()
      if (view?.work.length === 0 && view.standstill === null) return
      problem = 'rest: the controller has work left in a healthy cluster'
      await this.help()
    }
    const work = await this.work()
    const isRestless = world.now - invariants.steppedAt < quiet
    const prefix = isRestless && !problem.startsWith('rest') ? 'rest: steps go on; ' : ''
    throw new Violation(`${prefix}${problem} (${work})`)
  }

  private async disturb(): Promise<void> {
    const { site, random, faults, operator, relocations } = this
    const running: Promise<unknown>[] = []
    for (let left = random.between(2, 7); left > 0; left--) {
      const isRelocation = site.options.isServed && random.chance(0.4)
      const { kinds } = isRelocation ? relocations : random.chance(0.55) ? faults : operator
      const names = Object.keys(kinds)
      running.push(kinds[random.pick([names[0]!, ...names])]!())
      await (random.chance(0.5) ? this.untilStep() : faults.wait(0, random.pick([0.3, 1.5])))
    }
    await Promise.all(running)
  }

  /** Lets the next incident strike in the middle of a change. */
  private async untilStep(): Promise<void> {
    const { time, invariants, options } = this.site
    const { steps } = invariants
    await time.until(() => invariants.steps > steps, 1.5 * options.repairAfterMs)
    await time.sleep(this.random.skewed(0, 4_000))
  }

  /** A reboot within `repair after`, or within a drain, moves nothing. Each lasts at least `shareMin` of that. */
  async rebootBriefly(kind: (typeof REBOOTS)[number], shareMin = 0): Promise<void> {
    const { site, random, terminal } = this
    const { time, invariants, options } = site
    await this.settle(0)
    const machines = kind === 'all machines' ? site.machines : [random.pick(site.running()).machine]
    const { name } = machines[0]!
    const isDrained = kind === 'a drained machine'
    const allowedMs = options.repairAfterMs * (isDrained ? 2 : 1)
    if (isDrained && !(await terminal.act({ op: 'drain', name, forMs: allowedMs }))) return
    const { steps } = invariants
    site.note('incident', `a short reboot of ${kind}`)
    const reboots = machines.map(async machine => {
      machine.switchOff()
      const longest = allowedMs - REPORTS_MS
      await time.sleep(longest - random.skewed(0, longest * (1 - shareMin)))
      machine.switchOn()
    })
    await Promise.all([...reboots, time.sleep(allowedMs + 2_000)])
    await this.settle(0)
    if (invariants.steps > steps) throw new Violation(`reboot: that of ${kind} has moved something`)
  }

  /** A machine that was given up boots with its old disk, and must take no seat. */
  private async bootTheDead(): Promise<void> {
    const dead = this.site.machines.filter(({ isOn, isScrapped }) => !isOn && !isScrapped)
    if (dead.length === 0) return
    const machine = this.random.pick(dead)
    this.site.note('incident', 'a dead machine boots again', machine.name)
    machine.volume.isLost = false
    if (this.random.chance(0.5)) machine.switchOn()
    else await this.faults.bootCutOff(machine)
  }

  /** What the controller leaves to a person, once it has been idle for a while. */
  private async help(): Promise<void> {
    const { site, terminal, operator } = this
    const { groups, world, invariants } = site
    if (world.now - invariants.steppedAt < 3 * SECOND) return
    const view = await terminal.view()
    if (view === null) return
    this.relocations.correctJoinLists(view.machines)
    if (view.pausedBy !== null && (await terminal.act({ op: 'resume' })))
      site.note('remedy', 'resume')
    for (const { name, reason } of view.applicants) {
      if (!reason.includes('was taken out')) continue
      site.invariants.onAdmitOrder(name)
      if (await terminal.act({ op: 'admit', name })) site.note('remedy', 'admit again', name)
    }
    const gids = groups.needed()
    const size = Math.max(...gids.map(gid => groups.places(gid).filter(Boolean).length))
    const isBlocked = view.standstill !== null || view.work.some(({ state }) => state === 'blocked')
    if (isBlocked && usable(site).length < size) return operator.add()
    if (view.standstill?.includes('hold voters are unreachable')) await this.replaceByHand(gids)
    for (const gid of groups.memberships.keys()) {
      const isDead = !groups.hasMajority(gid, ({ volume }) => !volume.isLost)
      if (!isDead || groups.isNeeded(gid) || site.config?.abandoned?.[gid] !== undefined) continue
      if (await terminal.change({ op: 'abandon', gid })) site.note('remedy', 'abandon', String(gid))
    }
  }

  /** The controller stands still while half of the machines with voters are dead. */
  private async replaceByHand(gids: readonly number[]): Promise<void> {
    const { site, operator } = this
    for (const gid of gids) {
      const places = site.groups.places(gid)
      const dead = site.groups
        .voters(gid)
        .find(one => !one.machine.isOn && places[one.replica] === one.url)
      const [url] = operator.targetsFor(gid)
      if (dead === undefined || url === undefined) continue
      if (await operator.editMembers(gid, { op: 'replace', replica: dead.replica, url })) {
        return site.note('remedy', 'end a standstill by hand', dead.name)
      }
    }
  }
}
