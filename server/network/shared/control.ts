// The frames by which a shared connection manages its streams:
//
//   u32 length of the rest | u8 kind | ff ff ff | u32 stream | JSON, a nested frame or nothing
//
// No message has such a header length (frame.ts). Every other frame belongs to the stream that the
// last SWITCH in its direction has named, so a message is encoded once for all its receivers.
//
// Numbers are little-endian. Unknown kinds are skipped. An invalid message closes its stream, and
// an invalid control frame the connection. A request for `/peer/channel` has the headers of a
// single channel's handshake, including the token. Other paths carry probes and calls to the
// shardmasters.
//
// To offer such a connection, the dialler adds `Shardglass-Lane: main` or `bulk` to its upgrade of
// `/peer/channel`. The peer responds with two random ids: `Shardglass-Process`, and
// `Shardglass-Endpoint` for the run of the replica behind that port. `/peer/connection` does the same.

import { DecodeError } from '../../base/bytes.ts'
import { isRecord } from '../../base/json.ts'
import { parseJson } from '../frame.ts'

export const SWITCH = 1
/** Opens a stream with a `StreamRequest`. Only the side that has dialled sends it. */
export const REQUEST = 2
/** A `StreamResponse`. Any status but 101 also closes the stream. */
export const RESPONSE = 3
export const CLOSE = 4
/** These two have stream 0. Each ping gets one pong, in order. */
export const SHARED_PING = 5
export const SHARED_PONG = 6

/** The last byte of a control frame's first word. */
export const CONTROL_MARK = 0xff
export const CONTROL_BYTES = 12
const PREFIX = 4

export const OPENED_STATUS = 101
/** The run that a request names has ended, so its URL may lead elsewhere now. */
export const NO_ENDPOINT_STATUS = 0

type Content = { readonly headers: Readonly<Record<string, string>>; readonly body: string }
/** An HTTP request to the port of one replica, whose run has the id `endpoint`. */
export type StreamRequest = Content & { readonly endpoint: string; readonly path: string }
export type StreamResponse = Content & { readonly status: number }

export function encodeControl(kind: number, id: number, payload?: Buffer): Buffer {
  const frame = Buffer.alloc(CONTROL_BYTES + (payload?.length ?? 0), CONTROL_MARK)
  frame.writeUInt32LE(frame.length - PREFIX, 0)
  frame[PREFIX] = kind
  frame.writeUInt32LE(id, 2 * PREFIX)
  payload?.copy(frame, CONTROL_BYTES)
  return frame
}

/** This and the following functions take a frame without its length prefix. */
export function streamOf(frame: Buffer): number {
  if (frame.length < CONTROL_BYTES - PREFIX) throw new DecodeError('control frame without a stream')
  return frame.readUInt32LE(PREFIX)
}

/** The message within a ping or a pong, without its own length prefix. */
export function nestedFrame(frame: Buffer): Buffer {
  return frame.subarray(CONTROL_BYTES)
}

export function decodeRequest(frame: Buffer): StreamRequest {
  const { endpoint, path, headers, body } = decodeContent(frame)
  if (typeof endpoint !== 'string' || typeof path !== 'string') throw new DecodeError('request')
  return { endpoint, path, headers, body }
}

export function decodeResponse(frame: Buffer): StreamResponse {
  const { status, headers, body } = decodeContent(frame)
  if (typeof status !== 'number') throw new DecodeError('response without a status')
  return { status, headers, body }
}

function decodeContent(frame: Buffer): Content & Record<string, unknown> {
  const value = parseJson(frame.toString('utf8', CONTROL_BYTES - PREFIX))
  if (!isRecord(value) || !areHeaders(value.headers) || typeof value.body !== 'string')
    throw new DecodeError('neither a request nor a response')
  return { ...value, headers: value.headers, body: value.body }
}

function areHeaders(value: unknown): value is Content['headers'] {
  return isRecord(value) && Object.values(value).every(text => typeof text === 'string')
}
