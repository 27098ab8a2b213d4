// A whole cluster in one process under virtual time: shardmasters (group 0), groups of replicas,
// clients, all with the real core. Tests say what happens to it and let time pass.

import type { Address, Message, Replica, Sender } from '../../server/base/contract.ts'
import type { GroupReply, Machine } from '../../server/base/machine.ts'
import { RULES, type Rules } from '../../server/base/rules.ts'
import type { Settings } from '../../server/paxos/settings.ts'
import { createReplica } from '../../server/replica/replica.ts'
import type {
  AtomicRequest,
  KeyRequest,
  ListRequest,
  ShardkvRequest,
} from '../../server/shardkv/kv/operation.ts'
import { createShardkvMachine, type ShardkvMachine } from '../../server/shardkv/machine.ts'
import type { ShardkvSettings } from '../../server/shardkv/settings.ts'
import type { ShardkvReply } from '../../server/shardkv/wire/reply.ts'
import {
  createShardmasterMachine,
  type ShardmasterMachine,
} from '../../server/shardmaster/machine.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../server/shardmaster/operation.ts'
import { Random } from '../support/random.ts'
import { Atlas } from './atlas.ts'
import type { SimulatedAudit } from './audit.ts'
import { Disk } from './disk.ts'
import { Membership } from './membership.ts'
import { Network, type NetworkWeather } from './network.ts'
import { type AnyNode, type Boot, SimulatedNode, type Watcher } from './node.ts'
import { ObservedStore } from './observed-store.ts'
import { Oracle } from './oracle.ts'
import { describe, freeze, inBatch, throughFrame } from './passing.ts'
import { RareEvents } from './rare-events.ts'
import { RegisterMachine } from './register-machine.ts'
import { Relays } from './relays.ts'
import { Rollout } from './rollout.ts'
import { ShardOracle } from './shard-oracle.ts'
import { World } from './world.ts'

export type ClusterOptions = {
  readonly seed: number
  /** `register`: group 1 alone, with the smallest state machine. */
  readonly kind: 'register' | 'sharded'
  readonly replicas: number
  readonly shardmasters: number
  /** Replicas of each group beyond these, who vote when they are wanted. */
  readonly spares?: number
  /** Groups 1 … n; they are not joined by themselves. */
  readonly groups: number
  readonly shardCount: number
  readonly weather: NetworkWeather
  readonly settings: Settings
  /** The settings of each group's last replica, if they differ. */
  readonly lastSettings?: Settings | undefined
  readonly shardkv?: ShardkvSettings
  /** By number. */
  readonly rules?: readonly Rules[]
  /** All begin with the release of this cluster version. */
  readonly upgradesFrom?: number | null
  readonly syncMin: number
  readonly syncMax: number
  readonly segmentRecords: number
  readonly latencyMax: number
  /** Clocks run between 1 − drift and 1 + drift times as fast as the world's. */
  readonly drift: number
  readonly isFrozenMessages: boolean
  readonly isEncodedMessages?: boolean
  /** Replicas get around a cut link through a third one. */
  readonly hasRelays?: boolean
  readonly audit?: SimulatedAudit
}

/** For runs in which logs fork and addresses can be wrong. */
export type ClusterHooks = {
  /** In place of the oracles. */
  readonly watcher: Watcher
  readonly isConnected: (sender: AnyNode, target: AnyNode) => boolean
}

/** Messages that only ever answer one of the receiver's own. */
const ANSWERS: ReadonlySet<Message['type']> = new Set<Message['type']>([
  'helloReply',
  'preVoteReply',
  'promise',
  'accepted',
  'heartbeatReply',
  'reject',
  'entries',
  'snapshotChunk',
  'configs',
  'receiveShardReply',
])

type KvNode = SimulatedNode<ShardkvRequest, ShardkvReply>
type MasterNode = SimulatedNode<ShardmasterRequest, ShardmasterReply>

/** What all parts of a call need to know of one replica. */
type Callable<Request, Reply> = Pick<SimulatedNode<Request, Reply>, 'isUp' | 'place' | 'submit'>

export class Cluster {
  readonly world = new World()
  readonly network: Network
  readonly oracle: Oracle
  readonly shards: ShardOracle
  /** All replicas; the position is the place in the network. */
  readonly nodes: AnyNode[] = []
  readonly kv = new Map<string, KvNode>()
  readonly masters: MasterNode[] = []
  readonly atlas = new Atlas(this.nodes)
  readonly rare: RareEvents
  readonly rollout: Rollout
  readonly membership: Membership
  /** Replicas that nobody can call; they are still answered. */
  readonly deaf = new Set<AnyNode>()
  private readonly deafened = new Map<AnyNode, number>()
  /** Messages between replicas, by type. */
  readonly sent = new Map<Message['type'], number>()
  onTransmit: ((from: Sender, to: Address, message: Message) => void) | null = null
  readonly options: ClusterOptions
  private readonly byAddress = new Map<string, AnyNode>()
  private readonly wiped = new Map<AnyNode, number>()
  private readonly hooks: ClusterHooks | undefined
  private readonly machines = new WeakMap<ObservedStore, unknown>()
  private readonly relays = new Relays(this)
  private readonly forwarders: Random
  private places = 0

  constructor(options: ClusterOptions, hooks?: ClusterHooks) {
    this.hooks = hooks
    this.options = options
    const { seed, replicas, groups } = options
    this.network = new Network(this.world, seed, options.weather)
    const masters = options.kind === 'sharded' ? options.shardmasters : 0
    const gids = Array.from({ length: groups + 1 }, (_, gid) => gid)
    this.oracle = new Oracle(this.world, gids, options.settings.membersWindow)
    this.shards = new ShardOracle(this.world)
    this.forwarders = new Random(seed, 'forwarders')
    this.rare = new RareEvents(this.world)
    this.rollout = new Rollout(this, new Random(seed, 'rollout'))
    this.membership = new Membership(this, new Random(seed, 'membership'))
    this.addGroups(gids, { masters: [0, masters], replicas: [0, replicas] })
    const { spares = 0 } = options
    const most = { masters: [masters, masters && masters + spares] as const }
    if (spares > 0) this.addGroups(gids, { ...most, replicas: [replicas, replicas + spares] })
  }

  /** Of each group the replicas from the first of two ids to before the second. */
  private addGroups(
    gids: readonly number[],
    { masters, replicas }: Readonly<Record<'masters' | 'replicas', readonly [number, number]>>,
  ): void {
    for (const gid of gids) {
      const [from, to] = gid === 0 ? masters : replicas
      for (let replica = from; replica < to; replica++) {
        const address = { gid, replica }
        if (gid === 0) this.masters.push(this.addNode(address, boot => this.makeMaster(boot)))
        else
          this.kv.set(
            nameOf(address),
            this.addNode(address, boot => this.makeKv(boot)),
          )
      }
    }
  }

  /** A place in the network for a client. */
  newPlace(): number {
    this.places += 1
    return this.places - 1
  }

  get placeCount(): number {
    return this.places
  }

  startAll(): void {
    for (const node of this.nodes) node.start()
  }

  node(gid: number, replica: number): AnyNode {
    const node = this.byAddress.get(nameOf({ gid, replica }))
    if (node === undefined) throw new Error(`no replica ${gid}/${replica}`)
    return node
  }

  /** The state machine of a sharded cluster's replica, as of its latest start. */
  machineOf(node: AnyNode): ShardkvMachine | ShardmasterMachine {
    return this.machines.get(node.store) as ShardkvMachine | ShardmasterMachine
  }

  group(gid: number): AnyNode[] {
    return this.nodes.filter(node => node.address.gid === gid)
  }

  /** The replica that leads and is ready, null when none does. */
  leader(gid: number): AnyNode | null {
    for (const node of this.group(gid)) {
      const status = node.status()
      if (status?.role === 'leader' && status.isReady) return node
    }
    return null
  }

  /** Base URLs of a group, as the shardmaster is told them. */
  servers(gid: number): string[] {
    const first = [...Array(this.options.replicas).keys()]
    return (this.membership.wanted(gid) ?? first).map(replica => urlOf({ gid, replica }))
  }

  /** Whether its group can bear the loss of this disk. */
  canDestroy(node: AnyNode): boolean {
    return (this.options.spares ?? 0) > 0
      ? this.membership.canDestroy(node)
      : this.atlas.canDestroy(node)
  }

  /**
   * The request as a random replica of the group would forward it now. It then takes the client's
   * link, so that it also reaches a deposed leader from which that replica is cut off.
   */
  forwarded<Request extends ShardkvRequest>(gid: number, request: Request): Request {
    const { replicas, spares = 0 } = this.options
    const replica = this.forwarders.between(0, replicas + spares - 1)
    return (this.kv.get(nameOf({ gid, replica }))?.vouchFor(request) ?? request) as Request
  }

  callKv(
    from: number,
    target: { readonly gid: number; readonly replica: number },
    request: KeyRequest | AtomicRequest | ListRequest,
    done: (reply: ShardkvReply | null) => void,
  ): boolean {
    if (request.type === 'list') return this.call(from, this.kv.get(nameOf(target)), request, done)
    // Repeats come in both forms: they must not tell them apart.
    const isInBatch = this.options.kind !== 'register' && this.world.now % 2 === 0
    const sent = isInBatch && request.type !== 'atomic' ? inBatch(request) : request
    const alone = (reply: ShardkvReply) => {
      return reply.type === 'each' ? (reply.replies[0] ?? reply) : reply
    }
    return this.call(
      from,
      this.kv.get(nameOf(target)),
      sent,
      reply => done(reply === null ? null : alone(reply)),
      reply => this.rare.onReply(target, request, alone(reply)),
    )
  }

  callMaster(
    from: number,
    replica: number,
    request: ShardmasterRequest,
    done: (reply: ShardmasterReply | null) => void,
  ): void {
    this.call(from, this.masters[replica], request, done)
  }

  /** Through the network and back; `done(null)`: there is no such process, nothing was done. */
  call<Request, Reply>(
    from: number,
    node: Callable<Request, Reply> | undefined,
    request: Request,
    done: (reply: Reply | null) => void,
    onReply: (reply: Reply) => void = () => {},
  ): boolean {
    if (node === undefined) {
      this.world.after(1000, () => done(null))
      return false
    }
    return this.network.send(from, node.place, () => {
      const answer = (reply: Reply | null) => {
        if (reply !== null) onReply(reply)
        this.network.send(node.place, from, () => done(reply))
      }
      if (node.isUp) node.submit(request, answer)
      else answer(null)
    })
  }

  /** Nobody can call it; it is still answered. Ends when it is undeafened as often. */
  deafen(node: AnyNode): void {
    this.deafened.set(node, (this.deafened.get(node) ?? 0) + 1)
    this.deaf.add(node)
  }

  undeafen(node: AnyNode, isForAll = false): void {
    const left = isForAll ? 0 : (this.deafened.get(node) ?? 1) - 1
    this.deafened.set(node, left)
    if (left <= 0) this.deaf.delete(node)
  }

  /** An empty disk, and with it another incarnation. The old disk is lost to its group. */
  wipe(node: AnyNode): void {
    this.atlas.destroy(node)
    const lives = this.wiped.get(node) ?? 0
    this.wiped.set(node, lives + 1)
    node.wipe(newIncarnation(new Random(this.options.seed, `life ${lives} of ${node.place}`)))
  }

  private addNode<Request, Reply>(
    address: Address,
    makeCore: (boot: Boot) => Replica<Request, Reply>,
  ): SimulatedNode<Request, Reply> {
    const { seed, drift } = this.options
    const place = this.newPlace()
    const random = new Random(seed, `node ${place}`)
    const watcher = this.hooks?.watcher ?? this.watcher
    const node = new SimulatedNode<Request, Reply>({
      world: this.world,
      place,
      address,
      incarnation: newIncarnation(random),
      random,
      coreRandom: new Random(seed, `core ${place}`),
      disk: new Disk(this.world, new Random(seed, `disk ${place}`), this.options),
      store: new ObservedStore(),
      catchUp: new Random(seed, 'retains').chance(0.75)
        ? {
            world: this.world,
            random: new Random(seed, `catch-up ${place}`),
            donors: () => this.donorsOf(node),
          }
        : undefined,
      watcher: this.options.audit?.around(watcher, this.world) ?? watcher,
      makeCore,
      transmit: (from, fromPlace, to, message) => this.transmit(from, fromPlace, to, message),
      clock: {
        offset: random.between(0, 1_000_000_000),
        rate: 1 + (random.next() * 2 - 1) * drift,
      },
      latencyMax: this.options.latencyMax,
      knows: this.options.upgradesFrom ?? RULES.length - 1,
    })
    this.nodes.push(node)
    this.byAddress.set(nameOf(address), node)
    return node
  }

  private donorsOf(node: AnyNode): readonly AnyNode[] {
    const peers = this.nodes.filter(one => one !== node && one.address.gid === node.address.gid)
    return peers.filter(peer => this.hooks?.isConnected(node, peer) !== false)
  }

  private readonly watcher = {
    onStart: (node: AnyNode) => this.oracle.onStart(node),
    onRecovered: (node: AnyNode, records: Parameters<Oracle['onDurable']>[1]) =>
      this.oracle.onRecovered(node, records),
    onWiped: (node: AnyNode) => this.oracle.onWiped(node),
    onCrash: (node: AnyNode) => this.oracle.onCrash(node),
    onDurable: (node: AnyNode, records: Parameters<Oracle['onDurable']>[1]) => {
      this.oracle.onDurable(node, records)
      this.atlas.onDurable(node)
    },
    onSend: (node: AnyNode, message: Message) => {
      this.oracle.onSend(node, message)
      this.rare.onSend(node, message)
      this.shards.onSend(message)
    },
    onEvent: (node: AnyNode, event: Parameters<Oracle['onEvent']>[1]) => {
      const { trace, now } = this.world
      trace?.(`${now} ${node.name} ${JSON.stringify(event)}`)
      this.oracle.onEvent(node, event)
      if (event.type === 'membersChanged') this.atlas.onMembers(node, event)
      this.shards.onEvent(node, event)
      this.rare.onEvent(node, event)
    },
    onStep: (node: AnyNode) => {
      this.oracle.onStep(node)
      this.shards.onStep(node)
    },
  }

  private transmit(from: Sender, fromPlace: number, to: Address, sent: Message): void {
    const message = this.options.isEncodedMessages === true ? throughFrame(sent) : sent
    const target = this.byAddress.get(nameOf(to))
    const sender = this.byAddress.get(nameOf(from))
    if (target === undefined || sender === undefined) return
    if (this.hooks?.isConnected(sender, target) === false) return
    if (this.rollout.isApart(sender, target)) return
    if (this.options.isFrozenMessages) freeze(message)
    this.sent.set(message.type, (this.sent.get(message.type) ?? 0) + 1)
    this.onTransmit?.(from, to, message)
    const { world } = this
    if (this.deaf.has(target) && !ANSWERS.has(message.type)) {
      world.count('network: not heard')
      return
    }
    const { incarnation } = target
    const arrive = (): void => {
      // No connection outlives the replacement of a disk.
      if (this.hooks !== undefined && target.incarnation !== incarnation) return
      world.trace?.(`${world.now} ${nameOf(from)} → ${target.name} ${describe(message)}`)
      if (this.rollout.isApart(sender, target)) return
      if (target.isStranger && target.isUp) this.rare.onStrangerTold(message)
      target.deliver({ type: 'message', from, message })
    }
    // Where hooks decide who is connected, a relay would have to ask them for each hop.
    if (this.options.hasRelays && this.hooks === undefined) this.relays.send(sender, target, arrive)
    else this.network.send(fromPlace, target.place, arrive)
  }

  private makeKv(boot: Boot): Replica<ShardkvRequest, ShardkvReply> {
    const { kind, shardmasters, replicas, shardkv } = this.options
    const { gid } = boot.address
    const machine: Machine<ShardkvRequest, ShardkvReply> =
      kind === 'register'
        ? new RegisterMachine(() => this.membership.wanted(gid))
        : createShardkvMachine({
            gid,
            shardmasters,
            ...(shardkv === undefined ? {} : { settings: shardkv }),
          })
    return this.makeReplica(boot, replicas, machine)
  }

  private makeMaster(boot: Boot): Replica<ShardmasterRequest, ShardmasterReply> {
    const { shardCount, shardmasters } = this.options
    const machine = createShardmasterMachine({ shardCount, partitioner: 'first-byte' })
    return this.makeReplica(boot, shardmasters, machine)
  }

  private makeReplica<Request, Reply>(
    boot: Boot,
    size: number,
    machine: Machine<Request, Reply>,
  ): Replica<Request, Reply | GroupReply> {
    const { address, incarnation, records, store, nowMicros, random, knows } = boot
    const { rules = RULES, settings, lastSettings } = this.options
    this.machines.set(store, machine)
    return createReplica({
      ...boot.special,
      io: boot.io ?? null,
      gid: address.gid,
      self: { replica: address.replica, incarnation },
      peers: [...Array(Math.max(size, address.replica + 1)).keys()],
      settings: (address.replica === size - 1 && lastSettings) || settings,
      random,
      store,
      records,
      nowMicros,
      machine,
      rules: rules.slice(0, knows + 1),
    })
  }
}

export function newIncarnation(random: Random): string {
  return random.word().toString(16).padStart(8, '0').repeat(4)
}

export function urlOf({ gid, replica }: Address): string {
  return `http://sim-${gid}-${replica}:80`
}

function nameOf({ gid, replica }: Address): string {
  return `${gid}/${replica}`
}
