// Assembles a node that is one shardmaster: its state machine, routes, metrics and
// background tasks. A process may start several nodes.

import { frontsNeededUntil } from '../base/tokens.ts'
import { isTrialCluster } from '../base/trial-cluster.ts'
import { Numbering } from '../client/calls/numbering.ts'
import { followShardmasters } from '../credentials/services-file.ts'
import { ActStore } from '../http/acts/store.ts'
import { appOf } from '../http/app.ts'
import { LANE_OUTSTANDING_MAX } from '../http/gate/bounds.ts'
import { createShardmasterGateway } from '../http/routes/shardmaster-routes.ts'
import { hasDeparted } from '../http/tokens/departures.ts'
import { Roster } from '../http/tokens/roster.ts'
import { systemClock } from '../process/clock.ts'
import type { Running } from '../process/lifecycle.ts'
import { shardmasterCalls } from '../shardmaster/calls.ts'
import type { Config } from '../shardmaster/config/config.ts'
import { urlAt } from '../shardmaster/fleet/ports.ts'
import { createShardmasterMachine } from '../shardmaster/machine.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../shardmaster/operation.ts'
import { shardmasterSources } from '../telemetry/metrics/shardmaster-metrics.ts'
import { Addresses } from './discovery/addresses.ts'
import { probeAgent } from './discovery/agent-probe.ts'
import { silentAgents, startIntroductions } from './discovery/introductions.ts'
import { followHosts } from './discovery/join-hosts.ts'
import { startAddressRegistration } from './discovery/register-address.ts'
import { Host } from './host.ts'
import { startNode } from './node.ts'
import { shardmasterTable } from './node-routes.ts'
import type { NodeRun } from './node-run.ts'
import type { ShardmasterOptions } from './options.ts'
import type { NodeSetup } from './process-setup.ts'

/** The default number of shards of a new cluster. */
const SHARDS = 64

/** Resolves once the node listens. Call it through `NodeRun.start`. */
export async function startShardmaster(
  { options, found }: NodeSetup<ShardmasterOptions>,
  run: NodeRun,
): Promise<Running> {
  const host = new Host(run)
  const { cluster, peers, joinHosts, holdUpgrade: isUpgradeHeld } = options
  const machine = createShardmasterMachine({
    shardCount: options.shards ?? SHARDS,
    partitioner: options.partitioner ?? 'hash',
    isUpgradeHeld,
    peers,
  })
  const config = () => machine.config()
  const leavers = () => machine.departed.addresses()
  const addresses = new Addresses({
    cluster,
    gid: 0,
    peers,
    shardmasters: peers,
    shardmaster: options.replica,
    foundShardmasters: followShardmasters(options.servicesFile),
    config,
  })
  const masters = () => addresses.of(0) ?? []
  const agents = () =>
    machine.registry().machines.flatMap(one => (one.state === 'retired' ? [] : urlAt(one, 'agent')))
  const allowedHosts = followHosts({ given: joinHosts, masters, config, agents }, run)
  const flagConflict = () => flagConflictOf(config(), options)
  const warnOfFlagConflict = untilKnown(config, () => {
    const reason = flagConflict()
    if (reason !== null) run.log('error', 'the next start with these flags will fail', { reason })
  })
  const members = () => ({ ...leavers(), ...addresses.all().groups })
  const hasFronts = () => Date.now() < frontsNeededUntil(machine.tokens.list().entries)
  const roster = new Roster(machine.tokens, members, process =>
    hasDeparted(process, members(), machine.registry(), hasFronts),
  )
  const node = await startNode<ShardmasterRequest, ShardmasterReply>(
    {
      kind: 'shardmaster',
      gid: 0,
      options,
      machine,
      calls: shardmasterCalls,
      overloaded: { type: 'overloaded' },
      ownMetrics: ({ events: { shards: events }, nowMicros }) =>
        shardmasterSources({
          config,
          isRebuilt: () => machine.isRebuilt(),
          sessions: () => machine.status().sessions,
          isTrial: isTrialCluster(cluster),
          lastBackup: () => machine.status().lastBackup,
          backupPlan: () => machine.status().backupPlan,
          balancer: () => machine.balancerView(systemClock.now()),
          fleet: () => machine.fleetView({ micros: nowMicros(), wallMs: Date.now() }),
          events,
        }),
      targets: { config, leavers },
      flagConflict,
      onEvents: events => {
        if (events.some(({ type }) => type === 'fleetChanged')) roster.onFleetChanged()
        warnOfFlagConflict()
        roster.onStep()
      },
      addresses,
      found,
      createApp: (common, { gatewayOptions }) => {
        const gateway = createShardmasterGateway(gatewayOptions)
        return appOf(shardmasterTable(), {
          ...common,
          gateway,
          allowedHosts,
          backend: gatewayOptions.backend,
          numbering: new Numbering(LANE_OUTSTANDING_MAX),
          tokens: { cluster, roster, gateway, config },
          actStore: new ActStore(options.storage === 'disk' ? options.data : undefined),
          probeAgent: url => probeAgent(url, options),
        })
      },
    },
    run,
    host,
  )
  run.log('info', 'serving', { url: options.advertise, replica: options.replica })
  const tasks = [
    host.pollerFor(options).add({ addresses, status: node.status }),
    startIntroductions(options, () => silentAgents(machine.fleetView(systemClock.now()))),
  ]
  if (found === null) return run.withTasks(node, tasks)
  const registration = {
    gid: 0,
    options,
    node,
    addresses,
    masters: node.peers,
    found,
    log: run.log,
  }
  return run.withTasks(node, [...tasks, startAddressRegistration(registration)])
}

/** Why the flags contradict what was fixed when the cluster was created; null if they do not. */
function flagConflictOf(
  config: Config | null,
  { shards, partitioner }: ShardmasterOptions,
): string | null {
  if (config === null) return null
  const { length } = config.shards
  if (shards !== undefined && shards !== length) {
    return `--shards ${shards}: this cluster was created with ${length} shards and keeps them; start it with --shards ${length}, or without`
  }
  if (partitioner === undefined || partitioner === config.partitioner) return null
  return `--partitioner ${partitioner}: this cluster was created with ${config.partitioner} and keeps it; start it with that, or without`
}

/**
 * Returns a function to call after each step. It calls `onKnown` once, as soon as there is a
 * configuration, which a new replica learns only after its start.
 */
function untilKnown(config: () => Config | null, onKnown: () => void): () => void {
  let isKnown = false
  return () => {
    if (isKnown || config() === null) return
    isKnown = true
    onKnown()
  }
}
