// A simulated group whose leader has a slow CPU and runs the production admission, with clients
// that send at a fixed rate and never retry.

import { SHARDKV_ADMISSION } from '../../../server/node/admission/shardkv-policy.ts'
import type { ShardkvRequest } from '../../../server/shardkv/kv/operation.ts'
import type { ShardkvReply } from '../../../server/shardkv/wire/reply.ts'
import { Scenario } from '../backup/scenario.ts'
import type { SimulatedNode } from '../node.ts'
import { BusyProcess } from './process.ts'

/** The leader's CPU time per key. A slow leader keeps the number of requests in a test small. */
const KEY_MICROS = 500
/** Its CPU time for a refusal. Socket and HTTP work is not simulated. */
const REFUSAL_MICROS = 15

type Client = {
  readonly request?: (serial: number) => ShardkvRequest
  readonly tokenName?: string
  readonly timeoutMs?: number
}

export class Tally {
  sent = 0
  good = 0
  /** Replies after the deadline, and failures other than `overloaded`. */
  bad = 0
  /** The serial numbers of the refused requests. */
  readonly refused: number[] = []
  /** The refusals that came within a fifth of the timeout. */
  refusedAtOnce = 0
  /** The good responses that came while the client was still sending. */
  goodWhileSending = 0
}

const write = { op: 'put', value: Buffer.from('v') } as const
const condition = { type: 'none' } as const
const sessionOf = (serial: number) => ({ client: `c${serial}`, number: 1, acked: 0 })

export function put(serial: number, key = `k${serial}`): ShardkvRequest {
  return { type: 'write', key, write, condition, session: sessionOf(serial) }
}

export function get(serial: number, key = `k${serial}`): ShardkvRequest {
  return { type: 'get', key, consistency: 'linearizable' }
}

export function batch(serial: number, key = `k${serial}`): ShardkvRequest {
  const keys = [key, ...Array.from({ length: 9 }, (_, index) => `k${serial}-${index}`)]
  const writes = keys.map((key, index) => ({ number: index + 1, key, write, condition }))
  return { type: 'writes', client: `c${serial}`, acked: 0, writes }
}

export function atomic(serial: number, key = `k${serial}`): ShardkvRequest {
  const items = [key, `l${serial}`].map(key => ({ key, write, condition }))
  return { type: 'atomic', session: sessionOf(serial), items }
}

export class OverloadRig {
  readonly scenario: Scenario
  readonly leader: SimulatedNode<ShardkvRequest, ShardkvReply>
  hasAdmission = true
  private readonly process: BusyProcess<ShardkvRequest, ShardkvReply>
  private readonly ballot: string
  private serial = 0

  static play<T>(script: (rig: OverloadRig) => Promise<T>): Promise<T> {
    return Scenario.play({ groups: 1 }, scenario => script(new OverloadRig(scenario)))
  }

  private constructor(scenario: Scenario) {
    const { cluster } = scenario
    const leader = cluster.kv.get(cluster.leader(1)!.name)!
    this.scenario = scenario
    this.leader = leader
    this.ballot = leader.status()!.ballot
    const request = (one: ShardkvRequest) => KEY_MICROS * keysOf(one)
    const costs = { step: 0, message: 0, slot: 0, byte: 0, request, refusal: REFUSAL_MICROS }
    this.process = new BusyProcess(cluster.world, leader, costs, SHARDKV_ADMISSION)
  }

  get hasSameLeader(): boolean {
    const isLeading = this.leader.status()!.role === 'leader'
    return (
      isLeading &&
      this.scenario.cluster.group(1).every(node => node.status()!.ballot === this.ballot)
    )
  }

  setSyncMs(ms: number): void {
    for (const { disk } of this.scenario.cluster.group(1))
      disk.speed = { syncMin: ms * 1000, syncMax: ms * 1000 }
  }

  /** Puts a second of clients that each wait for their response, without admission. */
  async capacity(clients: number): Promise<number> {
    let [good, isOver] = [0, false]
    const next = (): void =>
      this.leader.submit(put(++this.serial), ({ type }) => {
        if (type === 'ok') good += 1
        if (!isOver) next()
      })
    for (let count = 0; count < clients; count++) next()
    await this.scenario.tasks.sleep(1_000)
    isOver = true
    const rate = good
    await this.scenario.tasks.sleep(500)
    return rate
  }

  /** Sends `count` requests evenly over `ms`, and resolves when all have their reply. */
  send(count: number, ms: number, client: Client = {}): Promise<Tally> {
    const { request = put, tokenName = 'app', timeoutMs = 1_000 } = client
    const { world } = this.scenario.cluster
    const endAt = world.now + ms * 1000
    const tally = new Tally()
    return this.scenario.tasks.promise(resolve => {
      const sendOne = (): void => {
        const [serial, sentAt] = [++this.serial, world.now]
        const done = (reply: ShardkvReply): void => {
          const tookMs = (world.now - sentAt) / 1000
          if (tookMs <= timeoutMs && reply.type === 'overloaded') {
            tally.refused.push(serial)
            if (tookMs <= timeoutMs / 5) tally.refusedAtOnce += 1
          } else if (tookMs <= timeoutMs && isGood(reply)) {
            tally.good += 1
            if (world.now <= endAt) tally.goodWhileSending += 1
          } else tally.bad += 1
          if (tally.good + tally.bad + tally.refused.length === count) resolve(tally)
        }
        tally.sent += 1
        if (!this.hasAdmission) return this.leader.submit(request(serial), done)
        this.process.submit(request(serial), done, { tokenName, timeoutMs })
      }
      for (let index = 0; index < count; index++) world.after((index * ms * 1000) / count, sendOne)
    })
  }
}

function keysOf(request: ShardkvRequest): number {
  if (request.type === 'writes') return request.writes.length
  return request.type === 'atomic' ? 2 * request.items.length : 1
}

function isGood(reply: ShardkvReply): boolean {
  return reply.type === 'each'
    ? reply.replies.every(isGood)
    : ['ok', 'noSuchKey'].includes(reply.type)
}
