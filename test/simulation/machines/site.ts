// The machines of a simulated cluster, and the network between them.

import type { Message } from '../../../server/base/contract.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import { type Place, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { SERVICES } from '../../../server/shardmaster/fleet/registry.ts'
import type { MachineReport, Orders } from '../../../server/shardmaster/fleet/report.ts'
import { Random } from '../../support/random.ts'
import { AsyncWorld } from '../async-world.ts'
import { Clerk } from '../clerk.ts'
import { CALM, Network } from '../network.ts'
import { World } from '../world.ts'
import { Groups } from './groups.ts'
import { Invariants } from './invariants.ts'
import { addressOf, Machine } from './machine.ts'
import type { SiteOptions } from './options.ts'
import type { Process } from './process.ts'
import type { RelocationStep } from './relocations.ts'
import type { Replica } from './replica.ts'
import { Twins } from './twins.ts'

const GROUP_SIZE = 3

export class Site {
  readonly options: SiteOptions
  readonly world = new World()
  readonly time = new AsyncWorld(this.world)
  readonly network: Network
  readonly machines: Machine[] = []
  /** Every directory that was ever made. */
  readonly replicas: Replica[] = []
  /** By base URL. */
  readonly listening = new Map<string, Process>()
  readonly groups = new Groups(this)
  readonly twins = new Twins(this)
  readonly invariants = new Invariants(this)
  /** The newest that any shardmaster has applied. */
  config: Config | null = null
  /** The small groups that an operator has let grow. */
  growing: ReadonlySet<number> = new Set()
  /** When a machine last went down, µs. */
  failedAt = 0
  onReport: ((report: MachineReport, orders: Orders | null) => void) | null = null
  onRelocationStep: ((step: RelocationStep) => void) | null = null
  /** Selects messages between replicas that never arrive. */
  isDropped: ((message: Message) => boolean) | null = null
  private places = 0
  private starts = 0

  constructor(options: SiteOptions) {
    this.options = options
    this.network = new Network(this.world, options.seed, CALM)
  }

  /** Makes the folders, as `shardglass init` does, and switches their machines on. */
  found(): void {
    const { machines, founders, groups } = this.options
    const layout = Array.from({ length: groups + 1 }, (_, gid) =>
      Array.from({ length: GROUP_SIZE }, (_, id) => (gid * GROUP_SIZE + id) % founders),
    )
    const urls = layout.map((hosts, gid) => hosts.map(index => urlAt(addressOf(index), gid)))
    const shardmasters = urls[0]!
    for (let index = 0; index < machines; index++) {
      const replicas = layout.flatMap((hosts, gid) => {
        const replica = hosts.indexOf(index)
        return replica < 0 ? [] : { gid, replica, founders: urls[gid]! }
      })
      const services = index === 0 ? SERVICES : []
      const firstStart = { replicas, services, shardmasters, replaces: null }
      const folder = { zone: this.zoneOf(index), isFilled: true, seeds: shardmasters, firstStart }
      new Machine(this, folder).switchOn()
    }
    for (const machine of this.machines) machine.join = this.joinList()
  }

  /** What an operator would now give as --join. */
  joinList(): readonly Place[] {
    const kept = this.options.isServed ? this.machines.filter(({ volume }) => !volume.isLost) : []
    return kept.map(({ address }) => address)
  }

  zoneOf(index: number): string {
    const { zones } = this.options
    return zones === 0 ? '' : `z${index % zones}`
  }

  newPlace(): number {
    return this.places++
  }

  /** An id for a process. */
  newStart(): number {
    return this.starts++
  }

  machineAt(url: string): Machine | undefined {
    return this.machines.find(({ address }) => url.startsWith(address.host, 'https://'.length))
  }

  /** The base URL that a replica of the group has, or would have, at this address. */
  urlOf(address: Machine['address'], gid: number): string {
    return urlAt(address, this.replicas.findLast(one => one.gid === gid)?.portIndex ?? gid)
  }

  running(gid?: number): Replica[] {
    const all = [...this.listening.values()].map(({ replica }) => replica)
    return gid === undefined ? all : all.filter(replica => replica.gid === gid)
  }

  /** Counts something for the run's report, and shows it in a replay. */
  note(kind: 'incident' | 'remedy' | 'outcome' | 'step', name: string, detail = ''): void {
    this.world.count(`${kind}: ${name}`)
    this.trace(`${kind}: ${name} ${detail}`)
  }

  trace(text: string): void {
    this.world.trace?.(`${this.world.now} site ${text}`)
  }

  areConnected(one: Replica, other: Replica): boolean {
    const isCut = (a: Replica, b: Replica) =>
      b.gid === 0 && (a.machine.cutOff === 'all' || a.machine.cutOff === 'replicas')
    return one.machine === other.machine || !(isCut(one, other) || isCut(other, one))
  }

  /** Through the network and back. `done(null)`: nothing listens there. */
  call(from: number, to: Process | undefined, request, done: (reply) => void): boolean {
    if (to === undefined) {
      this.world.after(1_000, () => done(null))
      return false
    }
    const { node, machine } = to.replica
    return this.network.send(from, machine.place, () => {
      const respond = reply => this.network.send(machine.place, from, () => done(reply))
      if (to.isAlive) node.submit(request, respond)
      else respond(null)
    })
  }

  /** Like `call`, but a follower forwards the request to its leader. */
  callShardmasters(from: number, entry: Process | undefined, request, done: (reply) => void): void {
    this.call(from, entry, request, reply => {
      const isRedirected = reply?.type === 'notLeader' && reply.leader !== null && entry?.isAlive
      const leader = isRedirected ? entry.peerAt({ gid: 0, replica: reply.leader }) : null
      if (leader === null) done(reply)
      else this.call(from, leader, request, done)
    })
  }

  /** Clients reach every process, also one that has lost its seat: the worst case for safety. */
  newClerk(name: string, giveUpAfter: number): Clerk {
    const { world, options } = this
    const random = new Random(options.seed, `clerk ${name}`)
    const gids = () => [...new Set(this.running().map(({ gid }) => gid))].filter(gid => gid !== 0)
    return new Clerk({
      ...{ world, name, random, giveUpAfter, replicas: GROUP_SIZE, shardCount: options.shardCount },
      place: this.newPlace(),
      call: (from, { gid, replica }, request, done) => {
        const running = this.running(gid)
        const named = running.filter(one => one.replica === replica)
        const choice = named.length > 0 ? named : running
        return this.call(
          from,
          choice.length > 0 ? random.pick(choice).process! : undefined,
          request,
          done,
        )
      },
      get gids() {
        return gids().length > 0 ? gids() : [1]
      },
      history: [],
      attemptTimeout: 1_000_000,
      stray: 0.05,
      isSlow: true,
      expectsLosses: true,
    })
  }
}
