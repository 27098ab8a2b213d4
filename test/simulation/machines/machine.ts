// A simulated machine: its power, its data volume, and the agent that runs while it is on.

import { formerPlaces, startAt, withMove } from '../../../server/shardmaster/fleet/agent-move.ts'
import {
  type AgentState,
  type FirstOrders,
  initialState,
} from '../../../server/shardmaster/fleet/agent-plan.ts'
import { type Place, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { MachineAddress } from '../../../server/shardmaster/fleet/registry.ts'
import { Random } from '../../support/random.ts'
import { Agent } from './agent.ts'
import type { RelocationStep } from './relocations.ts'
import type { Replica } from './replica.ts'
import type { Site } from './site.ts'

/** The folder `data/`. `isLost`: it will never be used again. */
export type Volume = {
  readonly id: string
  state: AgentState
  /** As in machine.json. */
  address: MachineAddress
  directories: Replica[]
  isLost: boolean
}

export type Folder = {
  readonly zone: string
  readonly isFilled: boolean
  /** Base URLs of shardmasters. */
  readonly seeds: readonly string[]
  readonly firstStart: FirstOrders | null
}

export function addressOf(index: number, zone = ''): MachineAddress {
  return { name: `m${index}`, host: `m${index}.sim`, basePort: 7000, zone }
}

export class Machine {
  readonly site: Site
  readonly folder: Folder
  readonly place: number
  readonly random: Random
  /** Changes only while it is off. */
  address: MachineAddress
  volume: Volume
  /** The flag --join. Empty for a folder from `shardglass init`. */
  join: readonly Place[] = []
  /** The flag --moved-from, which nobody takes out after the move. */
  movedFrom: Place | null = null
  /** Its volume has been at another address. */
  hasMoved = false
  /** Nobody will switch it on again. */
  isScrapped = false
  /** A machine whose agent it cannot call. */
  cannotReach: Machine | null = null
  /** It has power, and no agent yet. */
  isStarting = false
  /** How often it was switched on or off. */
  switches = 0
  /** Null while it is off. */
  agent: Agent | null = null
  /** Since when its disk is down to the reserve, µs; null if it has room. */
  fullSince: number | null = null
  /** What on it cannot talk to the shardmasters. */
  cutOff: 'agent' | 'replicas' | 'all' | null = null

  constructor(site: Site, folder: Folder) {
    this.site = site
    this.folder = folder
    this.address = addressOf(site.machines.length, folder.zone)
    this.place = site.newPlace()
    this.random = new Random(site.options.seed, `machine ${this.name}`)
    this.volume = this.emptyVolume(folder.firstStart)
    site.machines.push(this)
    this.join = site.joinList()
  }

  get name(): string {
    return this.address.name
  }

  get isOn(): boolean {
    return this.agent !== null
  }

  get isFull(): boolean {
    return this.fullSince !== null
  }

  newId(): string {
    const word = () => this.random.word().toString(16).padStart(8, '0')
    return word() + word()
  }

  emptyVolume(firstStart: FirstOrders | null = null): Volume {
    const id = this.newId()
    const state = initialState(id, firstStart)
    return { id, state, address: this.address, directories: [], isLost: false }
  }

  switchOn(volume = this.volume): void {
    this.site.trace(`${this.name} boots as ${volume.id}`)
    this.volume = volume
    this.switches += 1
    this.isStarting = true
    if (this.takeAddress()) this.agent = new Agent(this)
    this.isStarting = false
  }

  switchOff(): void {
    this.switches += 1
    this.isStarting = false
    if (this.agent === null) return
    this.site.trace(`${this.name} goes down`)
    this.site.failedAt = this.site.world.now
    this.agent = null
    for (const replica of this.volume.directories) replica.stop()
  }

  setFull(isFull: boolean): void {
    this.fullSince = isFull ? this.site.world.now : null
    for (const { node } of this.volume.directories) node.deliver({ type: 'disk', isFull })
  }

  /** The machine whose agent responds to this one at the address. */
  reach(place: Place): Machine | undefined {
    const other = this.site.machineAt(urlAt(place, 'agent'))
    return other?.isOn && other !== this.cannotReach ? other : undefined
  }

  /** As ops/machine/agent/served/move.ts does. False if the start is refused, or the machine crashes. */
  private takeAddress(): boolean {
    const { volume, movedFrom, address: own } = this
    const saved = volume.address
    if (startAt({ saved, own, movedFrom }) === 'refuse') return this.refuse('without the flag')
    const state = withMove(volume.state, { saved, own })
    if (state.move === undefined) return true
    if (formerPlaces(state).some(place => this.reach(place)?.volume.id === volume.id))
      return this.refuse('while the original responds')
    if (!this.survives('the former address is silent')) return false
    volume.state = state
    if (!this.survives('the move is saved')) return false
    volume.address = own
    return this.survives('the address is saved')
  }

  private refuse(when: string): false {
    this.site.note('outcome', `a start is refused ${when}`, this.name)
    return false
  }

  private survives(step: RelocationStep): boolean {
    this.site.onRelocationStep?.(step)
    return this.isStarting
  }
}
