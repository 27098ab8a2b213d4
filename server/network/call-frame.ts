// Encodes calls (requests that one replica forwards to another) and their replies as binary frames:
//
//   u32 length of the rest | u32 0 | u8 kind | call id | the request or reply (CallForm)
//
// A call of its own kind has the requester before the request, and the requester's callers, if any,
// after it.
// The kind numbers continue those of the Paxos messages in frame.ts.

import type { Requester } from '../base/backend.ts'
import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { CallForm, Form } from '../base/schema.ts'
import type { OnSkipped } from './frame.ts'
import { readRequester, writeRequester } from './requester.ts'

const CALL = 5
const CALL_REPLY = 6
const CALL_WITH_REQUESTER = 7
const PREFIX = 4

export type CallFrame<Request, Reply> =
  /** A forwarded request. `request` is null if only a later release knows its type. */
  | {
      readonly type: 'call'
      readonly id: number
      readonly request: Request | null
      readonly requester?: Requester
    }
  /** A null reply means that the peer does not know the request, which had no effect. */
  | { readonly type: 'callReply'; readonly id: number; readonly reply: Reply | null }

/** Encodes a frame with its length prefix. Returns null if its content has no binary encoding. */
export function encodeCallFrame<Request, Reply>(
  form: CallForm<Request, Reply>,
  frame: CallFrame<Request, Reply>,
): Buffer | null {
  if (frame.type === 'callReply') return encode(CALL_REPLY, frame.id, form.reply, frame.reply)
  const { id, request, requester } = frame
  return encode(requester ? CALL_WITH_REQUESTER : CALL, id, form.request, request, requester)
}

function encode<T>(
  kind: number,
  id: number,
  form: Form<T>,
  value: T | null,
  requester?: Requester,
): Buffer | null {
  if (value === null || !form.has(value)) return null
  const writer = new ByteWriter().u32(0).u32(0).u8(kind).uint(id)
  if (requester) writeRequester(writer, requester)
  form.write(writer, value)
  if (requester?.callers) writer.byteString(requester.callers)
  const frame = writer.done()
  frame.writeUInt32LE(frame.length - PREFIX, 0)
  return frame
}

/**
 * Decodes a frame without its length prefix. Returns null for a frame of another kind. Throws
 * DecodeError.
 */
export function decodeCallFrame<Request, Reply>(
  form: CallForm<Request, Reply>,
  bytes: Buffer,
  onSkipped: OnSkipped | null,
): CallFrame<Request, Reply> | null {
  const kind = bytes[PREFIX]
  const isCall = kind === CALL || kind === CALL_WITH_REQUESTER
  if ((!isCall && kind !== CALL_REPLY) || bytes.readUInt32LE(0) !== 0) return null
  const reader = new ByteReader(bytes)
  reader.skip(PREFIX + 1)
  const id = reader.uint()
  const frame: CallFrame<Request, Reply> = isCall
    ? readCall(reader, form.request, id, kind === CALL_WITH_REQUESTER)
    : { type: 'callReply', id, reply: form.reply.read(reader) }
  if (onSkipped === null) reader.end()
  else if (reader.remaining > 0) onSkipped(frame.type)
  return frame
}

function readCall<Request>(
  reader: ByteReader,
  form: Form<Request>,
  id: number,
  hasRequester: boolean,
): CallFrame<Request, never> {
  if (!hasRequester) return { type: 'call', id, request: form.read(reader) }
  const requester = readRequester(reader)
  const request = form.read(reader)
  if (reader.remaining === 0) return { type: 'call', id, request, requester }
  return { type: 'call', id, request, requester: { ...requester, callers: reader.byteString() } }
}
