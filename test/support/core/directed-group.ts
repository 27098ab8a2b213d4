// A group of real replicas controlled by a test: no time passes, no record becomes durable and no
// message arrives unless the test says so. For scenarios that chance would rarely find.

import { type ByteReader, ByteWriter } from '../../../server/base/bytes.ts'
import type {
  CopiedFrom,
  Event,
  Input,
  Message,
  Output,
  Replica,
  Sender,
  Voucher,
} from '../../../server/base/contract.ts'
import type { Applied, Machine, MachineContext } from '../../../server/base/machine.ts'
import { entriesOf, type Part, type PartAsked, partOf } from '../../../server/base/part.ts'
import { FLOOR_VERSION, RULES } from '../../../server/base/rules.ts'
import type { ReplicaStatus } from '../../../server/base/status.ts'
import type { StoreReader, StoreTransaction } from '../../../server/base/store.ts'
import { writeVersionChange } from '../../../server/paxos/batch.ts'
import type { LogRecord } from '../../../server/paxos/record.ts'
import { DEFAULT_SETTINGS, type Settings } from '../../../server/paxos/settings.ts'
import { RULES_KEY } from '../../../server/paxos/version-marker.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { TinyStore } from '../storage/tiny-store.ts'

export type OnWire = { readonly from: Sender; readonly to: number; readonly message: Message }
export type AppendReply = { readonly type: string; readonly log?: string }

/** Where the text stands in the store. */
const TEXT = 'text'
/** Begins a forwarded read. Its voucher follows as JSON. */
export const VOUCHED = 'read with '

/** Appends each command to a text; a read answers the text, `rules A B` has new ones taken up without A and B, and `rules new` as in a new group. */
export class AppendMachine implements Machine<string, AppendReply> {
  log = ''
  /** See Part. */
  turns = 1
  /** Numbers of the rules by which this life has run its commands. */
  readonly ranBy: number[] = []
  private readonly wanted: () => readonly number[] | null

  readonly seats: () => readonly string[] | null

  constructor(
    wanted: () => readonly number[] | null = () => null,
    seats: () => readonly string[] | null = () => null,
  ) {
    this.wanted = wanted
    this.seats = seats
  }

  replicas(): readonly number[] | null {
    return this.wanted()
  }

  load(store: StoreReader): void {
    this.log = Buffer.from(store.get(TEXT) ?? []).toString()
  }

  onRequest(id: number, request: string, context: MachineContext<AppendReply>): void {
    if (request.startsWith('rules')) return this.change(id, request.split(' ').slice(1), context)
    const voucher = request.startsWith(VOUCHED)
      ? JSON.parse(request.slice(VOUCHED.length))
      : undefined
    const taken =
      request === 'read' || voucher
        ? context.read(id, request, 1, voucher)
        : context.propose(Buffer.from(request), id)
    if (taken !== 'taken') context.reply(id, { type: taken })
  }

  private change(
    id: number,
    lost: readonly string[],
    { rules, self: { gid }, reply }: MachineContext<AppendReply>,
  ): void {
    rules.change({
      rules: rules.newest,
      without: lost.filter(word => word !== 'new').map(id => ({ gid, replica: Number(id) })),
      isNewGroup: lost.includes('new'),
    })
    reply(id, { type: 'ok' })
  }

  withVoucher(request: string, issue: () => Voucher | null): string {
    const voucher = issue()
    return request === 'read' && voucher !== null ? VOUCHED + JSON.stringify(voucher) : request
  }

  read(): AppendReply {
    return { type: 'ok', log: this.log }
  }

  apply(command: ByteReader, { rules }: Applied, transaction: StoreTransaction): AppendReply {
    this.ranBy.push(rules.number)
    this.log += command.rest().toString()
    transaction.put(TEXT, Buffer.from(this.log))
    return { type: 'ok', log: this.log }
  }

  partOf(transaction: StoreTransaction, { turn }: PartAsked): Part {
    const { turns } = this
    return {
      ...partOf(entriesOf(transaction.cursor({ from: TEXT, to: `${TEXT}\0` })), turn),
      turns,
    }
  }

  onApplied(): void {}
  onMessage(): void {}
  onLeadership(_: MachineContext<AppendReply>): void {}
  onTick(): void {}
  wakeAt(): number {
    return Number.POSITIVE_INFINITY
  }
  urlOf(): null {
    return null
  }
  status(): Readonly<Record<string, unknown>> {
    return {}
  }
}

type Life = {
  /** Its own clock. */
  micros: number
  core: Replica<string, unknown>
  machine: AppendMachine
  store: TinyStore
  incarnation: string
  /** All records, and how many of them are durable. */
  records: LogRecord[]
  durable: number
  /** Records of earlier lives: the core numbers from its own start. */
  base: number
  /** It was given a snapshot, which is not durable yet. */
  hasNewStore: boolean
}

const { electionMin, electionLongest, electionSpread, electionMax } = DEFAULT_SETTINGS
/** The settings for a group whose replicas learn their timeouts, as in production. */
export const LEARNED_TIMEOUTS = { electionMin, electionLongest, electionSpread, electionMax }

export class DirectedGroup {
  readonly wire: OnWire[] = []
  /** Replicas of a release that supports only the floor, from their next start on. */
  readonly older = new Set<number>()
  readonly replies = new Map<number, { type: string; log?: string }>()
  readonly lives: Life[] = []
  /** What each step told, in order. */
  readonly told: { readonly replica: number; readonly events: readonly Event[] }[] = []
  onTold: (replica: number, events: readonly Event[], micros: number) => void = () => undefined
  /** Each step brings news: what a replica has put off waits. */
  isHurried = false
  private readonly settings: Settings
  private readonly count: number
  /** The cluster version of an empty directory, as if the log had begun with it. */
  private readonly version: number
  private nextId = 1
  /** Who is to vote: noticed with the next command. */
  wanted: readonly number[] | null = null
  /** The machine of each seat, noticed likewise. */
  seats: readonly string[] | null = null
  /** Options of replicas under an agent, from their next start on. */
  readonly managed = new Map<number, { machineId?: string; isLearner?: boolean }>()

  constructor(count: number, settings: Partial<Settings> = {}, version = FLOOR_VERSION) {
    this.count = count
    this.version = version
    // Nobody campaigns unless told to: elections time out after 10 s of 20.
    const never = Number.POSITIVE_INFINITY
    // And every follower is told of a slot at once, whether its vote is needed or not, and each command
    // has its own.
    const directed = {
      electionMin: 450_000,
      electionLongest: 450_000,
      electionSpread: (settings.electionMax ?? 20_000_000) - 450_000,
      electionMax: 20_000_000,
      isThrifty: false,
      batchWaitRoundTrip: 0,
      batchIntervalMax: 0,
      batchWaitReads: 0,
      compare: never,
      compareQuiet: 50_000,
      comparePause: 0,
      compareIdle: never,
    }
    this.settings = { ...DEFAULT_SETTINGS, ...directed, ...settings }
    const members = Array.from({ length: count }, (_, replica) => ({
      replica,
      incarnation: `a${replica}`,
    }))
    for (const { replica } of members) {
      const formed: LogRecord = { type: 'formed', formation: { id: 'test', members } }
      this.lives.push(this.start(replica, `a${replica}`, [formed], this.newStore()))
    }
  }

  private newStore(): TinyStore {
    const store = new TinyStore()
    const value = writeVersionChange(new ByteWriter(), { rules: this.version, without: [] }).done()
    store.transact(transaction => transaction.put(RULES_KEY, value))
    return store
  }

  private start(
    replica: number,
    incarnation: string,
    records: LogRecord[],
    store: TinyStore,
    how: { readonly isForcedRecovery?: boolean; readonly copied?: CopiedFrom } = {},
  ): Life {
    const machine = new AppendMachine(
      () => this.wanted,
      () => this.seats,
    )
    const micros = (this.lives[replica]?.micros ?? 0) + 1_000_000
    const core = createReplica({
      gid: 1,
      self: { replica, incarnation },
      peers: Array.from({ length: Math.max(this.count, replica + 1) }, (_, id) => id),
      settings: this.settings,
      random: () => 0.5,
      store,
      records: [{ type: 'marked', rules: this.version }, ...records],
      nowMicros: micros,
      machine,
      rules: this.older.has(replica) ? RULES.slice(0, FLOOR_VERSION + 1) : RULES,
      ...this.managed.get(replica),
      ...how,
    })
    const { length } = records
    const log = { records, durable: length, base: length }
    return { micros, core, machine, store, incarnation, ...log, hasNewStore: false }
  }

  /** Loses what was not durable; with an emptied disk, everything, and begins another life. */
  restart(replica: number, isEmptied = false): void {
    const life = this.life(replica)
    const kept = isEmptied ? [] : life.records.slice(0, life.durable)
    const incarnation = isEmptied ? `${life.incarnation}x` : life.incarnation
    this.lives[replica] = this.start(replica, incarnation, kept, this.newStore())
  }

  /** It starts again as another life, which is to go on without the others. */
  leaveAlone(replica: number): void {
    const { incarnation, records, durable } = this.life(replica)
    const kept = records.slice(0, durable)
    this.lives[replica] = this.start(replica, `${incarnation}b`, kept, this.newStore(), {
      isForcedRecovery: true,
    })
  }

  /** It begins another life, on a copy of the store of `copied.from`. */
  startOnCopy(replica: number, store: TinyStore, copied: CopiedFrom): void {
    const records = this.life(copied.from).records.filter(({ type }) => type === 'formed')
    this.lives[replica] = this.start(replica, `c${replica}`, records, store, { copied })
  }

  /** A new one with the next id; it votes once the group wants it. */
  add(): number {
    const replica = this.lives.length
    this.lives.push(this.start(replica, `a${replica}`, [], this.newStore()))
    return replica
  }

  /** Who votes, as far as the replica knows it for good: a power cut now would leave that. */
  membersAfterCrash(replica: number): ReplicaStatus['members'] {
    const { incarnation, records, durable, micros } = this.life(replica)
    const { core } = this.start(replica, incarnation, records.slice(0, durable), this.newStore())
    return core.status({ micros, wallMs: 0 }).members
  }

  life(replica: number): Life {
    const life = this.lives[replica]
    if (life === undefined) throw new Error(`no replica ${replica}`)
    return life
  }

  status(replica: number) {
    const { core, micros } = this.life(replica)
    return core.status({ micros, wallMs: 0 })
  }

  step(replica: number, ...inputs: Input<string>[]): Output<unknown> {
    const life = this.life(replica)
    const output = life.core.step({ micros: life.micros, wallMs: 1 }, inputs)
    life.records.push(...output.records)
    life.hasNewStore ||= output.records.some(({ type }) => type === 'installed')
    if (output.events.length > 0) {
      this.told.push({ replica, events: output.events })
      this.onTold(replica, output.events, life.micros)
    }
    const from = { gid: 1, replica, incarnation: life.incarnation }
    for (const { to, message } of output.sends) {
      for (const address of to) this.wire.push({ from, to: address.replica, message })
    }
    for (const { id, reply } of output.replies) {
      this.replies.set(id, reply as { type: string; log?: string })
    }
    if (output.hasMore && !this.isHurried) this.step(replica)
    return output
  }

  request(replica: number, request: string): number {
    const id = this.nextId++
    this.step(replica, { type: 'request', id, request })
    return id
  }

  /** The disk of the replica finishes what it was given. */
  sync(replica: number): void {
    const life = this.life(replica)
    life.durable = life.records.length
    this.step(replica, { type: 'durable', upTo: life.durable - life.base })
  }

  /** Delivers, and takes off the wire, what matches; what that causes stays on the wire. */
  deliver(matches: (item: OnWire) => boolean): OnWire[] {
    const chosen = this.wire.filter(matches)
    for (const item of chosen) {
      this.wire.splice(this.wire.indexOf(item), 1)
      this.inject(item)
    }
    return chosen
  }

  inject({ from, to, message }: OnWire): void {
    this.step(to, { type: 'message', from, message })
  }

  drop(matches: (item: OnWire) => boolean): OnWire[] {
    const dropped = this.wire.filter(matches)
    for (const item of dropped) this.wire.splice(this.wire.indexOf(item), 1)
    return dropped
  }

  /** Everything between these replicas arrives and every disk works, until nothing is left. */
  settle(
    among: readonly number[] = this.lives.map((_, replica) => replica),
    isLost: (item: OnWire) => boolean = () => false,
  ): void {
    for (let round = 0; round < 1000; round++) {
      for (const replica of among) this.sync(replica)
      this.drop(isLost)
      const moved = this.deliver(
        ({ from, to }) => among.includes(from.replica) && among.includes(to),
      )
      this.drop(({ from, to }) => !among.includes(from.replica) || !among.includes(to))
      if (moved.length === 0) return
    }
    throw new Error('does not settle')
  }

  /** All that the replica has applied is durable in its store. */
  flush(replica: number): void {
    this.life(replica).hasNewStore = false
    this.step(replica, { type: 'flushed', slot: this.status(replica).slots.applied })
  }

  /** Time passes for these replicas only, in small steps, everything between them working. */
  pass(ms: number, among: readonly number[] = this.lives.map((_, replica) => replica)): void {
    for (let passed = 0; passed < ms; passed += 10) {
      for (const life of this.lives) life.micros += 10_000
      for (const replica of among) if (this.life(replica).hasNewStore) this.flush(replica)
      for (const replica of among) this.step(replica, { type: 'tick' })
      this.settle(among)
    }
  }

  /** Others reach the replica: each says something that changes nothing. */
  call(replica: number): void {
    for (const [other, { incarnation }] of this.lives.entries()) {
      if (other === replica) continue
      const ballot = { round: 0, replica: other, incarnation }
      const message = { type: 'handOver', ballot } as const
      const from = { gid: 1, replica: other, incarnation }
      this.step(replica, { type: 'message', from, message })
    }
  }

  /** The replica misses its leader and asks for the leadership, by itself. */
  campaign(replica: number): void {
    for (const life of this.lives) life.micros += 500_000
    this.life(replica).micros += 30_000_000
    this.call(replica)
    this.step(replica, { type: 'tick' })
  }
}

export function ofType(...types: Message['type'][]): (item: OnWire) => boolean {
  return ({ message }) => types.includes(message.type)
}

/**
 * Makes it leader by the promises of `voters`; nothing that it proposes then has arrived anywhere.
 * Others neither act nor hear of it. A second try is for one that did not know the highest ballot.
 */
export function elect(group: DirectedGroup, replica: number, voters: readonly number[]): void {
  const isAmong = ({ from, to }: OnWire) =>
    [from.replica, to].every(one => one === replica || voters.includes(one))
  const pass = (type: 'preVote' | 'preVoteReply' | 'prepare' | 'promise') =>
    group.deliver(item => isAmong(item) && ofType(type)(item))
  for (let tries = 0; tries < 2 && group.status(replica).role !== 'leader'; tries++) {
    group.campaign(replica)
    pass('preVote')
    pass('preVoteReply')
    group.sync(replica)
    pass('prepare')
    for (const voter of voters) group.sync(voter)
    pass('promise')
  }
  if (group.status(replica).role !== 'leader') throw new Error(`${replica} does not lead`)
}

/** Time passes for all; messages that `isLost` says never arrive. */
export function passLosing(
  group: DirectedGroup,
  ms: number,
  isLost: (item: OnWire) => boolean,
): void {
  const all = [...group.lives.keys()]
  for (let passed = 0; passed < ms; passed += 10) {
    for (const life of group.lives) life.micros += 10_000
    for (const replica of all) group.step(replica, { type: 'tick' })
    for (let moved = 1; moved > 0;) {
      for (const replica of all) group.sync(replica)
      group.drop(isLost)
      moved = group.deliver(() => true).length
    }
  }
}

/** Replica 0 leads, and nothing is under way. */
export function ledGroup(count = 3): DirectedGroup {
  const group = new DirectedGroup(count)
  group.campaign(0)
  group.settle()
  if (group.status(0).role !== 'leader') throw new Error('replica 0 was not elected')
  return group
}
