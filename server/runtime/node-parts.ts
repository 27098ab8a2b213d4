// What differs between a shardmaster and a shardkv node. Their entry points pass it to `startNode`.

import type { Backend } from '../base/backend.ts'
import type { GroupReply, Machine } from '../base/machine.ts'
import type { CallSchema } from '../base/schema.ts'
import type { AppOptions, HttpApp } from '../http/app.ts'
import type { GatewayOptions } from '../http/gateway/context.ts'
import type { RequestTrace } from '../http/request-trace.ts'
import type { Route } from '../http/route.ts'
import type { StatusRoutesOptions } from '../http/routes/status-routes.ts'
import type { OwnSources } from '../telemetry/metrics/node-metrics.ts'
import type { Counted } from '../telemetry/node-telemetry.ts'
import type { EventSink } from '../telemetry/telemetry.ts'
import type { Addresses } from './discovery/addresses.ts'
import type { ShardkvOptions, ShardmasterOptions } from './options.ts'

/** What the routes of a node stand on. */
export type AppParts<Request, Reply> = AppOptions &
  StatusRoutesOptions & {
    readonly gatewayOptions: GatewayOptions<Request, Reply>
    readonly backend: Backend<Request, Reply>
    readonly counted: Counted
    readonly trace: RequestTrace | undefined
  }

export type NodeParts<Request, Reply> = {
  readonly kind: 'shardmaster' | 'shardkv'
  readonly gid: number
  readonly options: ShardmasterOptions | ShardkvOptions
  readonly machine: Machine<Request, Reply>
  readonly calls: CallSchema<Request, Reply | GroupReply>
  readonly overloaded: Reply
  readonly addresses: Addresses
  /** It was started with `--join`. */
  readonly isJoining: boolean
  /** Where the cluster knows this replica, if it joins at another address. */
  readonly formerUrl?: string | null
  readonly createApp: (parts: AppParts<Request, Reply | GroupReply>) => HttpApp
  /** The metrics that this kind of node alone has. */
  readonly ownMetrics: (counted: Counted) => OwnSources
  /** Routes of this kind of node beside its API. */
  readonly moreRoutes?: readonly Route[]
  /** Once its data is read: why it must not run like this; null when it may. */
  readonly misfit?: () => string | null
  /** Who else is told what happens. */
  readonly onEvents?: EventSink
}
