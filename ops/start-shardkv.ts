// One replica of a shardkv group. Everything is configured by flags or environment variables: see
// --help.

import { createShardkvApp } from '../server/http/app.ts'
import { createGateway, KeyPlaces } from '../server/http/routes/kv-replies.ts'
import { shardkvCalls } from '../server/shardkv/calls.ts'
import { createShardkvMachine } from '../server/shardkv/machine.ts'
import type { ShardkvRequest } from '../server/shardkv/operation.ts'
import type { ShardkvReply } from '../server/shardkv/reply.ts'
import type { StartedNode } from './assembly.ts'
import { type Duty, type Life, live, type Running, withDuties } from './life.ts'
import type { Log } from './log.ts'
import { Addresses } from './members/addresses.ts'
import { openMasters } from './members/ask-shardmasters.ts'
import { startAutoJoin } from './members/auto-join.ts'
import { startHearingAddresses } from './members/hear-addresses.ts'
import { type Found, findGroup } from './members/join.ts'
import { startTellingAddress } from './members/tell-address.ts'
import { startNode } from './node.ts'
import { joinOptions, nameOf, type ShardkvOptions, shardkvOptions } from './options.ts'
import { heldFor } from './telemetry/metric-sources.ts'
import { READING_MS } from './telemetry/node-telemetry.ts'
import { shardkvSources } from './telemetry/shardkv-metrics.ts'

const argv = process.argv.slice(2)

async function start(life: Life): Promise<Running> {
  const joining = joinOptions('shardkv', argv)
  const found = joining && (await life.unlessStopped(findGroup(joining.gid, joining, life.log)))
  const options = shardkvOptions([...argv, ...(found?.flags ?? [])])
  const { cluster, gid, replica, shardmasters, peers } = options
  const machine = createShardkvMachine({
    gid,
    shardmasters: shardmasters.length,
    mayBeginEmpty: options.beginEmpty || options.storage === 'memory',
  })
  const config = () => machine.config()
  const places = new KeyPlaces(config)
  const addresses = new Addresses({ cluster, gid, peers, shardmasters, config })
  const node = await startNode<ShardkvRequest, ShardkvReply>(
    {
      kind: 'shardkv',
      gid,
      options,
      machine,
      calls: shardkvCalls,
      overloaded: { type: 'overloaded' },
      ownMetrics: ({ traffic, events, nowMicros }) =>
        shardkvSources({
          status: heldFor(READING_MS, () => machine.status()),
          shardCount: () => machine.config()?.shards.length ?? 0,
          shards: events.shards,
          traffic,
          nowMicros,
        }),
      addresses,
      isJoining: found !== null,
      createApp: parts =>
        createShardkvApp({
          ...parts,
          gateway: createGateway({
            ...parts.gatewayOptions,
            groups: () => machine.config()?.groups ?? {},
            movedSince: (num, other) => addresses.movedSince(num, other),
          }),
          describe: key => places.of(key),
          cluster: () => places.cluster(),
        }),
    },
    life,
  )
  life.log('info', 'serving', { url: options.advertise, gid, replica })
  const hasJoined = Object.hasOwn(machine.config()?.groups ?? {}, String(gid))
  const known = { node, options, addresses, found, hasJoined, log: life.log }
  return withDuties(node, dutiesOf({ ...known, hasMoves: () => machine.hasMoves() }))
}

/** What it tells the shardmasters by itself, until they know it. */
function dutiesOf(of: {
  readonly node: Omit<StartedNode<never, never>, 'host' | 'peers'>
  readonly options: ShardkvOptions
  readonly addresses: Addresses
  readonly found: Found | null
  readonly hasJoined: boolean
  readonly hasMoves: () => boolean
  readonly log: Log
}): readonly Duty[] {
  const { node, options, addresses, found, hasJoined, hasMoves, log } = of
  const hearing = startHearingAddresses({
    asker: options,
    addresses,
    status: node.status,
    hasMoves,
  })
  if (!options.autoJoin && found === null) return [hearing]
  const urlOf = (master: number) => addresses.of(0)?.[master] || null
  const masters = openMasters({ ...node, options, urlOf })
  const duties: Duty[] = [hearing, { stop: () => masters.close() }]
  if (options.autoJoin) {
    // A group that was found is in the configuration, whatever this replica has on its disk.
    const isIn = hasJoined || found !== null
    duties.push(startAutoJoin({ masters, addresses, options, log, hasJoined: isIn }))
  }
  if (found !== null) {
    const { gid } = options
    duties.push(startTellingAddress({ gid, options, node, addresses, masters, found, log }))
  }
  return duties
}

await live(nameOf(argv, 'shardkv'), start)
