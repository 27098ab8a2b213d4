// What happens to machines. Each fault runs beside the others, on machines that no other has taken.

import { Random } from '../../support/random.ts'
import { CALM } from '../network.ts'
import type { Machine, Volume } from './machine.ts'
import type { Site } from './site.ts'

export class Faults {
  /** Each returns once it is over, or will last for good. */
  readonly kinds: Readonly<Record<string, () => Promise<void>>> = {
    'a machine dies': () => this.on(machine => this.die(machine)),
    'a machine flaps': () => this.on(machine => this.flap(machine)),
    'a machine comes back late': () => this.on(machine => this.stayAway([machine], 1, 4)),
    'a disk fills up': () => this.on(machine => this.fillUp(machine)),
    'a machine boots without its disk': () => this.on(machine => this.bootEmpty(machine)),
    'a machine is cut off from the shardmasters': () => this.on(machine => this.cutOff(machine)),
    'a zone goes down': () => this.loseZone(),
    'the network is lossy': () => this.losePackets(),
  }
  private readonly site: Site
  private readonly random: Random
  private readonly taken = new Set<Machine>()
  /** Whether a majority may be lost for good in this run. */
  private readonly isDisastrous: boolean

  constructor(site: Site) {
    this.site = site
    this.random = new Random(site.options.seed, 'faults')
    this.isDisastrous = this.random.chance(0.3)
  }

  /** Runs `work` on a machine that is on and not taken, if there is one. */
  async on(work: (machine: Machine) => Promise<void>): Promise<void> {
    const free = this.free()
    if (free.length === 0) return
    // The machines of the newest learner and of the controller are the most interesting ones.
    const { replicas, groups } = this.site
    const favorite = this.random.pick([replicas.at(-1), groups.leader(0) ?? null, null])?.machine
    const machine = favorite && free.includes(favorite) ? favorite : this.random.pick(free)
    await this.holding([machine], () => work(machine))
  }

  /** Switches it off for good, unless that would leave a group without any data. */
  kill(machine: Machine): boolean {
    if (!this.mayLose(machine.volume)) return false
    machine.switchOff()
    machine.volume.isLost = true
    return true
  }

  /** It runs what it last had, until it hears from the shardmasters. */
  bootCutOff(machine: Machine): Promise<void> {
    machine.switchOn()
    return this.cutOff(machine)
  }

  /** Sleeps for between two multiples of `repair after`. */
  wait(min: number, max: number): Promise<void> {
    const { time, options } = this.site
    return time.sleep(options.repairAfterMs * (min + this.random.next() * (max - min)))
  }

  /** The machines that are on, and that no fault has taken. */
  free(): readonly Machine[] {
    return this.site.machines.filter(machine => machine.isOn && !this.taken.has(machine))
  }

  /** Keeps other faults from the machines while `work` runs. */
  async holding(machines: readonly Machine[], work: () => Promise<void>): Promise<void> {
    for (const machine of machines) this.taken.add(machine)
    await work()
    for (const machine of machines) this.taken.delete(machine)
  }

  /** Whether every group keeps a majority without it. */
  maySpare(volume: Volume): boolean {
    return this.mayLose(volume, false)
  }

  private mayLose(volume: Volume, isDisastrous = this.isDisastrous): boolean {
    const { groups } = this.site
    const stays = (voter: { volume: Volume }) => !voter.volume.isLost && voter.volume !== volume
    return [...groups.memberships.keys()].every(gid =>
      isDisastrous ? groups.voters(gid).some(stays) : groups.hasMajority(gid, stays),
    )
  }

  private async die(machine: Machine): Promise<void> {
    if (!this.kill(machine)) return
    this.site.note('incident', 'a machine dies', machine.name)
    if (!this.isDisastrous || this.random.chance(0.4)) return
    await this.wait(0, 1.5)
    await this.on(other => this.die(other))
  }

  private async flap(machine: Machine): Promise<void> {
    this.site.note('incident', 'a machine flaps', machine.name)
    for (let left = this.random.between(2, 5); left > 0; left--) {
      machine.switchOff()
      await this.wait(0, 1.4)
      machine.switchOn()
      await this.wait(0, 0.6)
    }
  }

  private async stayAway(machines: readonly Machine[], min: number, max: number): Promise<void> {
    if (machines.length === 1)
      this.site.note('incident', 'a machine comes back late', machines[0]!.name)
    for (const machine of machines) machine.switchOff()
    await this.wait(min, max)
    for (const machine of machines) machine.switchOn()
  }

  private async fillUp(machine: Machine): Promise<void> {
    this.site.note('incident', 'a disk fills up', machine.name)
    machine.setFull(true)
    await this.wait(1, 4)
    machine.setFull(false)
  }

  private async bootEmpty(machine: Machine): Promise<void> {
    const { site, random } = this
    const { volume } = machine
    const isUnmounted = random.chance(0.5) || !this.kill(machine)
    site.note('incident', 'a machine boots without its disk', machine.name)
    machine.switchOff()
    await this.wait(0, 0.5)
    machine.switchOn(machine.emptyVolume())
    if (!isUnmounted) return
    await this.wait(0.2, 3)
    // Mounting the disk hides what the machine has stored meanwhile.
    if (!this.kill(machine)) machine.switchOff()
    const back = machine.volume.isLost || !this.mayLose(volume) ? volume : machine.volume
    for (const one of [volume, machine.volume]) one.isLost = one !== back
    if (back === volume) site.note('incident', 'a machine gets its disk back', machine.name)
    machine.switchOn(back)
  }

  private async cutOff(machine: Machine): Promise<void> {
    machine.cutOff = this.random.pick(['agent', 'all'] as const)
    const subject = machine.cutOff === 'agent' ? 'an agent' : 'a machine'
    this.site.note('incident', `${subject} is cut off from the shardmasters`, machine.name)
    await this.wait(1, 4)
    machine.cutOff = null
  }

  private async loseZone(): Promise<void> {
    const { site, random } = this
    const zone = site.zoneOf(random.between(0, 5))
    if (zone === '') return
    const machines = this.free().filter(({ address }) => address.zone === zone)
    site.note('incident', 'a zone goes down', zone)
    const dead = random.chance(0.3) ? machines.filter(machine => this.kill(machine)) : []
    const others = machines.filter(machine => !dead.includes(machine))
    await this.holding(others, () => this.stayAway(others, 0.5, 3))
  }

  private async losePackets(): Promise<void> {
    const { site, random } = this
    if (site.network.weather !== CALM) return
    site.note('incident', 'the network is lossy')
    const [loss, late] = [random.pick([0.02, 0.1, 0.25]), random.pick([0, 0.05])]
    site.network.weather = {
      ...CALM,
      delayMax: 20_000,
      loss,
      late,
      lateMax: 2_000_000,
      duplication: 0.02,
    }
    await this.wait(1, 4)
    site.network.weather = CALM
  }
}
