// What an agent reports to the shardmasters, and the orders that it gets in response.

import type { ReplicaStatus } from '../../base/status.ts'
import type { MachineAddress, MachineRecord, Service } from './registry.ts'

export const REPORT_EVERY_MS = 1_000

/** The part of a replica's status that the controller needs. */
export type ReplicaObservation = Pick<
  ReplicaStatus,
  'incarnation' | 'role' | 'formation' | 'members'
> & {
  /** The number of its newest configuration; null before the first. */
  readonly config: number | null
  /** The configuration whose seats and addresses are in effect; missing if that is `config`. */
  readonly membersConfig?: number
  readonly clusterVersion: number
  readonly decided: number
  /** The last slot that is flushed to its store. */
  readonly durable: number
  /** The size of its shards. */
  readonly bytes: number
  /** The bytes of a snapshot or a copy of a store that it has received so far. */
  readonly receivedBytes: number
  /** It holds no shard, no frozen or kept copy, and no undecided transaction. */
  readonly isEmpty: boolean
  /** It serves nothing until an operator has recovered its group. */
  readonly needsRecovery: boolean
}

/** What a restart cannot cure: a port in use, I/O errors, or a read-only file system. */
export const OBSTACLES = ['port', 'io', 'read-only'] as const
export type Obstacle = (typeof OBSTACLES)[number]

/** A replica that has a process or a directory on the machine. */
export type ReportedReplica = {
  readonly gid: number
  readonly replica: number
  readonly since: number
  readonly state: 'running' | 'stopped' | 'set-aside'
  /** Falls to 0 after 15 minutes without one. */
  readonly uncleanExits: number
  /** The cause of its last exit, until it runs steadily again. */
  readonly obstacle?: Obstacle
  /** Null unless the process has responded since the previous report. */
  readonly observed: ReplicaObservation | null
}

export type ReportedService = {
  readonly service: Service
  readonly isRunning: boolean
  readonly uncleanExits: number
  readonly obstacle?: Obstacle
  /** The base URLs of the service's other copies whose whole history it has. Absent means none. */
  readonly copiedFrom?: readonly string[]
}

/** Where a service tells its agent its `copiedFrom`. */
export const COPIES_PATH = '/v1/copies'

/** The base URL of each service's longest-serving copy and, if it has several, of all of them. */
export type ServiceUrls = Readonly<
  Record<Service, string | null> & Partial<Record<`${Service}s`, readonly string[]>>
>

/** The base URLs of a service's copies, the longest-serving first. */
export function urlsOf(services: ServiceUrls, service: Service): readonly string[] {
  return services[`${service}s`] ?? [services[service] ?? []].flat()
}

/** The one-time orders in a folder from `init`, `add`, `replace` or `convert`. */
export type FirstStart = {
  /** Started without admission. `founders`: the group's base URLs by replica id. */
  readonly replicas: readonly {
    readonly gid: number
    readonly replica: number
    readonly founders: readonly string[]
  }[]
  readonly services: readonly Service[]
  /** The name of the machine that this one replaces, which may be its own. */
  readonly replaces: string | null
}

export type MachineReport = MachineAddress & {
  readonly id: string
  /** Random for each start of the agent, which tells it from a copy of its folder. */
  readonly boot: string
  readonly isFilled: boolean
  /** Sent until the machine is admitted. */
  readonly firstStart: FirstStart | null
  /** The record in its last orders, from which shardmasters that have lost data learn it back. */
  readonly record: MachineRecord | null
  /** The retired ids in its last orders, for the same purpose. */
  readonly retired: readonly string[]
  readonly replicas: readonly ReportedReplica[]
  readonly services: readonly ReportedService[]
  readonly freeBytes: number
  readonly totalBytes: number
  /** The directories in `data/kept/`, which only an operator deletes. Absent means none. */
  readonly keptDirectories?: number
  /** The machine does not serve its API port. Absent means that it does. */
  readonly isApiPortClosed?: boolean
  /** For how long its probe for rollouts has failed. Absent while it is ready. */
  readonly unreadyMs?: number
  /** An operator has waived something that this probe waits for. */
  readonly isOverridden?: boolean
  /** A served machine cannot use its latest secret or certificate, and keeps the previous ones. */
  readonly hasStaleCredentials?: boolean
  /** Absent until its API port is asked to relay. */
  readonly relayed?: RelayCounts
  readonly wallMs: number
  /** When its certificate expires, in ms since 1970. */
  readonly certificateEnd: number
  readonly version: string
}

/** All that an agent needs to run its machine. It keeps the last one on disk. */
export type Assignment = {
  readonly record: MachineRecord
  /** Base URLs by replica id of the shardmasters and of each group in `record`, by gid. */
  readonly groups: Readonly<Record<string, readonly string[]>>
  readonly services: ServiceUrls
  /** The most recently retired ids. */
  readonly retired: readonly string[]
  /** The groups that have yet to replace a replica of its former disk. Absent if there are none. */
  readonly awaited?: readonly number[]
}

/** `reason` is one sentence, which names what to do. */
export type Orders =
  | { readonly type: 'assigned'; readonly assignment: Assignment }
  /** The shardmaster must reach this very agent at its address, and repeat the request. */
  | { readonly type: 'unverified' }
  /** Not admitted yet. The agent goes on as if no shardmaster had responded. */
  | { readonly type: 'waiting'; readonly reason: string }
  /** Retired, or another agent responds at its address. The agent stops all and deletes nothing. */
  | { readonly type: 'refused'; readonly reason: string }

/** What an agent responds to `GET /v1/agent`. */
export type AgentIdentity = Pick<MachineReport, 'name' | 'id' | 'boot'>

/** What a shardmaster has found at the address in a report, after the response `unverified`. */
export type Verification =
  | ({ readonly type: 'reached' } & AgentIdentity)
  | { readonly type: 'failed'; readonly cause: string }

/** The leader's soft state about a machine. Times are µs of its monotonic clock. */
export type Contact = { readonly report: MachineReport; readonly at: number }

export const RELAY_RESULTS = ['passed', 'refused', 'failed'] as const
/** The requests that an API port was asked to relay since it opened. */
export type RelayCounts = Readonly<Record<(typeof RELAY_RESULTS)[number], number>>
