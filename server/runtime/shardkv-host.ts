// A host of shardkv replicas: one table of routes, one gateway and one feed for all its entries.

import { Entries } from '../http/entries.ts'
import { GatewayState } from '../http/gateway/context.ts'
import { PrefixQuotas } from '../http/sizes/prefix-quotas.ts'
import type { ShardkvRequest } from '../shardkv/kv/operation.ts'
import type { ShardkvReply } from '../shardkv/wire/reply.ts'
import { Host } from './host.ts'
import { type ShardkvEntry, shardkvTable } from './node-routes.ts'

export class ShardkvHost extends Host {
  readonly entries = new Entries<ShardkvEntry>()
  readonly table = shardkvTable(this.entries, this.responses)
  readonly quotas = new PrefixQuotas()
  readonly gateway = new GatewayState<ShardkvRequest, ShardkvReply>()
}
