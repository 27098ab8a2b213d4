// A shardmaster and groups of one real replica each, in virtual time. Unlike the simulation it has no
// faults of its own: a test stops nodes, cuts links, and swaps or empties data directories.

import * as assert from 'uvu/assert'
import type { Event, Input, Message } from '../../../server/base/contract.ts'
import { RULES } from '../../../server/base/rules.ts'
import type { LogRecord } from '../../../server/paxos/record.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { createShardkvMachine } from '../../../server/shardkv/machine.ts'
import { DEFAULT_SHARDKV_SETTINGS } from '../../../server/shardkv/settings.ts'
import { createShardmasterMachine } from '../../../server/shardmaster/machine.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'
import { throughFrame } from '../../simulation/passing.ts'

/** A key of each shard. */
export const KEYS = ['f', 'g', 'h', 'i', 'j', 'k']
const TURN_MS = 20

type Directory = { incarnation: string; records: LogRecord[] }

export class VirtualCluster {
  readonly events: (Event & { gid: number })[] = []
  isCut = (_from: number, _to: number, _message: Message): boolean => false
  /** The cluster versions that nodes support when they start. */
  rules = [...RULES]
  wholeShardBytes = 0
  private readonly nodes = new Map()
  private readonly directories = new Map<number, Directory>()
  private readonly replies = new Map()
  private ms = 1_000
  private serial = 0

  /** Groups 1 and 2 have joined, in configurations 1 and 2, and each key has itself as its value. */
  static filled(options = {}): VirtualCluster {
    const cluster = Object.assign(new VirtualCluster(), options)
    for (const gid of [0, 1, 2, 3]) cluster.start(gid)
    cluster.join(1)
    cluster.join(2)
    cluster.settle()
    for (const key of KEYS) cluster.put(key, key)
    return cluster
  }

  /** Also restarts. `isForcedRecovery`: by forced recovery. Other options are the group's. */
  start(gid: number, { isForcedRecovery = false, ...options } = {}): void {
    const fresh = (++this.serial).toString(16).padStart(8, '0')
    const directory = this.directories.get(gid) ?? { incarnation: fresh, records: [] }
    if (isForcedRecovery) directory.incarnation = fresh
    this.directories.set(gid, directory)
    const settings = { ...DEFAULT_SHARDKV_SETTINGS, wholeShardBytes: this.wholeShardBytes }
    const machine =
      gid === 0
        ? createShardmasterMachine({ shardCount: KEYS.length, partitioner: 'first-byte' })
        : createShardkvMachine({ gid, shardmasters: 1, settings, ...options })
    const core = createReplica({
      ...{
        gid,
        machine,
        isForcedRecovery,
        rules: this.rules,
        peers: [0],
        settings: DEFAULT_SETTINGS,
      },
      self: { replica: 0, incarnation: directory.incarnation },
      random: () => 0.5,
      store: new MemoryStore(),
      records: [...directory.records],
      nowMicros: this.ms * 1000,
    })
    this.nodes.set(gid, { core, machine, inbox: [], written: 0 })
  }

  stop(gid: number): void {
    this.nodes.delete(gid)
  }

  copyOf(gid: number): Directory {
    const { incarnation, records } = this.directories.get(gid)!
    return { incarnation, records: [...records] }
  }

  /** Restarts on this directory; null: on an empty one. */
  startOn(gid: number, directory: Directory | null, options = {}): void {
    if (directory === null) this.directories.delete(gid)
    else this.directories.set(gid, { ...directory, records: [...directory.records] })
    this.start(gid, options)
  }

  status(gid: number) {
    return this.nodes.get(gid).machine.status()
  }

  formationOf(gid: number): string {
    return this.nodes.get(gid).core.status({ micros: this.ms * 1000, wallMs: 0 }).formation
  }

  get latest() {
    return this.nodes.get(0).machine.config()
  }

  /** The running groups that have the shard in this phase. */
  groupsWith(shard: number, phase = 'serving'): number[] {
    const has = one => one.shard === shard && one.phase === phase && !one.isSuspended
    return [...this.nodes.keys()].filter(gid => gid > 0 && this.status(gid).shards.some(has))
  }

  pass(ms: number): void {
    for (const end = this.ms + ms; this.ms < end; this.ms += TURN_MS) {
      for (const gid of this.nodes.keys()) this.step(gid)
    }
  }

  until(what: string, holds: () => boolean): void {
    for (const end = this.ms + 60_000; !holds(); this.pass(TURN_MS)) {
      if (this.ms < end) continue
      const all = [...this.nodes.keys()].map(gid => `${gid}: ${JSON.stringify(this.status(gid))}`)
      throw new Error(`never: ${what}\n${all.join('\n')}`)
    }
  }

  private step(gid: number): void {
    const node = this.nodes.get(gid)
    const { incarnation, records } = this.directories.get(gid)!
    const inputs: Input<unknown>[] = node.inbox.splice(0)
    const now = { micros: this.ms * 1000, wallMs: 1_700_000_000_000 + this.ms }
    const output = node.core.step(now, inputs)
    records.push(...output.records)
    node.written += output.records.length
    if (output.records.length > 0) node.inbox.push({ type: 'durable', upTo: node.written })
    for (const { id, reply } of output.replies) this.replies.set(id, reply)
    for (const event of output.events) this.events.push({ ...event, gid })
    const from = { gid, replica: 0, incarnation }
    for (const { to, message } of output.sends) {
      for (const target of to) {
        if (target.replica !== 0 || this.isCut(gid, target.gid, message)) continue
        const input = { type: 'message', from, message: throughFrame(message) }
        this.nodes.get(target.gid)?.inbox.push(input)
      }
    }
  }

  askOnce(gid: number, request) {
    const id = ++this.serial
    this.nodes.get(gid).inbox.push({ type: 'request', id, request })
    this.until(`a response to ${request.type}`, () => this.replies.has(id))
    return this.replies.get(id)
  }

  /** Retries as a client does. */
  ask(gid: number, request) {
    let reply = null
    this.until(`a leader for ${request.type}`, () => {
      reply = this.askOnce(gid, request)
      return reply.type !== 'notLeader' && reply.type !== 'unknown'
    })
    return reply
  }

  private session() {
    return { client: `c${++this.serial}`, number: 1, acked: 0 }
  }

  change(change: Change) {
    const terms = { actor: 'test', reason: '', ifConfig: null, session: this.session() }
    return this.ask(0, { type: 'change', change, ...terms })
  }

  join(gid: number) {
    return this.change({ op: 'join', gid, servers: [`http://group-${gid}:1`] })
  }

  move(shard: number, gid: number) {
    return this.change({ op: 'move', shard, gid })
  }

  /** At the group that serves the key. */
  put(key: string, value: string) {
    const write = { op: 'put', value: Buffer.from(value) }
    const request = { key, write, condition: { type: 'none' }, session: this.session() }
    const [gid] = this.groupsWith(KEYS.indexOf(key))
    return gid === undefined ? { type: 'noGroup' } : this.ask(gid, { type: 'write', ...request })
  }

  /** The value of each key at its owner, or the type of the response. */
  values(): string[] {
    return KEYS.map((key, shard) => {
      const request = { type: 'get', key, consistency: 'linearizable' }
      const reply = this.ask(this.latest.shards[shard], request)
      return reply.type === 'ok' ? Buffer.from(reply.value).toString() : reply.type
    })
  }

  /** Until all running groups are at the latest configuration, and only its owners have shards. */
  settle(): void {
    const isSettled = (gid: number): boolean => {
      const { config, shards } = this.status(gid)
      const isOwn = ({ shard, phase, isSuspended }) =>
        phase === 'kept' ||
        (phase === 'serving' && !isSuspended && this.latest.shards[shard] === gid)
      return config === this.latest.num && shards.every(isOwn)
    }
    this.until('all moves are done', () => [...this.nodes.keys()].filter(Boolean).every(isSettled))
  }

  /** It has these values, also after a move, a leave and a join. */
  assertHealthy(values: readonly string[] = KEYS): void {
    this.settle()
    assert.equal(this.values(), values)
    for (const gid of [1, 2, 3]) assert.is(this.join(gid).type, 'config')
    assert.is(this.move(0, 3).type, 'config')
    assert.is(this.change({ op: 'leave', gid: 2 }).type, 'config')
    this.settle()
    assert.equal(this.values(), values)
  }
}
