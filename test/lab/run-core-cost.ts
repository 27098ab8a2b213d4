// What a put costs the three cores of a group: proposals, frames, log records and applying, without
// HTTP, network and disk. On a busy machine compare runs of two versions in turns.
// Run: npm run lab -- core-cost [puts in a batch] [batches]

import type { Message, Replica, Sender } from '../../server/base/contract.ts'
import type { GroupReply } from '../../server/base/machine.ts'
import type { StoreTransaction, StoreValue } from '../../server/base/store.ts'
import { Numbering } from '../../server/client/numbering.ts'
import { encodeHead, slotOf, tailOf } from '../../server/paxos/record.ts'
import { DEFAULT_SETTINGS } from '../../server/paxos/settings.ts'
import { createReplica } from '../../server/replica/replica.ts'
import type { ShardkvRequest } from '../../server/shardkv/kv/operation.ts'
import { createShardkvMachine } from '../../server/shardkv/machine.ts'
import type { ShardkvReply } from '../../server/shardkv/wire/reply.ts'
import { type Config, initialConfig } from '../../server/shardmaster/config.ts'
import { DeferredWrites } from '../../server/storage/deferred-writes.ts'
import { Layers } from '../../server/storage/lmdb/layers.ts'
import { encodeRecords, type Link } from '../../server/storage/log/segment.ts'
import { decodeFrame, encodeFrame } from '../support/network/message-frames.ts'
import { TinyStore } from '../support/storage/tiny-store.ts'

const [, , batchText = '20', how = 'alone'] = process.argv
const BATCH = Number(batchText)
const PUTS = 1_000
const RUNS = 400
const SHARDS = 64
const KEYS = 1_000
const CLIENTS = 16
const VALUE = Buffer.alloc(256, 'v')
const INCARNATION = 'a'.repeat(16)
const PREFIX_BYTES = 4
/** The layers are let go at this size, as a round of the disk would. */
const LAYER_BYTES = 4 * 1024 * 1024

/** The layers of the store on disk, without the disk. */
class LayeredStore extends TinyStore {
  private readonly layers = new Layers(0, null)
  private readonly owner = new DeferredWrites()

  override get(key: string): Uint8Array | undefined {
    return this.layers.get(key)
  }

  override find(key: string): StoreValue | undefined {
    return this.layers.find(key)
  }

  override transact(work: (transaction: StoreTransaction) => void): void {
    this.change(work)
    this.owner.onTransaction()
    if (this.layers.active.bytes < LAYER_BYTES) return
    this.owner.collect(complete => this.change(complete))
    this.layers.freeze()
    this.layers.thaw()
  }

  override completeBy(complete: (transaction: StoreTransaction) => void): void {
    this.owner.register(complete)
  }

  private change(work: (transaction: StoreTransaction) => void): void {
    const { layers } = this
    work({
      get: key => layers.get(key),
      find: key => layers.find(key),
      range: range => layers.range(range),
      put: (key, value) => void layers.active.set(key, value),
      delete: key => void layers.active.set(key, null),
    })
  }
}

type CoreInput = Parameters<Replica<ShardkvRequest, ShardkvReply | GroupReply>['step']>[1][number]
type Arrived = CoreInput | { readonly type: 'frame'; readonly from: Sender; readonly frame: Buffer }

class Node {
  inputs: Arrived[] = []
  readonly replica: number
  readonly core: Replica<ShardkvRequest, ShardkvReply | GroupReply>
  readonly waiting = new Map<number, () => void>()
  private link: Link = { sequence: 1, previous: 0 }
  private records = 0
  private readonly log = Buffer.alloc(LAYER_BYTES)

  constructor(replica: number) {
    this.replica = replica
    this.core = createReplica<ShardkvRequest, ShardkvReply>({
      gid: 1,
      self: { replica, incarnation: INCARNATION },
      peers: [0, 1, 2],
      settings: DEFAULT_SETTINGS,
      random: () => replica / 4,
      store: new LayeredStore(),
      records: [],
      nowMicros: 1,
      machine: createShardkvMachine({ gid: 1, shardmasters: 3 }),
    })
  }

  step(nodes: readonly Node[], micros: number): void {
    const inputs = this.inputs.map((input): CoreInput => {
      if (input.type !== 'frame') return input
      const message = decodeFrame(input.frame.subarray(PREFIX_BYTES))
      return { type: 'message', from: input.from, message }
    })
    this.inputs = []
    const now = { micros, wallMs: Math.floor(micros / 1000) }
    for (let next: readonly CoreInput[] = inputs; ; next = []) {
      const output = this.core.step(now, next)
      this.write(output.records)
      for (const { to, message } of output.sends) this.send(nodes, to, message)
      for (const { id, reply } of output.replies) {
        const replies = reply.type === 'each' ? reply.replies : [reply]
        const failed = replies.find(({ type }) => type !== 'ok')
        if (failed !== undefined) throw new Error(`a put was answered ${failed.type}`)
        this.waiting.get(id)?.()
      }
      if (!output.hasMore && !output.isGathering) return
    }
  }

  private write(records: ReturnType<typeof this.core.step>['records']): void {
    if (records.length === 0) return
    const payloads = records.map(record => ({
      payload: encodeHead(record),
      tail: tailOf(record),
      slot: slotOf(record),
    }))
    this.link = encodeRecords(this.log, payloads, { seed: 7, link: this.link })
    this.records += records.length
    this.inputs.push({ type: 'durable', upTo: this.records })
  }

  private send(
    nodes: readonly Node[],
    to: readonly { readonly gid: number; readonly replica: number }[],
    message: Message,
  ): void {
    const own = to.filter(({ gid }) => gid === 1)
    if (own.length === 0) return
    const frame = encodeFrame(message)
    const from = { gid: 1, replica: this.replica, incarnation: INCARNATION }
    for (const { replica } of own) nodes[replica]?.inputs.push({ type: 'frame', from, frame })
  }
}

const nodes = [0, 1, 2].map(replica => new Node(replica))
const numbering = new Numbering()
let micros = 1
let nextId = 0
let done = 0

function settle(): void {
  while (nodes.some(({ inputs }) => inputs.length > 0)) {
    micros += 30
    for (const node of nodes) if (node.inputs.length > 0) node.step(nodes, micros)
  }
}

function elected(): Node {
  for (;;) {
    micros += 1000
    for (const node of nodes) node.inputs.push({ type: 'tick' })
    settle()
    const leader = nodes.find(({ core }) => core.status({ micros, wallMs: 0 }).role === 'leader')
    if (leader !== undefined) return leader
  }
}

function join(leader: Node): void {
  const start = initialConfig(SHARDS, 'hash')
  const shards = start.shards.map(() => 1)
  const first: Config = { ...start, num: 1, shards, holders: shards, groups: { 1: ['http://a:1'] } }
  for (const config of [start, first]) {
    const from = { gid: 0, replica: 0, incarnation: 'x' }
    const after = config.num - 1
    const message: Message = { type: 'configs', after, configs: [config], latest: 1 }
    leader.inputs.push({ type: 'message', from, message })
    settle()
  }
}

function keyAtRandom(): string {
  return `load-${String(Math.floor(Math.random() * KEYS)).padStart(8, '0')}`
}

const CONTENT = {
  write: { op: 'put', value: VALUE },
  condition: { type: 'none' },
} as const

function putAlone(leader: Node): void {
  for (let index = 0; index < BATCH; index++) {
    const numbers = numbering.take(1)
    const { client, first: number } = numbers
    const session = { client, number, acked: numbering.acked(numbers) }
    const request = { type: 'write', key: keyAtRandom(), ...CONTENT, session } as const
    ask(leader, request, () => {
      numbering.release(numbers)
      done += 1
    })
  }
}

let number = 0

/** Each of a few clients has one request under way, as far as sessions are concerned. */
function putTogether(leader: Node): void {
  const acked = number
  const writes = Array.from({ length: BATCH }, () => {
    number += 1
    return { key: keyAtRandom(), ...CONTENT, number }
  })
  const client = `client-${(number / BATCH) % CLIENTS}`
  ask(leader, { type: 'writes', client, acked, writes }, () => {
    done += BATCH
  })
}

function ask(leader: Node, request: ShardkvRequest, onDone: () => void): void {
  nextId += 1
  const id = nextId
  leader.waiting.set(id, () => {
    leader.waiting.delete(id)
    onDone()
  })
  leader.inputs.push({ type: 'request', id, request })
}

function run(leader: Node): number {
  done = 0
  const before = process.cpuUsage()
  while (done < PUTS) {
    if (how === 'together') putTogether(leader)
    else putAlone(leader)
    settle()
    micros += 500
  }
  const { user, system } = process.cpuUsage(before)
  return (user + system) / done
}

const leader = elected()
join(leader)
const costs = Array.from({ length: RUNS }, () => run(leader)).sort((a, b) => a - b)
const [least = 0] = costs
const median = costs[RUNS / 2] ?? 0
console.log(
  `${BATCH} puts ${how}: ${least.toFixed(2)} µs of CPU for each (median ${median.toFixed(2)})`,
)
