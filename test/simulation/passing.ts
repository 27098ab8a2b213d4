// Delivers messages and requests between simulated processes.

import type { Message } from '../../server/base/contract.ts'
import type { KeyRequest, ShardkvRequest } from '../../server/shardkv/kv/operation.ts'
import { decodeFrame, encodeFrame } from '../support/network/message-frames.ts'

const FRAME_LENGTH_BYTES = 4

/** As the receiver decodes it. */
export function throughFrame(message: Message): Message {
  return decodeFrame(encodeFrame(message).subarray(FRAME_LENGTH_BYTES))
}

/** Whoever changes a message that another replica also holds is told so by an exception. */
export function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return
  if (ArrayBuffer.isView(value)) return
  Object.freeze(value)
  for (const part of Object.values(value)) freeze(part)
}

export function describe(message: Message): string {
  return JSON.stringify(message, (_, value) =>
    typeof value === 'object' && value !== null && 'data' in value && Array.isArray(value.data)
      ? `<${value.data.length} bytes>`
      : value,
  )
}

/** What a batch makes of one operation. */
export function inBatch(request: KeyRequest): ShardkvRequest {
  if (request.type === 'get')
    return {
      type: 'gets',
      keys: [request.key],
      ...(request.voucher && { voucher: request.voucher }),
    }
  const { key, write, condition, session } = request
  const { client, number, acked } = session
  return { type: 'writes', client, acked, writes: [{ number, key, write, condition }] }
}
