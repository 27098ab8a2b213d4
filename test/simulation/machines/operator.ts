// What an operator does to a cluster of machines on an ordinary day, beside its faults. A command may be refused, or
// end with an unknown outcome.

import { gidsOf } from '../../../server/shardmaster/change.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { Random } from '../../support/random.ts'
import type { Faults } from './faults.ts'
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
    const machine = new Machine(site, { ...folder, firstStart, seeds: firstStart.shardmasters })
    if (replaces === null) site.note('remedy', 'add a machine', machine.name)
    machine.switchOn()
  }

  /** `shardctl members add`, `remove` or `replace`: one of `removed` and `target` may be null. */
  setMembers(gid: number, removed: number | null, target: Machine | null): Promise<boolean> {
    const { groups, config } = this.site
    const servers = [...groups.places(gid)]
    const voters = groups.memberships.get(gid)?.members.map(({ replica }) => replica) ?? []
    let free = 0
    while (servers[free] || voters.includes(free)) free += 1
    if (target !== null) servers[free] = urlAt(target.address, gid)
    if (removed !== null) servers[removed] = ''
    const change = { op: 'address', gid, servers: Array.from(servers, url => url ?? '') } as const
    return this.terminal.change(change, config!.num)
  }

  /** The admitted machines that run, and have no replica of the group. */
  targetsFor(gid: number): readonly Machine[] {
    const places = this.site.groups.places(gid)
    return this.site.machines.filter(({ isOn, address, volume: { state } }) => {
      const url = urlAt(address, gid)
      const isActive = state.assignment?.record.state === 'active' && state.refusal === null
      return isOn && isActive && !places.includes(url) && !this.site.listening.has(url)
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
    const plan = await terminal.act({ op: 'addGroup', gid: null, size: null }, true)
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

  /** Only in a group whose replicas all vote and run, since shardctl warns otherwise. */
  private async changeMembers(): Promise<void> {
    const { site, random } = this
    const gid = random.pick([0, ...gidsOf(site.config!.groups)])
    const places = site.groups.places(gid)
    const voters = site.groups
      .voters(gid)
      .filter(one => one.isUp && places[one.replica] === one.url)
    const targets = this.targetsFor(gid)
    if (voters.length !== places.filter(Boolean).length) return
    const kind = voters.length > 3 ? 'remove' : random.pick(['add', 'replace', 'replace'])
    if (kind !== 'remove' && targets.length === 0) return
    const removed = kind === 'add' ? null : random.pick(voters).replica
    const isDone = await this.setMembers(
      gid,
      removed,
      kind === 'remove' ? null : random.pick(targets),
    )
    if (isDone) site.note('remedy', `members ${kind}`, String(gid))
    if (kind !== 'add' || random.chance(0.5)) return
    await this.faults.wait(0.5, 2)
    await this.changeMembers()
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
