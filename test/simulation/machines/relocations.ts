// Machines that change their addresses with `--moved-from`, in place or as a copy of their volume. "Move" alone means a
// shard's elsewhere in this folder.

import type { MachineAddress, MachineRecord } from '../../../server/shardmaster/fleet/registry.ts'
import { Random } from '../../support/random.ts'
import type { Faults } from './faults.ts'
import { Machine } from './machine.ts'
import { SECOND } from './options.ts'
import { Replica } from './replica.ts'
import type { Site } from './site.ts'

/** During the first three, the machine has no agent yet. */
export const STEPS = [
  'the former address is silent',
  'the move is saved',
  'the address is saved',
  'the leader has verified the machine',
  'the move is proposed',
  'the move is recorded',
  'the agent has its new record',
  'a group follows',
] as const
export type RelocationStep = (typeof STEPS)[number]

/** Enough for a start without a leader, an election, and the silence of the former address. */
const RECORDED_WITHIN_MS = 30_000

export class Relocations {
  /** Each returns once the shardmasters have recorded it, or have had time to. */
  readonly kinds: Readonly<Record<string, () => Promise<void>>> = {
    one: () => this.withSome('a machine changes its address', free => free.slice(0, 1)),
    all: () => this.withSome('all machines change their addresses', free => free),
    shardmasters: () =>
      this.withSome('two shardmasters change their addresses', free =>
        free.filter(machine => this.hasShardmaster(machine)).slice(0, 2),
      ),
    swap: () => this.swapTwo(),
    again: () => this.onAdmitted(machine => this.moveAgain(machine)),
    copy: () => this.onAdmitted(machine => this.moveCopy(machine)),
    clone: () => this.onAdmitted(machine => this.startClone(machine)),
    stale: () => this.onAdmitted(machine => this.restoreSnapshot(machine)),
  }
  private readonly site: Site
  private readonly faults: Faults
  private readonly random: Random
  private hosts = 0

  constructor(site: Site, faults: Faults) {
    this.site = site
    this.faults = faults
    this.random = new Random(site.options.seed, 'relocations')
  }

  /** An address that no machine has had. */
  newAddress({ address }: Machine): MachineAddress {
    const name = `n${this.hosts++}`
    return { ...address, name, host: `${name}.sim` }
  }

  /** Stops the machines, and gives them their new addresses and flags. */
  readdress(machines: readonly Machine[], to = machines.map(one => this.newAddress(one))): void {
    for (const [index, machine] of machines.entries()) {
      machine.switchOff()
      machine.movedFrom = machine.volume.address
      machine.address = { ...to[index]!, zone: machine.address.zone }
      machine.hasMoved = true
    }
    for (const machine of machines) machine.join = this.site.joinList()
  }

  /** A machine at a new address, switched off, with a snapshot of the original's volume and the flag. */
  copyOf(original: Machine): Machine {
    const { state, directories, id, address } = original.volume
    const copy = new Machine(this.site, original.folder)
    copy.volume = { id, state, address, directories: [], isLost: false }
    copy.volume.directories = directories.map(one => new Replica(copy, one, one.epoch, one))
    copy.movedFrom = address
    copy.hasMoved = true
    return copy
  }

  /** Stops the machine for good, and returns a copy that has all its data. */
  exactCopyOf(original: Machine): Machine {
    original.switchOff()
    original.volume.isLost = true
    const copy = this.copyOf(original)
    for (const replica of copy.volume.directories) this.site.groups.onAdmitted(replica)
    return copy
  }

  /** False if one of them still waits when the time is over. */
  recorded(machines: readonly Machine[], withinMs = RECORDED_WITHIN_MS): Promise<boolean> {
    const isDone = ({ isOn, volume: { state } }: Machine) =>
      isOn && (state.move === undefined || state.refusal !== null)
    return this.site.time.until(() => machines.every(isDone), withinMs)
  }

  /** When the step is next reached, the machine that `choose` returns loses power for a second. */
  crashAt(step: RelocationStep, choose: () => Machine | undefined): void {
    const { site } = this
    site.onRelocationStep = reached => {
      const victim = reached === step ? choose() : undefined
      if (victim === undefined || !(victim.isOn || victim.isStarting)) return
      const { switches } = victim
      const crash = () => {
        if (victim.switches !== switches) return
        site.note('incident', `a crash once ${step}`, victim.name)
        victim.switchOff()
        site.world.after(SECOND, () => victim.switches === switches + 1 && victim.switchOn())
      }
      site.onRelocationStep = null
      // The later steps are reached within a replica's step, which must end first.
      if (victim.isStarting) crash()
      else site.world.after(0, crash)
    }
  }

  /** Nobody can call a machine at an address that is not recorded, so its --join must name a shardmaster's machine. */
  correctJoinLists(records: readonly MachineRecord[]): void {
    for (const machine of this.site.options.isServed ? this.site.machines : []) {
      const isCalled = records.some(
        one => one.state !== 'retired' && one.host === machine.address.host,
      )
      const isLost = !machine.join.some(place => this.hasShardmaster(machine.reach(place)))
      if (!machine.isOn || isCalled || !isLost || machine.volume.state.refusal !== null) continue
      this.site.note('remedy', 'correct --join', machine.name)
      machine.switchOff()
      machine.join = this.site.joinList()
      machine.switchOn()
    }
  }

  private hasShardmaster(machine: Machine | undefined): boolean {
    return this.site.groups.voters(0).some(voter => voter.machine === machine && voter.isUp)
  }

  /** A machine that was never admitted has no data, and starts empty at its new address. */
  private admitted(): readonly Machine[] {
    return this.random.shuffled(this.faults.free().filter(({ volume }) => volume.state.assignment))
  }

  private onAdmitted(work: (machine: Machine) => Promise<void>): Promise<void> {
    return this.faults.on(async machine => {
      if (machine.volume.state.assignment !== null) await work(machine)
    })
  }

  private async withSome(incident: string, choose: (free: readonly Machine[]) => Machine[]) {
    const machines = choose(this.admitted())
    if (machines.length === 0) return
    this.site.note('incident', incident, machines.map(({ name }) => name).join())
    await this.faults.holding(machines, () => {
      this.readdress(machines)
      return this.start(machines)
    })
  }

  private async swapTwo(): Promise<void> {
    const machines = this.admitted().slice(0, 2)
    if (machines.length < 2) return
    this.site.note('incident', 'two machines swap addresses', machines.map(m => m.name).join())
    await this.faults.holding(machines, () => {
      this.readdress(machines, machines.map(({ address }) => address).reverse())
      return this.start(machines)
    })
  }

  /** Starts each after a while, and may crash one of them or the leader on the way. */
  private async start(machines: readonly Machine[]): Promise<void> {
    const { site, random, faults } = this
    const leader = faults.free().find(machine => machine === site.groups.leader(0)?.machine)
    const victim = [undefined, leader, random.pick(machines)][random.between(0, 2)]
    const others = victim === undefined || machines.includes(victim) ? [] : [victim]
    await faults.holding(others, async () => {
      if (victim !== undefined) this.crashAt(random.pick(STEPS), () => victim)
      const { onRelocationStep } = site
      const starts = machines.map(async machine => {
        await faults.wait(0, random.pick([0.2, 0.2, 1.5]))
        machine.switchOn()
      })
      await Promise.all(starts)
      await this.recorded(machines)
      await site.time.sleep(1_000)
      if (site.onRelocationStep === onRelocationStep) site.onRelocationStep = null
      await site.time.until(() => victim?.isOn !== false, 1_500)
    })
  }

  private async moveAgain(machine: Machine): Promise<void> {
    const { address } = machine
    const isBack = this.random.chance(0.5)
    this.site.note('incident', `a machine moves ${isBack ? 'and returns' : 'twice'}`, machine.name)
    this.readdress([machine])
    machine.switchOn()
    await this.site.time.sleep(this.random.between(0, 7_000))
    this.readdress([machine], isBack ? [address] : undefined)
    await this.start([machine])
  }

  private async moveCopy(original: Machine): Promise<void> {
    const { site, random, faults } = this
    if (original.volume.isLost) return
    site.note('incident', 'a copy of a stopped machine moves', original.name)
    const copy = this.exactCopyOf(original)
    await faults.holding([copy], () => this.start([copy]))
    if (random.chance(0.3) || copy.volume.state.move !== undefined) return
    site.note('incident', 'an original returns after its copy has moved', original.name)
    await (random.chance(0.3) ? original.switchOn() : faults.bootCutOff(original))
    await faults.wait(0.3, 1)
    original.switchOff()
  }

  private async startClone(original: Machine): Promise<void> {
    const { site, random, faults } = this
    site.note('incident', 'a copy starts beside its original', original.name)
    const copy = this.copyOf(original)
    copy.volume.isLost = true
    await faults.holding([copy], async () => {
      await faults.wait(0, 1)
      if (random.chance(0.7)) copy.cannotReach = original
      if (random.chance(0.4)) copy.cutOff = 'agent'
      copy.switchOn()
      await faults.wait(1, 2)
      copy.switchOff()
      copy.isScrapped = true
    })
  }

  private async restoreSnapshot(original: Machine): Promise<void> {
    const { site, faults } = this
    const copy = this.copyOf(original)
    copy.volume.isLost = true
    copy.isScrapped = true
    await faults.wait(0.2, 2)
    if (original.volume.isLost || !faults.maySpare(original.volume)) return
    site.note('incident', 'an old snapshot replaces its machine', original.name)
    faults.kill(original)
    copy.volume.isLost = false
    copy.isScrapped = false
    copy.join = site.joinList()
    await faults.holding([copy], () => this.start([copy]))
  }
}
