// What an operator does to a cluster of machines on an ordinary day, beside its faults. A command may be refused, or
// end with an unknown outcome.

import { gidsOf } from '../../../server/shardmaster/changes/change.ts'
import { editMembers, type MemberEdit } from '../../../server/shardmaster/members/member-changes.ts'
import { Random } from '../../support/random.ts'
import type { Faults } from './faults.ts'
import { presentGids } from './health.ts'
import { Machine } from './machine.ts'
import type { Site } from './site.ts'
import type { Terminal } from './terminal.ts'

const GROUPS_MAX = 3

export class Operator {
  readonly kinds: Readonly<Record<string, () => Promise<unknown>>> = {
    add: async () => this.add(),
    decommission: () => this.decommission(),
    drain: () => this.faults.on(machine => this.drainAndReboot(machine)),
    pause: () => this.pause(),
    addGroup: () => this.addGroup(),
    leave: () => this.leave(),
    members: () => this.changeMembers(),
    reuse: () => this.faults.on(machine => this.reuseId(machine)),
    replace: () => this.faults.on(machine => this.replace(machine)),
  }
  private readonly site: Site
  private readonly terminal: Terminal
  private readonly faults: Faults
  private readonly random: Random

  constructor(site: Site, terminal: Terminal, faults: Faults) {
    this.site = site
    this.terminal = terminal
    this.faults = faults
    this.random = new Random(site.options.seed, 'operator')
  }

  /** `shardglass add`, or `replace` if a name is given. */
  add(replaces: string | null = null): void {
    const { site, random } = this
    const folder = { zone: site.zoneOf(site.machines.length), isFilled: random.chance(0.7) }
    const firstStart = this.firstStart(replaces)
    // After a recovery, the configuration may not list the only shardmaster that is left.
    const voters = site.groups.voters(0).flatMap(({ isUp, url }) => (isUp ? url : []))
    const seeds = [
      ...firstStart.shardmasters,
      ...voters.filter(url => !firstStart.shardmasters.includes(url)),
    ]
    const machine = new Machine(site, { ...folder, firstStart, seeds })
    if (replaces === null) site.note('remedy', 'add a machine', machine.name)
    machine.switchOn()
  }

  /** `shardctl members add`, `remove` or `replace`. */
  async editMembers(gid: number, edit: MemberEdit): Promise<boolean> {
    const { groups, config } = this.site
    const voters = groups.memberships.get(gid)?.members.map(({ replica }) => replica) ?? []
    const servers = editMembers({ gid, servers: groups.places(gid), voters }, edit)
    if (typeof servers === 'string') return false
    const isDone = await this.terminal.change({ op: 'address', gid, servers }, config!.num)
    if (isDone) this.site.note('remedy', `members ${edit.op}`, String(gid))
    return isDone
  }

  /** The group's URLs on the machines that run at their recorded addresses, and have no replica of it. */
  targetsFor(gid: number): readonly string[] {
    const places = this.site.groups.places(gid)
    return this.site.machines.flatMap(({ isOn, address, volume: { state } }) => {
      const url = this.site.urlOf(address, gid)
      const isActive = state.assignment?.record.state === 'active' && state.refusal === null
      const isListed = isOn && isActive && state.move === undefined
      return isListed && !places.includes(url) && !this.site.listening.has(url) ? url : []
    })
  }

  private firstStart(replaces: string | null) {
    return { replicas: [], services: [], replaces, shardmasters: this.site.groups.places(0) }
  }

  private async decommission(): Promise<void> {
    const { site, terminal, random } = this
    const { name } = random.pick(site.machines)
    if (!(await terminal.act({ op: 'decommission', name }))) return
    site.note('remedy', 'decommission', name)
    if (random.chance(0.6)) return
    await this.faults.wait(0, 1.5)
    if (await terminal.act({ op: 'recommission', name })) site.note('remedy', 'undo', name)
  }

  private async drainAndReboot(machine: Machine): Promise<void> {
    const { site, terminal, faults } = this
    const { name } = machine
    if (!(await terminal.act({ op: 'drain', name, forMs: 3 * site.options.repairAfterMs }))) return
    site.note('remedy', 'drain and reboot', name)
    machine.switchOff()
    await faults.wait(0.5, 4)
    machine.switchOn()
    await terminal.act({ op: 'drain', name, forMs: 0 })
  }

  private async pause(): Promise<void> {
    if (await this.terminal.act({ op: 'pause' })) this.site.note('remedy', 'pause')
    await this.faults.wait(0.5, 3)
    await this.terminal.act({ op: 'resume' })
  }

  private async addGroup(): Promise<void> {
    const { site, terminal } = this
    if (gidsOf(site.config!.groups).length >= GROUPS_MAX) return
    // With an even seed, every added group would get the port of group 1 if that were free.
    const last = Math.max(...site.replicas.map(one => one.gid))
    const gid = site.options.seed % 2 === 0 ? Math.max(99, last) + 99 : null
    const plan = await terminal.act({ op: 'addGroup', gid, size: null }, true)
    if (plan !== null && (await terminal.act({ op: 'addGroup', gid: plan.gid, size: null }))) {
      site.note('remedy', 'add a group', String(plan.gid))
    }
  }

  private async leave(): Promise<void> {
    const { site, terminal, random } = this
    const { groups, num } = site.config!
    if (gidsOf(groups).length < 2) return
    const gid = random.pick(gidsOf(groups))
    if (await terminal.change({ op: 'leave', gid }, num)) site.note('remedy', 'leave', String(gid))
  }

  /** Never takes a running voter from a group that lacks one, since shardctl warns of that. */
  private async changeMembers(gid = this.random.pick(presentGids(this.site))): Promise<void> {
    const { site, random } = this
    const places = site.groups.places(gid)
    const seats = [...places.keys()].filter(id => places[id] !== '')
    const voters = site.groups.voters(gid).filter(({ isUp }) => isUp)
    const weak = seats.filter(id => !voters.some(({ url }) => url === places[id]))
    const urls = this.targetsFor(gid)
    if (!site.groups.isPresent(gid) || weak.length > 1) return
    const op = seats.length > 3 ? 'remove' : random.pick(['add', 'replace', 'replace'] as const)
    if (op !== 'remove' && urls.length === 0) return
    const url = op === 'remove' ? '' : random.pick(urls)
    await this.editMembers(gid, { op, replica: weak[0] ?? random.pick(seats), url })
    // A second change reuses the id that the first has freed.
    if (random.chance(0.4)) return
    await this.faults.wait(0.2, 1.5)
    await this.changeMembers(gid)
  }

  /** A machine is down while its replica's id goes to another, and boots without hearing of that. */
  private async reuseId(machine: Machine): Promise<void> {
    const { site, faults, random } = this
    const held = machine.volume.directories.filter(
      ({ isUp, gid }) => isUp && site.groups.isPresent(gid),
    )
    if (held.length === 0) return
    const { gid, replica } = random.pick(held)
    const votes = () =>
      site.groups.memberships.get(gid)?.members.some(one => one.replica === replica)
    machine.switchOff()
    const isFree = await site.time.until(() => !votes(), 2 * site.options.repairAfterMs)
    if (isFree && (await site.time.until(() => site.groups.isAtFullStrength(gid), 5_000))) {
      site.note('incident', 'a machine returns while its replica id is reused', machine.name)
      this.add()
      await faults.wait(0.1, 0.3)
      const changing = this.changeMembers(gid)
      await Promise.all([changing, faults.wait(0, 1).then(() => faults.bootCutOff(machine))])
    } else machine.switchOn()
  }

  /** By another machine, or by a new disk in the same one. */
  private async replace(machine: Machine): Promise<void> {
    const { site, faults, random } = this
    if (!faults.kill(machine)) return
    await faults.wait(0, 1.5)
    const isInPlace = random.chance(0.4)
    site.note('remedy', isInPlace ? 'replace a disk' : 'replace a machine', machine.name)
    if (isInPlace) machine.switchOn(machine.emptyVolume(this.firstStart(machine.name)))
    else this.add(machine.name)
  }
}
