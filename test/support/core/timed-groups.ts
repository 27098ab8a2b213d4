// Two groups of three real replicas in virtual time, for questions of speed. Links have a delay, and
// a replica's thread is busy in proportion to the bytes that it handles. There is one shard, which
// starts in group 1. Replica 0 of each group leads.

import * as assert from 'uvu/assert'
import type { Event, Input, Message } from '../../../server/base/contract.ts'
import { Pacer } from '../../../server/base/pacer.ts'
import { RULES } from '../../../server/base/rules.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { createReplica, type GroupReplica } from '../../../server/replica/replica.ts'
import type { ShardkvRequest } from '../../../server/shardkv/kv/operation.ts'
import { ShardkvMachine } from '../../../server/shardkv/machine.ts'
import type { ShardkvReply } from '../../../server/shardkv/wire/reply.ts'
import { type Config, initialConfig } from '../../../server/shardmaster/config/config.ts'
import { EventQueue } from '../../simulation/event-queue.ts'
import { storeAt } from './directed-shards.ts'

const REPLICAS = [0, 1, 2]
const SYNC_MICROS = 500
const LIMIT_MICROS = 120e6

export type TimedNode = {
  readonly gid: number
  readonly replica: number
  readonly core: GroupReplica<ShardkvRequest, ShardkvReply>
  readonly pacer: Pacer
  /** The speed of its thread. */
  megabytesPerSecond: number
  inputs: Input<ShardkvRequest>[]
  waitingSince: number
  busyUntil: number
  stepAt: number
  records: number
  /** The `after` of its open poll for configurations. */
  polled: number | null
}

export class TimedGroups {
  micros = 1_000_000
  /** Each way. */
  delayMicros = 100
  /** What arrives of a message, each with its further delay in µs. */
  carry = (message: Message): readonly (readonly [Message, number])[] => [[message, 0]]
  readonly nodes: readonly TimedNode[]
  readonly events: (Event & { readonly micros: number })[] = []
  /** Of the puts that `client` has finished, µs. */
  readonly latencies: number[] = []
  private readonly queue = new EventQueue()
  private readonly configs: Config[] = [initialConfig(1, 'first-byte')]
  private readonly waiting = new Map<number, (reply: ShardkvReply) => void>()
  private readonly unanswered = new Set<number>()
  private owner = 1
  private serial = 0
  private writes = 0

  constructor(newStore = () => storeAt(RULES.length - 1)) {
    this.nodes = [1, 2].flatMap(gid =>
      REPLICAS.map(replica => this.start(gid, replica, newStore())),
    )
    for (const node of this.nodes) this.wake(node, this.micros)
    this.assign(1)
    this.pass(3_000)
  }

  node(gid: number, replica = 0): TimedNode {
    return this.nodes[3 * (gid - 1) + replica]
  }

  /** Writes the keys `0`, `1` …, and waits until the pacers have forgotten that load. */
  fill(keys: number, valueBytes: number): this {
    for (let key = 0; key < keys; key++) {
      this.put(String(key), valueBytes, () => undefined)
      this.until(() => this.unanswered.size < 32)
    }
    this.pass(3_000)
    return this
  }

  /** Starts puts at a steady rate, of `keys` keys in turn. */
  client(perSecond: number, { keys = 1, valueBytes = 10 } = {}): void {
    this.every(1e6 / perSecond, () => {
      const { micros } = this
      const key = String((this.writes * 7_919) % keys)
      this.put(key, valueBytes, () => this.latencies.push(this.micros - micros))
    })
  }

  every(micros: number, run: () => void): void {
    run()
    this.queue.push(this.micros + micros, () => this.every(micros, run))
  }

  /** Moves the shard to group 2, checks the copy, and returns the ms of each stage. */
  move(): { readonly copy: number; readonly sum: number; readonly sweep: number } {
    const began = this.micros
    this.events.length = 0
    this.assign(2)
    const [arrived, compared, swept] = ['handoffAcknowledged', 'shardCompared', 'shardSwept'].map(
      type => {
        this.until(() => this.events.some(event => event.type === type))
        return this.events.find(event => event.type === type)
      },
    )
    assert.ok(compared.isEqual, 'the copy equals the shard')
    assert.not(this.events.some(({ type }) => type === 'copyDiffers'))
    return {
      copy: (arrived.micros - began) / 1_000,
      sum: (compared.micros - arrived.micros) / 1_000,
      sweep: (swept.micros - compared.micros) / 1_000,
    }
  }

  pass(ms: number): void {
    const end = this.micros + 1_000 * ms
    this.until(() => this.micros >= end)
  }

  private until(isDone: () => boolean): void {
    const limit = this.micros + LIMIT_MICROS
    while (!isDone()) {
      const { at, run } = this.queue.pop()
      assert.ok(at < limit, 'it ends')
      this.micros = Math.ceil(at)
      run()
    }
  }

  private put(key: string, bytes: number, done: () => void): void {
    const number = ++this.writes
    const [oldest] = this.unanswered.add(number)
    const session = { client: 'c', number, acked: oldest - 1 }
    const write = { op: 'put', value: Buffer.alloc(bytes, number) } as const
    const request = { type: 'write', key, write, condition: { type: 'none' }, session } as const
    const send = (): void => {
      this.waiting.set(++this.serial, onReply)
      this.feed(this.node(this.owner), { type: 'request', id: this.serial, request })
    }
    const onReply = ({ type }: ShardkvReply): void => {
      if (type === 'wrongGroup' || type === 'shardMoving') {
        if (type === 'wrongGroup') this.owner = 2
        return this.queue.push(this.micros + this.delayMicros, send)
      }
      assert.is(type, 'ok', 'no put fails')
      this.unanswered.delete(number)
      done()
    }
    send()
  }

  private assign(gid: number): void {
    const urls = (of: number) => REPLICAS.map(replica => `http://g${of}:${replica + 1}`)
    const placed = { shards: [gid], holders: [gid], groups: { 1: urls(1), 2: urls(2) } }
    const cause = { op: 'move', shard: 0, gid, actor: 'test', reason: '' } as const
    this.configs.push({ ...this.configs[0], ...placed, num: this.configs.length, cause })
    for (const node of this.nodes) this.answerPoll(node)
  }

  private answerPoll(node: TimedNode): void {
    const [after, latest] = [node.polled, this.configs.length - 1]
    if (after === null || after >= latest) return
    node.polled = null
    const message = {
      type: 'configs',
      after,
      configs: this.configs.slice(after + 1),
      latest,
    } as const
    this.feed(node, { type: 'message', from: { gid: 0, replica: 0, incarnation: 'a' }, message })
  }

  private start(gid: number, replica: number, store: ReturnType<typeof storeAt>): TimedNode {
    const members = REPLICAS.map(id => ({ replica: id, incarnation: 'a' }))
    const pacer = new Pacer()
    const core = createReplica({
      ...{ gid, store, pacer, self: members[replica], peers: REPLICAS },
      settings: DEFAULT_SETTINGS,
      random: () => (replica === 0 ? 0 : 0.9),
      records: [{ type: 'formed', formation: { id: `g${gid}`, members } }],
      nowMicros: this.micros,
      machine: new ShardkvMachine({ gid, shardmasters: 1 }),
    })
    const idle = { inputs: [], waitingSince: 0, busyUntil: 0, stepAt: Infinity, records: 0 }
    return { gid, replica, core, pacer, megabytesPerSecond: 200, polled: null, ...idle }
  }

  private feed(node: TimedNode, input: Input<ShardkvRequest>): void {
    if (node.inputs.push(input) === 1) node.waitingSince = this.micros
    this.wake(node, this.micros)
  }

  private wake(node: TimedNode, wanted: number): void {
    const at = Math.max(wanted, node.busyUntil)
    if (at >= node.stepAt) return
    node.stepAt = at
    this.queue.push(at, () => node.stepAt === at && this.step(node))
  }

  private step(node: TimedNode): void {
    const { micros } = this
    const inputs = node.inputs.splice(0)
    node.stepAt = Infinity
    if (inputs.length > 0) node.pacer.threadLagMicros = micros - node.waitingSince
    const output = node.core.step({ micros, wallMs: Math.floor(micros / 1_000) }, inputs)
    const bytes = [...inputs, ...output.sends].reduce((sum, item) => sum + bytesOf(item.message), 0)
    node.busyUntil = micros + 10 + Math.ceil(bytes / node.megabytesPerSecond)
    node.records += output.records.length
    const durable = { type: 'durable', upTo: node.records } as const
    if (output.records.length > 0)
      this.queue.push(node.busyUntil + SYNC_MICROS, () => this.feed(node, durable))
    for (const { to, message } of output.sends) this.send(node, to, message)
    for (const { id, reply } of output.replies) this.waiting.get(id)(reply)
    for (const event of output.events)
      if (/^(handoff[^C]|shard|copy|election|snapshot)/.test(event.type))
        this.events.push({ ...event, micros })
    this.wake(node, output.hasMore || output.isGathering ? micros : output.wakeAt)
  }

  private send(
    node: TimedNode,
    to: readonly { gid: number; replica: number }[],
    sent: Message,
  ): void {
    if (sent.type === 'configPoll') {
      node.polled = sent.after
      return this.answerPoll(node)
    }
    const from = { gid: node.gid, replica: node.replica, incarnation: 'a' }
    for (const { gid, replica } of to.filter(one => one.gid > 0 && one.replica < REPLICAS.length))
      for (const [message, micros] of this.carry(sent))
        this.queue.push(node.busyUntil + this.delayMicros + micros, () =>
          this.feed(this.node(gid, replica), { type: 'message', from, message }),
        )
  }
}

/** The bytes of the values in an accept or a chunk. */
export function bytesOf(message: Message | undefined): number {
  if (message?.type === 'accept') return message.value.length
  if (message?.type !== 'copyPart') return 0
  return message.entries.reduce((sum, [, value]) => sum + value.length, 0)
}
