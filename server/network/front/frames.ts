// The frames between a front and a replica: a batch of calls on a keyspace, and its response. They
// say what a request to KEYSPACE_PATH and its response say. Start here to read this folder.
//
//   u32 length of the rest | u32 0 | the fields below | the calls, or the results
//
// A front's channel to a replica is two streams, one on each of the connections that it keeps to
// the replica's process (../shared/). A frame travels by its size, so a large one delays no small one.

import { ByteReader, ByteWriter, DecodeError } from '../../base/bytes.ts'
import { KEYSPACE_ID_MAX } from '../../base/keyspace-rows.ts'
import {
  CLIENT_ID_LENGTH_MAX,
  HEADER_BYTES_MAX,
  REQUEST_TIMEOUT_MS_MAX,
} from '../../base/limits.ts'
import type { BatchHead } from '../../client/keyspaces/link.ts'
import type { RequestId } from '../../replica/session.ts'
import * as form from '../../shardkv/keyspaces/form.ts'
import type { CarrierListener } from '../carrier.ts'
import type { Outgoing } from '../link.ts'
import { PONG } from '../messages.ts'

/** `number` is unique in its channel, and the response repeats it. */
export type Frame<Head> = { readonly number: number; readonly head: Head; readonly body: Buffer }

export type ResponseHead = {
  /** As in HTTP. With any but 200, the body is a problem in JSON. */
  readonly status: number
  /** The number of the replica's configuration. */
  readonly config: number
}

/** Where a front asks for a shared connection, and for a stream on it. Release 0.6.0 refuses. */
export const FRONT_PATH = '/peer/front'
/** The header with which both streams of a channel name it. */
export const CHANNEL_HEADER = 'shardglass-channel'
export const LANES = ['main', 'bulk'] as const
export type FrontLane = (typeof LANES)[number]

/** A body of this size takes the bulk lane. */
const BULK_BYTES_MIN = 64 * 1024
const PREFIX = 4
/** More than the fields of a frame take without trace contexts. */
const HEAD_BYTES = 512
const CLIENT = /^[A-Za-z0-9._-]+$/

const text = form.byteString(HEADER_BYTES_MAX)
const sessionForm = form.checked(
  form.struct<Omit<RequestId, 'label'>>({
    client: form.byteString(CLIENT_ID_LENGTH_MAX),
    number: form.uint,
    acked: form.uint,
  }),
  ({ client, number, acked }) => CLIENT.test(client) && acked < number,
)

export const batchHeadForm = form.struct<BatchHead>({
  id: form.uintUpTo(KEYSPACE_ID_MAX),
  name: form.nullable(text),
  caller: form.nullable(text),
  session: form.nullable(sessionForm),
  isDirect: form.flag,
  deadlineMs: form.uintUpTo(REQUEST_TIMEOUT_MS_MAX),
  retryMs: form.uintUpTo(REQUEST_TIMEOUT_MS_MAX),
  tracing: form.list(form.struct({ name: text, value: text })),
})

export const responseHeadForm = form.struct<ResponseHead>({ status: form.uint, config: form.uint })

/** The defaults for the listener of a channel's stream. */
export const QUIET_LISTENER: Omit<CarrierListener, 'onFrame' | 'onClosed'> = {
  onDrain: () => undefined,
  onSharedPing: () => undefined,
  onSharedPong: () => undefined,
  pongFor: () => PONG,
}

export function laneOf(body: Uint8Array): FrontLane {
  return body.length < BULK_BYTES_MIN ? 'main' : 'bulk'
}

export function encodeFrontFrame<Head>(
  headForm: form.Form<Head>,
  number: number,
  head: Head,
  body: Uint8Array,
): Outgoing {
  const writer = new ByteWriter(HEAD_BYTES + body.length).u32(0).u32(0).uint(number)
  headForm.write(writer, head)
  const frame = writer.raw(body).done()
  frame.writeUInt32LE(frame.length - PREFIX, 0)
  return { type: 'frontBatch', frame, size: frame.length, call: null }
}

/** Takes a frame without its length prefix. The body is a view of it. Throws DecodeError. */
export function decodeFrontFrame<Head>(headForm: form.Form<Head>, frame: Buffer): Frame<Head> {
  const reader = new ByteReader(frame)
  if (reader.u32() !== 0) throw new DecodeError("not a frame of a front's channel")
  return { number: reader.uint(), head: headForm.read(reader, 0), body: reader.rest() }
}
