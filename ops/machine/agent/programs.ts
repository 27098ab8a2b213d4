// The flags of a machine's processes. Paths are relative to its folder.

import { isIP } from 'node:net'
import type { ReplicaStatus } from '../../../server/base/status.ts'
import { ALL_ADDRESSES } from '../../../server/process/address-families.ts'
import { formatHostPort } from '../../../server/process/flag-values.ts'
import type { PlannedReplica } from '../../../server/shardmaster/fleet/agent-plan.ts'
import {
  type Listener,
  portIndexOf,
  portOf,
  urlAt,
} from '../../../server/shardmaster/fleet/ports.ts'
import type { Service } from '../../../server/shardmaster/fleet/registry.ts'
import { processName } from '../../cluster-state/names.ts'
import { replicaName } from './directories.ts'
import { FILES, type MachineFile } from './folder.ts'

/** A subcommand of `shardglass` with its flags. */
export type Program = {
  readonly command: string
  readonly flags: Readonly<Record<string, string | number | true>>
}

/** `shardmasters`: base URLs by replica id. */
export type Surroundings = {
  readonly machine: MachineFile
  readonly id: string
  readonly shardmasters: readonly string[]
  /** The base URLs of all groups that the agent knows, by gid. */
  readonly groups: Readonly<Record<string, readonly string[]>>
}

export function listenAddress(
  machine: Pick<MachineFile, 'host' | 'basePort' | 'bind'>,
  listener: Listener,
): { readonly host: string; readonly port: number } {
  const { bind, host } = machine
  // Many machines resolve their own name to a loopback address, which others cannot reach.
  const own = isIP(host) !== 0 || host === 'localhost' ? host : ALL_ADDRESSES
  return { host: bind ?? own, port: portOf(machine, listener) }
}

export function replicaProgram(
  { machine, id, shardmasters }: Surroundings,
  planned: Pick<PlannedReplica, 'gid' | 'portIndex' | 'replica' | 'peers' | 'isLearner'>,
): Program {
  const { gid, replica, peers, isLearner } = planned
  const name = replicaName(gid)
  const flags = {
    cluster: machine.cluster,
    name: processName(gid, machine.name),
    'machine-id': id,
    ...(isLearner && ({ learner: true } as const)),
    replica,
    peers: withIds(peers),
    advertise: urlAt(machine, portIndexOf(planned)),
    'services-file': FILES.services,
    ...commonFlags(machine, portIndexOf(planned), name),
  }
  if (gid > 0)
    return { command: 'shardkv', flags: { ...flags, gid, shardmasters: withIds(shardmasters) } }
  // Any host is safe: a node sends its token only to a server with a certificate of the cluster.
  return { command: 'shardmaster', flags: { ...flags, shards: machine.shards, 'join-hosts': '*' } }
}

export function serviceProgram(surroundings: Surroundings, service: Service): Program {
  const { machine } = surroundings
  const flags = {
    shardmasters: knownShardmasters(surroundings),
    ...(service === 'archive' && {
      'listed-as': urlAt(machine, service),
      'services-file': FILES.services,
    }),
    ...commonFlags(machine, service, service),
    ...(service === 'dashboard' && {
      cluster: machine.cluster,
      'peer-url': urlAt(machine, service),
      'services-file': FILES.services,
    }),
  }
  return { command: service, flags }
}

/** The machine's own API port leads to the groups, wherever they and the shardmasters have moved. */
export function frontProgram(surroundings: Surroundings): Program {
  const { machine } = surroundings
  const { 'tokens-file': _, ...common } = commonFlags(machine, 'front', 'front')
  const flags = {
    shardmasters: knownShardmasters(surroundings),
    endpoints: urlAt(machine, 'api'),
    advertise: urlAt(machine, 'front'),
    'services-file': FILES.services,
    ...common,
  }
  return { command: 'front', flags }
}

export function argumentsOf({ command, flags }: Program): readonly string[] {
  return [
    command,
    ...Object.entries(flags).flatMap(([name, value]) =>
      value === true ? [`--${name}`] : [`--${name}`, `${value}`],
    ),
  ]
}

/**
 * Whether a replica must restart to reach its group. Until it has a configuration, it talks only to
 * the ids in its flags, and a recovery may have added the only one that has data. A replica that
 * hears a leader learns the others from it.
 */
export function missesPeer(
  { role, leader, slots, snapshot }: Pick<ReplicaStatus, 'role' | 'leader' | 'slots' | 'snapshot'>,
  startedAs: readonly string[],
  peers: readonly string[],
): boolean {
  const hasVote = role !== 'forming' && role !== 'stranger'
  if (hasVote || leader !== null || slots.applied > 0 || snapshot) return false
  const given = startedAs[startedAs.indexOf('--peers') + 1]?.split(',') ?? []
  return peers.some((url, id) => url !== '' && !given.some(one => one.startsWith(`${id}=`)))
}

function commonFlags(machine: MachineFile, listener: Listener, name: string): Program['flags'] {
  return {
    listen: formatHostPort(listenAddress(machine, listener)),
    data: `${FILES.data}/${name}`,
    'tokens-file': FILES.tokens,
    'peer-token-file': FILES.peerToken,
    'tls-cert': FILES.tlsCert,
    'tls-key': FILES.tlsKey,
    'tls-ca': FILES.tlsCa,
  }
}

export function knownShardmasters({ machine, shardmasters }: Surroundings): string {
  const known = shardmasters.filter(Boolean)
  return (known.length > 0 ? known : machine.seeds).join()
}

function withIds(urls: readonly string[]): string {
  return urls.flatMap((url, id) => (url === '' ? [] : [`${id}=${url}`])).join()
}
