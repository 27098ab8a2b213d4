// The messages of the replica layer: state comparison, cluster versions and disk space. They are
// declared as in paxos/message.ts.

import type { DiskLevel, Message } from '../base/contract.ts'
import { flag, type MessageOf, message, optional, uint, uint32 } from '../base/schema.ts'
import { storeKey } from '../paxos/message.ts'

export const COMPARE_MESSAGES = {
  /**
   * Requests a checksum of the state that follows key `after`, as of `slot`. `form` is the version
   * of the checksum algorithm. `turn` numbers the round, since several rounds can share a slot.
   */
  compare: message({ form: uint, slot: uint, after: storeKey, turn: uint }, ['compared']),
  /** The response to `compare`; `sum` is the checksum. */
  compared: message({ turn: uint, slot: uint, sum: uint32 }),
  /** The receiver's checksum differs from the majority's. */
  differs: message({ turn: uint, slot: uint }),
}

export const RULES_MESSAGES = {
  /** Polls the supported cluster version, and requests a version marker for `mark` (0: none). */
  rules: message({ mark: uint }, ['rulesTold']),
  /**
   * The response to `rules`. `knows` is the newest version that the sender supports, and `marked`
   * the version of its durable marker.
   */
  rulesTold: message({ knows: uint, marked: uint }),
}

export const DISK_MESSAGES = {
  /** Repeated while the sender's disk is tight or full, and sent once when it has space again. */
  diskSpace: message<DiskLevel>({ isFull: flag, isTight: optional(flag) }),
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
