// The schema of everything that replicas send each other: the messages that each layer declares,
// and the transport's own frames.

import type { Message } from '../base/contract.ts'
import {
  type CallSchema,
  flag,
  ifKnown,
  message,
  messagesOf,
  nullable,
  optional,
  type Schema,
  text,
  uint,
} from '../base/schema.ts'
import { PAXOS_MESSAGES } from '../paxos/message.ts'
import { COMPARE_MESSAGES, DISK_MESSAGES, RULES_MESSAGES } from '../replica/message.ts'
import { ATOMIC_MESSAGES } from '../shardkv/atomic/messages.ts'
import { MISSING_DATA_MESSAGES } from '../shardkv/config/missing-data.ts'
import { RECOVERY_MESSAGES } from '../shardkv/recovery/messages.ts'
import { COPY_MESSAGES, SHARDKV_MESSAGES } from '../shardkv/wire/message.ts'
import { BALANCER_MESSAGES } from '../shardmaster/balancer/messages.ts'
import { UPGRADE_MESSAGES } from '../shardmaster/message.ts'
import { REBUILD_MESSAGES } from '../shardmaster/rebuild/messages.ts'
import { ROLLBACK_MESSAGES } from '../shardmaster/recovery/rollback.ts'
import type { CallFrame } from './call-frame.ts'
import { decodeFrameOf, encodeFrameOf } from './frame.ts'
import type { Outgoing, Pong } from './link.ts'
import { requesterSchema } from './requester.ts'
import { VOTE_MESSAGES } from './vote-history.ts'

const MESSAGES = {
  ...PAXOS_MESSAGES,
  ...SHARDKV_MESSAGES,
  ...COMPARE_MESSAGES,
  ...DISK_MESSAGES,
  ...BALANCER_MESSAGES,
  ...VOTE_MESSAGES,
  ...RULES_MESSAGES,
  ...UPGRADE_MESSAGES,
  ...REBUILD_MESSAGES,
  ...MISSING_DATA_MESSAGES,
  ...COPY_MESSAGES,
  ...ATOMIC_MESSAGES,
  ...RECOVERY_MESSAGES,
  ...ROLLBACK_MESSAGES,
}

export const messageSchema: Schema<Message> = messagesOf(MESSAGES)

/**
 * The message types that may be returned in the response to a POST of this type. Most have none.
 */
export function answersTo(type: Message['type']): readonly string[] {
  return MESSAGES[type].answers
}

export type PeerFrame<Request, Reply> = Message | CallFrame<Request, Reply> | PingFrame

/** A ping with `isExamining`, true or false, asks for the fields of `Pong`. */
export type Ping = { readonly isExamining?: boolean; readonly padding?: string }
type PingFrame = ({ readonly type: 'ping' } & Ping) | ({ readonly type: 'pong' } & Pong)

/** Fills an Ethernet packet, to expose a link that passes only small ones. */
const PADDING = ' '.repeat(1_500)

/** The messages that check whether a connection is alive, and measure it. */
const PING_MESSAGES = {
  ping: message<Ping>({ isExamining: optional(flag), padding: optional(text(PADDING.length)) }),
  pong: message<Pong>({
    wallMs: optional(uint),
    waitedMicros: optional(uint),
    stalledMicros: optional(uint),
  }),
}
const pingSchema = messagesOf(PING_MESSAGES)

export function peerFrameSchema<Request, Reply>(
  calls: CallSchema<Request, Reply>,
): Schema<PeerFrame<Request, Reply>> {
  const schema: Schema<unknown> = messagesOf({
    ...MESSAGES,
    ...PING_MESSAGES,
    call: message({
      id: uint,
      request: ifKnown(calls.request as Schema<unknown>),
      requester: optional(requesterSchema),
    }),
    callReply: message({ id: uint, reply: nullable(calls.reply as Schema<unknown>) }),
  })
  return schema as Schema<PeerFrame<Request, Reply>>
}

export const PING = pingFrame({ type: 'ping' })
export const PONG = pingFrame({ type: 'pong' })
export const CLOCK_PING = pingFrame({ type: 'ping', isExamining: false })
export const PADDED_PING = pingFrame({ type: 'ping', isExamining: false, padding: PADDING })
export const EXAMINING_PING = pingFrame({ type: 'ping', isExamining: true })

export function pingFrame(ping: PingFrame): Outgoing {
  const frame = encodeFrameOf(pingSchema, ping)
  return { frame, size: frame.length, type: ping.type, call: null }
}

/** The frames that never change, without their length prefix, and what they decode to. */
const CONSTANT_PINGS = [PING, PONG, CLOCK_PING, PADDED_PING, EXAMINING_PING].map(({ frame }) => ({
  bytes: frame.subarray(4),
  ping: decodeFrameOf(pingSchema, frame.subarray(4)),
}))

/** Decodes a ping or pong without its length prefix. Skips the fields of a later release. */
export function decodePing(frame: Buffer): PingFrame | null {
  for (const { bytes, ping } of CONSTANT_PINGS)
    if (bytes.length === frame.length && bytes.equals(frame)) return ping
  return decodeFrameOf(pingSchema, frame, () => undefined)
}
