// The messages by which groups and shardmasters agree on the cluster version (`rules`). Each
// declaration lists the message's fields, and then the message types that may answer it.

import type { Address } from '../base/contract.ts'
import { GROUP_SERVERS_MAX, GROUPS_MAX } from '../base/limits.ts'
import { memberVersions } from '../base/machine.ts'
import { flag, list, type MessageOf, message, object, optional, uint } from '../base/schema.ts'

export const memberRules = list(memberVersions, GROUP_SERVERS_MAX)
export const addresses = list(
  object<Address>({ gid: uint, replica: uint }),
  GROUPS_MAX * GROUP_SERVERS_MAX,
)

export const UPGRADE_MESSAGES = {
  /**
   * A group reports its cluster version, and the newest that each member supports. A shardmaster
   * that is not the leader forwards the report. `isNew`: the group has adopted no configuration yet.
   */
  groupRules: message({ gid: uint, rules: uint, members: memberRules, isNew: optional(flag) }, [
    'clusterRules',
  ]),
  /**
   * The shardmasters announce their cluster version, which all groups must adopt. `without` lists
   * the replicas that the upgrade does not wait for.
   */
  clusterRules: message({ rules: uint, without: addresses }),
}

export type UpgradeMessage = MessageOf<typeof UPGRADE_MESSAGES>

declare module '../base/contract.ts' {
  interface Messages {
    readonly upgrade: UpgradeMessage
  }
}
