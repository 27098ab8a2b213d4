// At rest a replica sends the same few messages again and again. Their JSON and its schema check
// cost more than their handling, so both ends keep the last one of each type, and reuse it while it
// stays the same. The bytes on the wire are those of any other message.

import type { Message } from '../base/contract.ts'
import { FRAME_COPIED_BYTES_MAX } from '../base/limits.ts'

/** Neither sender nor receiver changes a part of these in place. */
type Repeated = Extract<Message, { type: 'hello' | 'configPoll' | 'configs' }>

export function isRepeated(message: { readonly type: string }): message is Repeated {
  return message.type === 'hello' || message.type === 'configPoll' || message.type === 'configs'
}

/** The last message of each repeated type in one direction, with its frame. */
export class Repeats {
  private repeats: readonly { readonly message: Repeated; readonly frame: Buffer }[] = []

  /** Calls `encode` unless each field is identical to that of the last message of this type. */
  frameOf(message: Repeated, encode: () => Buffer): Buffer {
    const last = this.repeats.find(last => hasSameFields(last.message, message))
    if (last !== undefined) return last.frame
    const frame = encode()
    this.keep(message, frame)
    return frame
  }

  messageOf(frame: Buffer): Repeated | null {
    for (const last of this.repeats)
      if (last.frame.length === frame.length && last.frame.equals(frame)) return last.message
    return null
  }

  keep(message: Repeated, frame: Buffer): void {
    if (frame.length > FRAME_COPIED_BYTES_MAX) return
    const others = this.repeats.filter(last => last.message.type !== message.type)
    // A received frame is part of the socket's buffer, so it is copied.
    this.repeats = [...others, { message, frame: Buffer.from(frame) }]
  }
}

function hasSameFields<T extends object>(one: T, other: T): boolean {
  for (const name in one) if (one[name] !== other[name]) return false
  for (const name in other) if (!(name in one)) return false
  return true
}
