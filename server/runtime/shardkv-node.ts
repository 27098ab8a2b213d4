// Assembles a node that is one replica of a shardkv group: its state machine, routes, metrics and
// background tasks. A process may start several nodes.

import { assert } from '../base/assert.ts'
import { followServices } from '../credentials/services-file.ts'
import { createShardkvApp, type HttpApp } from '../http/app.ts'
import { createGateway, KeyLocations } from '../http/routes/kv-replies.ts'
import { SHARDKV_ADMISSION } from '../node/admission/shardkv-policy.ts'
import type { RequestObserver } from '../node/driver-options.ts'
import type { Running } from '../process/lifecycle.ts'
import type { ShardkvRequest } from '../shardkv/kv/operation.ts'
import { createShardkvMachine } from '../shardkv/machine.ts'
import { shardkvCalls } from '../shardkv/wire/calls.ts'
import type { ShardkvReply } from '../shardkv/wire/reply.ts'
import { clientLocksRoute } from '../telemetry/clients/client-routes.ts'
import { LockActivity } from '../telemetry/clients/lock-activity.ts'
import { historyRoute } from '../telemetry/history/history-route.ts'
import { topRoute } from '../telemetry/keys/top-route.ts'
import { cachedFor } from '../telemetry/metrics/metric-sources.ts'
import { shardkvSources } from '../telemetry/metrics/shardkv-metrics.ts'
import { READING_MS } from '../telemetry/node-telemetry.ts'
import type { CallerSpans } from '../telemetry/traces/caller-spans.ts'
import { Addresses } from './discovery/addresses.ts'
import { startAutoJoin } from './discovery/auto-join.ts'
import type { JoinResult } from './discovery/join.ts'
import { startAddressRegistration } from './discovery/register-address.ts'
import { openShardmasters } from './discovery/shardmaster-calls.ts'
import { targetsRoute } from './discovery/targets-route.ts'
import { Host } from './host.ts'
import { type StartedNode, startNode } from './node.ts'
import type { BackgroundTask, NodeRun } from './node-run.ts'
import type { ShardkvOptions } from './options.ts'
import type { NodeSetup } from './process-setup.ts'

export type ShardkvNode = Running & {
  /** Its routes, which another port of the process may serve too. */
  readonly app: HttpApp
  /** The key's group in the replica's configuration; 0 if it has none. */
  readonly groupOf: (key: string) => number
  /** Whether the replica is ready, has adopted configuration `num`, and has no shard in transit. */
  isSettledAt(num: number): boolean
}

/** Resolves once the node listens. Call it through `NodeRun.start`. */
export async function startShardkv(
  { options, found }: NodeSetup<ShardkvOptions>,
  run: NodeRun,
  host: Host = new Host(run),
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
  const addresses = new Addresses({ cluster, gid, peers, shardmasters, config: membersConfig })
  let app: HttpApp | undefined
  const node = await startNode<ShardkvRequest, ShardkvReply>(
    {
      kind: 'shardkv',
      gid,
      options,
      machine,
      calls: shardkvCalls,
      overloaded: { type: 'overloaded' },
      admission: SHARDKV_ADMISSION,
      observeWrites: observer => machine.observeWrites(observer),
      createObserver: spans => observerOf(locks, spans),
      onEvents: events => locks.onEvents(events),
      ownMetrics: ({ traffic, events, nowMicros }) =>
        shardkvSources({
          status: cachedFor(READING_MS, () => machine.status()),
          shardCount,
          expiryBacklog: () => machine.dueKeys.backlog(nowMicros()),
          shards: events.shards,
          traffic,
          locks,
          nowMicros,
        }),
      moreRoutes: [
        clientLocksRoute(locks),
        targetsRoute({
          cluster,
          shardmasters: () => addresses.of(0) ?? [],
          config: membersConfig,
          leavers: () => ({}),
          services: followServices(options.servicesFile),
        }),
      ],
      addresses,
      found,
      createApp: ({ counted: { events, nowMicros }, moreRoutes = [], archive, ...parts }) => {
        const routing = {
          gateway: createGateway({
            ...parts.gatewayOptions,
            groups: () => ({ ...config()?.groups, ...membersConfig()?.groups }),
            movedSince: (num, other) => addresses.movedSince(num, other),
          }),
          describe: (key: string) => locations.of(key),
          cluster: () => ({
            ...locations.cluster(),
            identity: addresses.identity,
            sourceOf: (shard: number) => machine.sourceOf(shard),
          }),
        }
        app = host.reads.add(run, hosted =>
          createShardkvApp({
            ...parts,
            statusHeaders: hosted.statusHeaders,
            ...routing,
            moreRoutes: [
              ...moreRoutes,
              ...hosted.moreRoutes,
              historyRoute({ ...routing, archive, identity: () => config()?.identity?.id ?? '' }),
              topRoute({
                shardCount,
                report: query => events.shards.byKey.activity.report(query, nowMicros()),
              }),
            ],
          }),
        )
        return app
      },
    },
    run,
    host,
  )
  assert(app !== undefined, 'a node that listens has its routes')
  const { clients } = app.shared.traffic
  locks.onLost = name => clients.note({ grant: { name }, op: 'lock' }, 'lock-lost')
  run.log('info', 'serving', { url: options.advertise, gid, replica })
  const hasJoined = Object.hasOwn(machine.config()?.groups ?? {}, String(gid))
  const known = { node, options, addresses, found, hasJoined, run, host }
  const isSettledAt = (num: number): boolean =>
    node.status().isReady && config()?.num === num && !machine.hasMoves()
  return run.withTasks(
    { ...node, isSettledAt, app, groupOf: (key: string) => locations.of(key).group },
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
  readonly host: Host
}): readonly BackgroundTask[] {
  const { node, options, addresses, found, hasJoined, hasMoves, run } = of
  const { log } = run
  const status = () => run.guard(node.status) ?? { isReady: false }
  const poller = of.host.pollerFor(options).add({ addresses, status, hasMoves })
  if (!options.autoJoin && found === null) return [poller]
  const urlOf = (master: number) => addresses.of(0)?.[master] || null
  const masters = openShardmasters({ ...node, options, urlOf })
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
