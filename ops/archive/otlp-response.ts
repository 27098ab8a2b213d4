// The response to an export request, in the request's encoding: an ExportTraceServiceResponse, or
// on failure a Status (google/rpc/status.proto).

import { ByteWriter } from './byte-stream.ts'

export type PartialSuccess = {
  /** The number of spans that were not stored, and that a retry would not store either. */
  readonly rejected: number
  readonly reason: string
}

/** Encodes the response to an accepted request. It is empty if no span was rejected. */
export function exportResponse(
  encoding: 'json' | 'protobuf',
  partial: PartialSuccess,
): string | Buffer {
  return encoding === 'json' ? asJson(partial) : asProtobuf(partial)
}

/**
 * Encodes an error as a Status. Only the message is set, because clients act on the HTTP status.
 */
export function statusResponse(encoding: 'json' | 'protobuf', message: string): string | Buffer {
  if (encoding === 'json') return JSON.stringify({ message })
  const status = new ByteWriter()
  status.number(STATUS_MESSAGE)
  status.text(message)
  return Buffer.from(status.bytes())
}

// This and the constants below are protobuf tags: (field number << 3) | wire type.
const STATUS_MESSAGE = (2 << 3) | 2

function asJson({ rejected, reason }: PartialSuccess): string {
  if (rejected === 0) return '{}'
  return JSON.stringify({
    partialSuccess: { rejectedSpans: String(rejected), errorMessage: reason },
  })
}

const PARTIAL_SUCCESS = (1 << 3) | 2
const REJECTED_SPANS = (1 << 3) | 0
const ERROR_MESSAGE = (2 << 3) | 2

function asProtobuf({ rejected, reason }: PartialSuccess): Buffer {
  if (rejected === 0) return Buffer.alloc(0)
  const inner = new ByteWriter()
  inner.number(REJECTED_SPANS)
  inner.number(rejected)
  inner.number(ERROR_MESSAGE)
  inner.text(reason)
  const outer = new ByteWriter()
  outer.number(PARTIAL_SUCCESS)
  outer.number(inner.length)
  return Buffer.concat([outer.bytes(), inner.bytes()])
}
