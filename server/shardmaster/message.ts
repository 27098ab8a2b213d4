// What groups and shardmasters say to each other about the rules that the cluster goes by; declared as in
// paxos/message.ts.

import type { Address } from '../base/contract.ts'
import { GROUP_SERVERS_MAX, GROUPS_MAX } from '../base/limits.ts'
import type { MemberRules } from '../base/machine.ts'
import { list, type MessageOf, message, nullable, object, uint } from '../base/schema.ts'

const member = object<MemberRules>({ replica: uint, knows: nullable(uint), marked: uint })
export const memberRules = list(member, GROUP_SERVERS_MAX)
export const addresses = list(
  object<Address>({ gid: uint, replica: uint }),
  GROUPS_MAX * GROUP_SERVERS_MAX,
)

export const UPGRADE_MESSAGES = {
  /** Group `gid` goes by `rules`, and its members know these. Shardmasters pass it to their leader. */
  groupRules: message({ gid: uint, rules: uint, members: memberRules }, ['clusterRules']),
  /** What the shardmasters go by, and so all groups are to. */
  clusterRules: message({ rules: uint, without: addresses }),
}

export type UpgradeMessage = MessageOf<typeof UPGRADE_MESSAGES>

declare module '../base/contract.ts' {
  interface Messages {
    readonly upgrade: UpgradeMessage
  }
}
