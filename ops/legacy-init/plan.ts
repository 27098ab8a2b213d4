// What a deployment's admin folder knows about its cluster, kept as admin/cluster.json. The files
// for shardctl, the backup job and Prometheus are derived from it.
//
// The cluster's registry is the list of machines. The plan holds its last known copy, for commands
// that run while the cluster is down, and the machines that have a folder but have not started yet.

import * as z from 'zod'
import { Refusal } from '../../server/process/lifecycle.ts'
import { GROUP_PORTS, urlAt } from '../../server/shardmaster/fleet/ports.ts'
import { SERVICES, type Service } from '../../server/shardmaster/fleet/registry.ts'
import type { FleetView } from '../../server/shardmaster/fleet/view.ts'
import { machineNamed } from '../deploy/agents.ts'
import { isFolderName, parseHost } from '../provision/flag-kinds.ts'

const gid = z.int().min(0).max(GROUP_PORTS)
const host = z.string().refine(text => parseHost(text) === text)

const settings = {
  cluster: z.string(),
  /** The base port that new machines get. */
  basePort: z.int(),
  shards: z.int(),
  /** Validity of new certificates. */
  days: z.int(),
  /** Further names in every new certificate. Absent without any, for earlier releases. */
  aliases: z.array(host).optional(),
  bind: z.string().nullable(),
  /** Group ids are not used twice. */
  lastGid: z.int(),
}

const machine = z.strictObject({
  /** Also the name of its folder. */
  name: z.string().refine(isFolderName),
  host,
  basePort: z.int(),
  zone: z.string(),
  isFilled: z.boolean(),
  /** The groups of which it has a replica, or is about to get one. */
  gids: z.array(z.int().min(0)),
  /** By gid, for those above 99 that it runs. Absent without any, for earlier releases. */
  portIndexes: z.record(z.string(), gid).optional(),
  services: z.array(z.enum(SERVICES)),
  /** The registry's revision when it was listed. An earlier retirement was of a namesake. */
  since: z.int(),
})

const managedPlan = z.strictObject({
  format: z.literal(2),
  ...settings,
  /** The registry's revision when the cluster last responded. */
  revision: z.int(),
  machines: z.array(machine),
})

const unmanagedReplica = z.strictObject({
  gid,
  /** Null: the cluster assigns it, and the node looks it up by its address. */
  id: z.int().nullable(),
  /** URLs by replica id with which the group was created; null for a replica that joins later. */
  bootstrap: z
    .strictObject({ peers: z.array(z.string()), shardmasters: z.array(z.string()) })
    .nullable(),
})

/** Written by release 0.3.0, whose machines have no agent: this is their only list. */
const unmanagedPlan = z.strictObject({
  format: z.literal(1),
  ...settings,
  /** The first one also runs the archive and the dashboard. */
  machines: z.array(z.strictObject({ host, replicas: z.array(unmanagedReplica) })),
})

export const PLAN = z.discriminatedUnion('format', [unmanagedPlan, managedPlan])

export type Plan = z.infer<typeof PLAN>
export type ManagedPlan = z.infer<typeof managedPlan>
export type UnmanagedPlan = z.infer<typeof unmanagedPlan>
export type Machine = z.infer<typeof machine>
export type UnmanagedMachine = UnmanagedPlan['machines'][number]

/** The machines of a plan of either format. */
export function machinesOf(plan: Plan): readonly Machine[] {
  if (plan.format === 2) return plan.machines
  return plan.machines.map(({ host, replicas }, index) => ({
    name: host,
    host,
    basePort: plan.basePort,
    zone: '',
    isFilled: false,
    gids: replicas.map(({ gid }) => gid),
    services: index === 0 ? [...SERVICES] : [],
    since: 0,
  }))
}

export function machineOf(plan: Plan, name: string): Machine {
  return machineNamed(machinesOf(plan), name)
}

export function gidsOf(plan: Plan): readonly number[] {
  return [...new Set(machinesOf(plan).flatMap(({ gids }) => gids))].sort((a, b) => a - b)
}

/** The port indexes of the machine's replicas, as far as the cluster has assigned them. */
export function portIndexesOn(
  machine: Machine,
  gids: readonly number[] = machine.gids,
): readonly number[] {
  return gids.flatMap(gid => (gid <= GROUP_PORTS ? gid : (machine.portIndexes?.[gid] ?? [])))
}

/** The group's base URL on the machine; null for an id above 99 that the machine does not run. */
export function urlOn(machine: Machine, gid: number): string | null {
  const [index] = portIndexesOn(machine, [gid])
  return index === undefined ? null : urlAt(machine, index)
}

/** The machine's replica id in a group that has these base URLs; -1 if it has none. */
export function replicaOn(machine: Machine, gid: number, urls: readonly string[] = []): number {
  const url = urlOn(machine, gid)
  return url === null ? -1 : urls.indexOf(url)
}

export function groupUrls(plan: Plan, gid: number): string[] {
  return machinesOf(plan).flatMap(one => (one.gids.includes(gid) ? (urlOn(one, gid) ?? []) : []))
}

/** One shardkv node of each machine that has one. */
export function endpointUrls(plan: Plan): readonly string[] {
  return machinesOf(plan).flatMap(one => {
    const first = portIndexesOn(one).find(index => index > 0)
    return first === undefined ? [] : [urlAt(one, first)]
  })
}

/** Falls back to the first machine while the service is assigned to none. */
export function serviceUrl(plan: Plan, service: Service): string {
  const machines = machinesOf(plan)
  const machine = machines.find(({ services }) => services.includes(service)) ?? machines[0]
  if (machine === undefined) throw new Refusal('the deployment has no machine')
  return urlAt(machine, service)
}

/**
 * Updates the plan from the registry. A machine leaves the plan only by its retirement: one that the
 * registry lacks may not have started yet, or the shardmasters may still be learning it back.
 */
export function withFleet(plan: ManagedPlan, fleet: FleetView): ManagedPlan {
  const records = fleet.machines.filter(({ name }) => isFolderName(name))
  const assigned = records.flatMap(({ state, services }) => (state === 'retired' ? [] : services))
  const names = new Set([...plan.machines, ...records].map(({ name }) => name))
  const machines = [...names].flatMap((name): Machine[] => {
    const listed = plan.machines.find(one => one.name === name)
    const namesakes = records.filter(one => one.name === name)
    // A machine that has lost its disk has two records, until the old one is retired.
    const current = namesakes.filter(({ state }) => state !== 'retired')
    const record = current.find(({ state }) => state === 'active') ?? current[0]
    if (record === undefined) {
      if (listed === undefined || namesakes.some(one => one.revision > listed.since)) return []
      return [{ ...listed, services: listed.services.filter(one => !assigned.includes(one)) }]
    }
    const { host, basePort, zone, isFilled } = record
    const running = current.flatMap(({ replicas }) => replicas.filter(one => one.order === 'run'))
    const gids = [...new Set(running.map(({ gid }) => gid))].sort((a, b) => a - b)
    const services = current.flatMap(one => one.services)
    const recorded = running.flatMap(({ gid, portIndex }) => (portIndex ? [[gid, portIndex]] : []))
    const ports = recorded.length > 0 && { portIndexes: Object.fromEntries(recorded) }
    const since = listed?.since ?? 0
    return [{ name, host, basePort, zone, isFilled, gids, ...ports, services, since }]
  })
  return { ...plan, revision: fleet.revision, machines }
}
