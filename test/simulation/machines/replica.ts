// A replica's data directory on a simulated machine, and the process that runs on it.

import { missesPeer } from '../../../ops/machine/agent/programs.ts'
import type { Address, Event } from '../../../server/base/contract.ts'
import { RULES } from '../../../server/base/rules.ts'
import type { RecoveryTicket } from '../../../server/paxos/forced-recovery.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { idsIn } from '../../../server/runtime/discovery/addresses.ts'
import type { QuarantineCause } from '../../../server/runtime/quarantine.ts'
import { createShardkvMachine } from '../../../server/shardkv/machine.ts'
import type { Config } from '../../../server/shardmaster/config/config.ts'
import type { Directory, PlannedReplica } from '../../../server/shardmaster/fleet/agent-plan.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { createShardmasterMachine } from '../../../server/shardmaster/machine.ts'
import { Random } from '../../support/random.ts'
import { newIncarnation } from '../cluster.ts'
import { Disk } from '../disk.ts'
import { type Boot, SimulatedNode } from '../node.ts'
import { ObservedStore } from '../observed-store.ts'
import { Violation } from '../world.ts'
import type { PeerFiles } from './handshake.ts'
import type { Machine, Volume } from './machine.ts'
import { Process } from './process.ts'

const DISK = { syncMin: 100, syncMax: 2_000, segmentRecords: 100 }

const QUARANTINES: Record<QuarantineCause, string> = {
  groupRecovered: 'old directory quarantined',
  rolledBack: 'an outdated twin is quarantined',
  peerRolledBack: 'the peer of a twin is quarantined',
}

/** `shardmasters`: base URLs by replica id. */
export type Flags = PlannedReplica & { readonly shardmasters: readonly string[] }

type Placed = Pick<PlannedReplica, 'gid' | 'replica' | 'since' | 'portIndex'>

export class Replica implements Directory {
  readonly gid: number
  readonly replica: number
  readonly since: number
  readonly owner: string
  readonly machine: Machine
  readonly volume: Volume
  readonly node: SimulatedNode<unknown, unknown>
  readonly portIndex: number
  epoch: number
  isSetAside = false
  peerFiles: PeerFiles = { count: 0, peers: new Map() }
  /** The records that its process has found durable since its start. */
  reportedRecords = 0
  /** As of the latest start. */
  stateMachine
  /** Null while it is down. */
  process: Process | null = null
  private flags: Flags | null = null
  private readonly random: Random

  /** With `original`, it is a snapshot of that directory. */
  constructor(machine: Machine, planned: Placed, epoch: number, original?: Replica) {
    const { gid, replica, since } = planned
    const { site, volume } = machine
    const { world, options, invariants } = site
    Object.assign(this, { gid, replica, since, epoch, machine, volume, owner: volume.id })
    this.portIndex = portIndexOf(planned)
    const random = new Random(options.seed, `replica ${site.replicas.length}`)
    this.random = random
    const ignore = () => {}
    this.node = new SimulatedNode({
      ...{ world, random, coreRandom: random, latencyMax: 100, knows: RULES.length - 1 },
      place: machine.place,
      address: { gid, replica },
      incarnation: original?.node.incarnation ?? newIncarnation(random),
      disk: new Disk(world, random, DISK),
      store: original?.node.store.survivor() ?? new ObservedStore(),
      clock: { offset: random.between(0, 1_000_000_000), rate: 1 },
      makeCore: boot => this.makeCore(boot),
      transmit: (from, _, to, message) => this.process?.transmit(from, to, message),
      watcher: {
        ...{ onStart: ignore, onRecovered: ignore, onWiped: ignore, onCrash: ignore },
        onStep: ignore,
        onDurable: (_, records) => records.length > 0 && this.onDurable(),
        onSend: (_, message) => invariants.onSend(this, message),
        onEvent: (_, event) => this.onEvent(event),
      },
    })
    site.replicas.push(this)
    if (original !== undefined) this.copyFrom(original)
  }

  get url(): string {
    return urlAt(this.machine.address, this.portIndex)
  }

  get name(): string {
    return `${this.gid}/${this.replica}@${this.machine.name}`
  }

  get address(): Address {
    return this.node.address
  }

  /** The configuration whose seats and addresses it goes by. */
  get membersConfig(): Config | null {
    return this.gid === 0 ? this.stateMachine.config() : this.stateMachine.membersConfig()
  }

  get isUp(): boolean {
    return this.process !== null
  }

  start(flags: Flags): void {
    const { machine, node } = this
    const holder = machine.site.listening.get(this.url)?.replica ?? this
    if (holder.gid !== this.gid)
      throw new Violation(`ports: ${this.name} needs the port of ${holder.name}`)
    this.flags = flags
    this.reportedRecords = 0
    node.name = this.name
    node.start()
    this.process = new Process(this, flags)
    machine.site.listening.set(this.url, this.process)
    machine.site.groups.onStart(this)
    if (machine.isFull) node.deliver({ type: 'disk', isFull: true })
    this.keepFlushing(this.process, -1)
  }

  stop(): void {
    if (this.process === null) return
    this.process.isAlive = false
    this.process.handshake.witness.stop()
    this.process = null
    this.machine.site.listening.delete(this.url)
    this.node.crash()
  }

  /** Whether its process must start again, with these peers as its flag. */
  missesPeer(peers: readonly string[]): boolean {
    const status = this.node.status()
    if (status === null) return false
    const given = idsIn(this.flags!.peers).map(id => `${id}=`)
    return missesPeer(status, ['--peers', given.join()], peers)
  }

  /** Exits. Until it leads, each start is then a forced recovery under a new incarnation. */
  exitToRecover(recovery: RecoveryTicket | null): void {
    const { node } = this
    node.beforeStart = () => {
      node.incarnation = newIncarnation(this.random)
      return { isForcedRecovery: true, recovery }
    }
    this.stop()
  }

  /** Silences the process at once, and then starts again empty. */
  quarantineSoon(cause: QuarantineCause): void {
    const { process } = this
    if (!process?.isAlive) return
    const { world, twins } = this.machine.site
    twins.onRefused(this)
    process.isAlive = false
    world.after(0, () => this.process === process && this.quarantine(cause))
  }

  private copyFrom(original: Replica): void {
    this.node.disk.copyFrom(original.node.disk)
    this.peerFiles = structuredClone(original.peerFiles)
    this.isSetAside = original.isSetAside
    this.stateMachine = original.stateMachine
    this.machine.site.twins.onCopy(original, this)
  }

  private onDurable(): void {
    this.reportedRecords = this.node.disk.recordCount
    this.process?.handshake.witness.onDurable(this.reportedRecords)
  }

  private makeCore({ incarnation, special, ...boot }: Boot) {
    const { gid, replica } = this
    const { peers, shardmasters, isLearner } = this.flags!
    const { shardCount, settings } = this.machine.site.options
    this.stateMachine =
      gid === 0
        ? createShardmasterMachine({ shardCount, partitioner: 'first-byte', peers })
        : createShardkvMachine({ gid, shardmasters: shardmasters.length })
    return createReplica({
      ...{ ...boot, ...special, gid, settings, isLearner },
      self: { replica, incarnation },
      peers: idsIn(peers),
      machineId: this.owner,
      machine: this.stateMachine,
    })
  }

  private onEvent(event: Event): void {
    const { world, invariants } = this.machine.site
    world.trace?.(`${world.now} ${this.name} ${JSON.stringify(event)}`)
    invariants.onEvent(this, event)
    this.process?.handshake.onEvent(event)
    if (event.type === 'electionWon') this.node.beforeStart = null
    if (event.type !== 'outdated') return
    const { process } = this
    world.after(0, () => this.process === process && this.quarantine('groupRecovered'))
  }

  private quarantine(cause: QuarantineCause): void {
    this.machine.site.note('outcome', QUARANTINES[cause], this.name)
    this.stop()
    this.peerFiles = { count: 0, peers: new Map() }
    this.node.wipe(newIncarnation(this.random))
  }

  private keepFlushing(process: Process, flushed: number): void {
    const { world, options } = this.machine.site
    world.after(this.random.between(1, options.flushEvery * 2), () => {
      if (!process.isAlive) return
      const applied = this.node.store.applied()
      if (applied !== flushed) this.node.flush()
      this.keepFlushing(process, applied)
    })
  }
}
