// Encodes and decodes messages as frames, without a channel and its state.

import type { Message } from '../../../server/base/contract.ts'
import * as frames from '../../../server/network/frame.ts'
import { messageSchema } from '../../../server/network/messages.ts'

export function encodeFrame(message: Message): Buffer {
  return frames.encodeFrame(messageSchema, message)
}

/** `frame`: without its first length. */
export function decodeFrame(frame: Buffer): Message {
  return frames.decodeFrame(messageSchema, frame, null) as Message
}
