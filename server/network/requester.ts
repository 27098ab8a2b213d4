// The encodings of a forwarded request's requester: in a JSON frame, in a binary frame, and as the
// header of a POST.

import type { Requester } from '../base/backend.ts'
import { type ByteReader, type ByteWriter, DecodeError } from '../base/bytes.ts'
import { object, optional, type Schema, text, uint } from '../base/schema.ts'
import { CALLERS_BYTES_MAX } from '../client/trace/callers.ts'

export const REQUESTER_HEADER = 'shardglass-requester'
export const REQUESTER_CALLERS_HEADER = 'shardglass-requester-callers'
const NAME_LENGTH_MAX = 64

export const requesterSchema: Schema<Requester> = object<Requester>({
  tokenName: text(NAME_LENGTH_MAX),
  timeoutMs: uint,
  callers: optional(text(CALLERS_BYTES_MAX)),
})

export function writeRequester(writer: ByteWriter, { tokenName, timeoutMs }: Requester): void {
  writer.byteString(tokenName).uint(timeoutMs)
}

export function readRequester(reader: ByteReader): Requester {
  const tokenName = reader.byteString()
  if (tokenName.length > NAME_LENGTH_MAX) throw new DecodeError('token name: too long')
  return { tokenName, timeoutMs: reader.uint() }
}

export function requesterHeader({
  tokenName,
  timeoutMs,
  callers,
}: Requester): Record<string, string> {
  return {
    [REQUESTER_HEADER]: `${timeoutMs};${tokenName}`,
    ...(callers && { [REQUESTER_CALLERS_HEADER]: callers }),
  }
}

/** Returns undefined if the header is absent or invalid. */
export function parseRequester(header: unknown, callers?: unknown): Requester | undefined {
  const [, ms, tokenName] = /^(\d{1,9});(.{0,64})$/.exec(String(header)) ?? []
  if (tokenName === undefined) return undefined
  return { tokenName, timeoutMs: Number(ms), ...(typeof callers === 'string' && { callers }) }
}
