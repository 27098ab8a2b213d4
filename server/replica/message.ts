// What a leader and its followers say to compare their states, and before they change their rules;
// declared as in paxos/message.ts.

import type { Message } from '../base/contract.ts'
import { flag, type MessageOf, message, uint, uint32 } from '../base/schema.ts'
import { storeKey } from '../paxos/message.ts'

export const COMPARE_MESSAGES = {
  /**
   * What do you hold, having applied `slot` and nothing behind it? `form`: how sums are made. `turn` is in
   * the answer: the next part may be asked for as of the same slot.
   */
  compare: message({ form: uint, slot: uint, after: storeKey, turn: uint }, ['compared']),
  compared: message({ turn: uint, slot: uint, sum: uint32 }),
  /** Most replicas hold the same, and the receiver something else. */
  differs: message({ turn: uint, slot: uint }),
}

export const RULES_MESSAGES = {
  /** Which do you know? Mark your log with `mark`: those may come next. */
  rules: message({ mark: uint }, ['rulesTold']),
  /** The mark is durable. */
  rulesTold: message({ knows: uint, marked: uint }),
}

export const DISK_MESSAGES = {
  /** Repeated while the sender's disk is full, and sent once when it has space again. */
  diskSpace: message({ isFull: flag }),
}

export type CompareMessage = MessageOf<typeof COMPARE_MESSAGES>
export type RulesMessage = MessageOf<typeof RULES_MESSAGES>

export function isCompareMessage(message: Message): message is CompareMessage {
  return Object.hasOwn(COMPARE_MESSAGES, message.type)
}

export function isRulesMessage(message: Message): message is RulesMessage {
  return Object.hasOwn(RULES_MESSAGES, message.type)
}

declare module '../base/contract.ts' {
  interface Messages {
    readonly compare: CompareMessage
    readonly rules: RulesMessage
    readonly disk: MessageOf<typeof DISK_MESSAGES>
  }
}
