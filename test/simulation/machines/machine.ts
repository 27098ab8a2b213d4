// A simulated machine: its power, its data volume, and the agent that runs while it is on.

import {
  type AgentState,
  type FirstOrders,
  initialState,
} from '../../../server/shardmaster/fleet/agent-plan.ts'
import type { MachineAddress } from '../../../server/shardmaster/fleet/registry.ts'
import { Random } from '../../support/random.ts'
import { Agent } from './agent.ts'
import type { Replica } from './replica.ts'
import type { Site } from './site.ts'

/** The folder `data/`. `isLost`: it will never be used again. */
export type Volume = {
  readonly id: string
  state: AgentState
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
  readonly address: MachineAddress
  readonly name: string
  readonly folder: Folder
  readonly place: number
  readonly random: Random
  volume: Volume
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
    this.name = this.address.name
    this.place = site.newPlace()
    this.random = new Random(site.options.seed, `machine ${this.name}`)
    this.volume = this.emptyVolume(folder.firstStart)
    site.machines.push(this)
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
    return { id, state: initialState(id, firstStart), directories: [], isLost: false }
  }

  switchOn(volume = this.volume): void {
    this.site.trace(`${this.name} boots as ${volume.id}`)
    this.volume = volume
    this.agent = new Agent(this)
  }

  switchOff(): void {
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
}
