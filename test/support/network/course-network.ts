// The course's unreliable network, as rules of the faulty proxy. An HTTP request is lost as in the
// course: its connection ends without a response, before the request has arrived or after it was
// carried out. A peer channel loses single frames.

import { CHANNEL_PATH } from '../../../server/network/dial.ts'
import { FrameReader } from '../../../server/network/frame.ts'
import { CONTROL_MARK } from '../../../server/network/shared/control.ts'
import { PAXOS_MESSAGES } from '../../../server/paxos/message.ts'
import { SHARDKV_MESSAGES } from '../../../server/shardkv/wire/message.ts'
import { Random } from '../random.ts'
import { CLIENT, type Connection, FaultyProxy, type Filter, originOf } from './faulty-proxy.ts'

/** Probabilities; `reply` is of those requests that arrive. */
export type Loss = { readonly request: number; readonly reply: number }

/** The course's unreliable server: 10 % of requests are lost, and 18 % of all replies. */
export const COURSE_LOSS: Loss = { request: 0.1, reply: 0.2 }
const NO_LOSS: Loss = { request: 0, reply: 0 }

/** The frame kinds of accepted, heartbeatReply and callReply. */
const BINARY_REPLIES = [2, 4, 6]
const REPLIES = [
  'callReply',
  ...Object.values({ ...PAXOS_MESSAGES, ...SHARDKV_MESSAGES }).flatMap(({ answers }) => answers),
]

export class FaultyNetwork extends FaultyProxy {
  /** For tests that must have had faults. */
  readonly counts = { lostRequests: 0, lostReplies: 0 }
  private readonly random: Random
  private loss = NO_LOSS

  constructor(seed: number) {
    super()
    this.random = new Random(seed, 'network')
  }

  /** All traffic, that of clients too. */
  lose(loss: Loss): void {
    this.loss = loss
  }

  /** Nobody's requests arrive, `clients` included or not; its own do, and their replies. */
  deafen(names: readonly string[], options: { clients: boolean; how?: 'refused' | 'hung' }): void {
    const isBlocked = (from, to) => names.includes(to) && (options.clients || from !== CLIENT)
    this.block(isBlocked, options.how)
  }

  /** Nothing gets to these nodes, and nothing from them anywhere. */
  isolate(names: readonly string[]): void {
    this.block((from, to) => names.includes(to) || names.includes(from))
  }

  override heal(): void {
    this.loss = NO_LOSS
    super.heal()
  }

  protected override filters(connection: Connection): readonly [Filter, Filter] {
    let frames: readonly Filter[] | null = null
    const requests: Filter = chunk => {
      if (frames !== null) return frames[0](chunk)
      const head = chunk.toString('latin1')
      const path = /^[A-Z]+ (\S+) HTTP\/1\.1\r\n/.exec(head)?.[1]
      if (path === undefined) return chunk
      // A node sends named and anonymous requests over one connection.
      connection.origin = originOf(head)
      if (this.isBlocked(connection.origin, connection.to)) return null
      // Any other upgrade asks for a relay, which would lead around a partition.
      if (/^upgrade:/im.test(head)) return path === CHANNEL_PATH ? chunk : null
      return this.loses(false) ? null : chunk
    }
    const replies: Filter = chunk => {
      if (frames !== null) return frames[1](chunk)
      const status = /^HTTP\/1\.1 (\d+)/.exec(chunk.toString('latin1', 0, 12))?.[1]
      if (status !== '101') return status !== undefined && this.loses(true) ? null : chunk
      frames = [this.frameFilter(), this.frameFilter()]
      const headBytes = chunk.indexOf('\r\n\r\n') + 4
      return Buffer.concat([chunk.subarray(0, headBytes), frames[1](chunk.subarray(headBytes))])
    }
    return [requests, replies]
  }

  private frameFilter(): Filter {
    const reader = new FrameReader()
    return chunk => {
      const kept: Buffer[] = []
      reader.push(chunk, frame => {
        if (this.losesFrame(frame)) return
        const length = Buffer.alloc(4)
        length.writeUInt32LE(frame.length)
        kept.push(Buffer.concat([length, frame]))
      })
      return Buffer.concat(kept)
    }
  }

  /** Pings and control frames belong to the connection, and arrive as long as it stands. */
  private losesFrame(frame: Buffer): boolean {
    if (frame[3] === CONTROL_MARK) return false
    const headerBytes = frame.readUInt32LE(0)
    const { type } = headerBytes > 0 ? JSON.parse(frame.toString('utf8', 4, 4 + headerBytes)) : {}
    if (type === 'ping' || type === 'pong') return false
    return this.loses(
      type === undefined ? BINARY_REPLIES.includes(frame[4]) : REPLIES.includes(type),
    )
  }

  private loses(isReply: boolean): boolean {
    const isLost = this.random.chance(isReply ? this.loss.reply : this.loss.request)
    if (isLost) this.counts[isReply ? 'lostReplies' : 'lostRequests'] += 1
    return isLost
  }
}
