// The messages by which groups and shardmasters agree on the cluster version (`rules`). They are
// declared as in paxos/message.ts.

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
  /**
   * A group's cluster version, and the newest that each member supports. Forwarded to the leader.
   */
  groupRules: message({ gid: uint, rules: uint, members: memberRules }, ['clusterRules']),
  /** The shardmasters' cluster version, which all groups must adopt. */
  clusterRules: message({ rules: uint, without: addresses }),
}

export type UpgradeMessage = MessageOf<typeof UPGRADE_MESSAGES>

declare module '../base/contract.ts' {
  interface Messages {
    readonly upgrade: UpgradeMessage
  }
}
