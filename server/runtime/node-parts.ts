// What differs between a shardmaster and a shardkv node. shardmaster-node.ts and shardkv-node.ts
// pass it to `startNode`.

import type { GroupReply, Machine } from '../base/machine.ts'
import type { CallSchema } from '../base/schema.ts'
import type { HttpApp } from '../http/app.ts'
import type { GatewayOptions } from '../http/gateway/context.ts'
import type { OnFrontBatch } from '../network/transport.ts'
import type { AdmissionPolicy } from '../node/admission/admission.ts'
import type { RequestObserver } from '../node/driver-options.ts'
import type { KeptCopies } from '../shardkv/handoff/kept-copies.ts'
import type { WriteObserver } from '../shardkv/kv/write-feed.ts'
import type { OwnSources } from '../telemetry/metrics/node-metrics.ts'
import type { Counted } from '../telemetry/node-telemetry.ts'
import type { EventSink } from '../telemetry/telemetry.ts'
import type { CallerSpans } from '../telemetry/traces/caller-spans.ts'
import type { Addresses } from './discovery/addresses.ts'
import type { JoinResult } from './discovery/join.ts'
import type { NodeEntry } from './node-routes.ts'
import type { ShardkvOptions, ShardmasterOptions } from './options.ts'

/** What the entry of either kind of node is built from, in addition to the common part. */
export type AppParts<Request, Reply> = {
  readonly gatewayOptions: GatewayOptions<Request, Reply>
  readonly counted: Counted
}

export type NodeParts<Request, Reply> = {
  readonly kind: 'shardmaster' | 'shardkv'
  readonly gid: number
  readonly options: ShardmasterOptions | ShardkvOptions
  readonly machine: Machine<Request, Reply>
  /** The encoding of requests and replies that are forwarded between replicas. */
  readonly calls: CallSchema<Request, Reply | GroupReply>
  /** The reply to a request that the replica has no capacity to queue. */
  readonly overloaded: Reply
  /** Set if the node serves keyspaces. */
  readonly onFrontBatch?: OnFrontBatch
  readonly admission?: AdmissionPolicy<Request, Reply>
  /** `spans` is undefined if the node is not traced. */
  readonly createObserver?: (
    spans: CallerSpans | undefined,
  ) => RequestObserver<Request, Reply | GroupReply>
  readonly addresses: Addresses
  /** What --join discovered; null without that flag. */
  readonly found: JoinResult | null
  readonly createApp: (common: NodeEntry, parts: AppParts<Request, Reply | GroupReply>) => HttpApp
  /** The metrics that only this kind of node has. */
  readonly ownMetrics: (counted: Counted) => OwnSources
  readonly targets: Pick<NodeEntry['targets'], 'config' | 'leavers'>
  /** Why the flags contradict the stored data, or null. Checked once the data is loaded. */
  readonly flagConflict?: () => string | null
  /** Connects the recorder of key history, if the node has one, to the state machine. */
  readonly observeWrites?: (observer: WriteObserver) => void
  /** Called if the node has a disk on which to save the kept copies of shards. */
  readonly guardKeptCopies?: () => KeptCopies
  /** An additional receiver of the core's events. */
  readonly onEvents?: EventSink
}
