// Assembles a node that is one replica of a shardkv group: its state machine, routes, metrics and
// background tasks. A process may start several nodes.

import { assert } from '../base/assert.ts'
import { HEARTBEAT_MS } from '../base/limits.ts'
import { Numbering } from '../client/calls/numbering.ts'
import { HOST_HEADER } from '../client/monitoring.ts'
import { followShardmasters } from '../credentials/services-file.ts'
import { appOf } from '../http/app.ts'
import { LANE_OUTSTANDING_MAX } from '../http/gate/bounds.ts'
import { serveFrame } from '../http/routes/keyspace-frames.ts'
import { type ClusterLayout, createGateway, KeyLocations } from '../http/routes/kv-replies.ts'
import { SHARDKV_ADMISSION } from '../node/admission/shardkv-policy.ts'
import type { RequestObserver } from '../node/driver-options.ts'
import type { Running } from '../process/lifecycle.ts'
import type { ShardkvRequest } from '../shardkv/kv/operation.ts'
import { createShardkvMachine } from '../shardkv/machine.ts'
import { shardkvCalls } from '../shardkv/wire/calls.ts'
import type { ShardkvReply } from '../shardkv/wire/reply.ts'
import { LockActivity } from '../telemetry/clients/lock-activity.ts'
import { cachedFor } from '../telemetry/metrics/metric-sources.ts'
import { shardkvSources } from '../telemetry/metrics/shardkv-metrics.ts'
import { READING_MS } from '../telemetry/node-telemetry.ts'
import type { CallerSpans } from '../telemetry/traces/caller-spans.ts'
import { Addresses } from './discovery/addresses.ts'
import { startAutoJoin } from './discovery/auto-join.ts'
import type { JoinResult } from './discovery/join.ts'
import { startAddressRegistration } from './discovery/register-address.ts'
import { type StartedNode, startNode } from './node.ts'
import type { ShardkvEntry } from './node-routes.ts'
import type { BackgroundTask, NodeRun } from './node-run.ts'
import type { ShardkvOptions } from './options.ts'
import type { NodeSetup } from './process-setup.ts'
import { ShardkvHost } from './shardkv-host.ts'

export type ShardkvNode = Running & {
  readonly entry: ShardkvEntry
  /** Whether the replica is ready, has adopted configuration `num`, and has no shard in transit. */
  isSettledAt(num: number): boolean
}

/** Resolves once the node listens. Call it through `NodeRun.start`. */
export async function startShardkv(
  { options, found }: NodeSetup<ShardkvOptions>,
  run: NodeRun,
  host: ShardkvHost = new ShardkvHost(run),
): Promise<ShardkvNode> {
  const { cluster, gid, replica, shardmasters, peers } = options
  const machine = createShardkvMachine({
    gid,
    shardmasters: shardmasters.length,
    mayBeginEmpty: options.storage === 'memory' || (options.beginEmpty && 'once'),
  })
  const config = () => machine.config()
  const membersConfig = () => machine.membersConfig()
  const shardCount = () => config()?.shards.length ?? 0
  const locations = new KeyLocations(config, machine)
  const locks = new LockActivity(key => {
    const { shard, group } = locations.of(key)
    return group === gid ? shard : null
  })
  const addresses = new Addresses({
    cluster,
    gid,
    peers,
    shardmasters,
    foundShardmasters: followShardmasters(options.servicesFile),
    config: membersConfig,
  })
  let entry: ShardkvEntry | undefined
  const node = await startNode<ShardkvRequest, ShardkvReply>(
    {
      kind: 'shardkv',
      gid,
      options,
      machine,
      calls: shardkvCalls,
      overloaded: { type: 'overloaded' },
      admission: SHARDKV_ADMISSION,
      onFrontBatch: (batch, channel) => entry && serveFrame(entry, batch, channel),
      observeWrites: observer => machine.observeWrites(observer),
      guardKeptCopies: () => machine.guardKeptCopies(),
      createObserver: spans => observerOf(locks, spans),
      onEvents: events => locks.onEvents(events),
      ownMetrics: ({ traffic, events, nowMicros }) =>
        shardkvSources({
          status: cachedFor(READING_MS, () => machine.status()),
          shardCount,
          expiryBacklog: () => machine.dueKeys.backlog(nowMicros()),
          keyspaces: () => machine.keyspaces.upkeep.figures(nowMicros()),
          growers: () => machine.growth.refused,
          shards: events.shards,
          traffic,
          locks,
          nowMicros,
        }),
      targets: { config: membersConfig, leavers: () => ({}) },
      addresses,
      found,
      createApp: (common, { gatewayOptions, counted: { events, nowMicros } }) => {
        const gateway = createGateway({
          ...gatewayOptions,
          state: host.gateway,
          groups: () => ({ ...config()?.groups, ...membersConfig()?.groups }),
          movedSince: (num, other) => addresses.movedSince(num, other),
        })
        const layout = (): ClusterLayout => ({
          ...locations.cluster(),
          identity: addresses.identity,
          sourceOf: (shard: number) => machine.sourceOf(shard),
        })
        const own: ShardkvEntry = {
          ...common,
          gid,
          locks,
          startId: run.startId,
          statusHeaders: [HOST_HEADER, `${host.run.startId}/${run.startId}`],
          // A status costs too much to read for each request.
          isReady: cachedFor(HEARTBEAT_MS, () => run.guard(() => run.status?.().isReady) === true),
          numbering: new Numbering(LANE_OUTSTANDING_MAX),
          gateway: host.quotas.guard({ gateway, cluster: layout }, common.shared.auth.meters),
          describe: key => locations.of(key),
          cluster: layout,
          servedKeyspaces: () => machine.keyspaces.upkeep.figures(nowMicros()),
          top: {
            shardCount,
            report: query => events.shards.byKey.activity.report(query, nowMicros()),
          },
        }
        entry = own
        host.entries.add(own)
        run.onAbort(() => host.entries.remove(own))
        return appOf(host.table, own)
      },
    },
    run,
    host,
  )
  assert(entry !== undefined, 'a node that listens has its entry')
  const { clients } = entry.traffic
  locks.onLost = name => clients.note({ grant: { name }, op: 'lock' }, 'lock-lost')
  run.log('info', 'serving', { url: options.advertise, gid, replica })
  const hasJoined = Object.hasOwn(machine.config()?.groups ?? {}, String(gid))
  const known = { node, options, addresses, found, hasJoined, run, host }
  const isSettledAt = (num: number): boolean =>
    node.status().isReady && config()?.num === num && !machine.hasMoves()
  return run.withTasks(
    { ...node, isSettledAt, entry },
    startTasks({ ...known, hasMoves: () => machine.hasMoves() }),
  )
}

/** Starts polling for addresses and, as the flags require, auto-join and address registration. */
function startTasks(of: {
  readonly node: Omit<StartedNode<never, never>, 'driver' | 'peers'>
  readonly options: ShardkvOptions
  readonly addresses: Addresses
  readonly found: JoinResult | null
  readonly hasJoined: boolean
  readonly hasMoves: () => boolean
  readonly run: NodeRun
  readonly host: ShardkvHost
}): readonly BackgroundTask[] {
  const { node, options, addresses, found, hasJoined, hasMoves, run } = of
  const { log } = run
  const status = () => run.guard(node.status) ?? { isReady: false }
  const poller = of.host.pollerFor(options).add({ addresses, status, hasMoves })
  if (!options.autoJoin && found === null) return [poller]
  const masters = node.openShardmasters()
  const tasks: BackgroundTask[] = [poller, { stop: () => masters.close() }]
  if (options.autoJoin) {
    // A group that --join found is in the configuration, whatever this replica has on its disk.
    const isIn = hasJoined || found !== null
    tasks.push(startAutoJoin({ masters, addresses, options, log, hasJoined: isIn }))
  }
  if (found !== null) {
    const { gid } = options
    tasks.push(startAddressRegistration({ gid, options, node, addresses, masters, found, log }))
  }
  return tasks
}

function observerOf(
  locks: LockActivity,
  spans: CallerSpans | undefined,
): RequestObserver<ShardkvRequest, ShardkvReply> {
  const holderOf = locks.holderOf.bind(locks)
  return (request, requester) => {
    const ofLocks = locks.observe(request, requester)
    const ofSpans = requester?.callers && spans?.observe(request, requester.callers, holderOf)
    if (!ofSpans) return ofLocks
    return reply => {
      ofLocks?.(reply)
      ofSpans(reply)
    }
  }
}
