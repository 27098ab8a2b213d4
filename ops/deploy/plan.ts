// Which replicas run on which machine, and on which ports. Kept as admin/cluster.json; everything
// else in a deployment's folder but its secrets is derived from it.

import { isIPv6 } from 'node:net'
import * as z from 'zod'
import { formatHostPort } from '../../server/process/flag-values.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { parseBaseUrl } from '../../server/shardmaster/base-url.ts'

/** Each has a port between base + 100 and the archive's. */
export const GROUPS_MAX = 99
export const REPLICAS_MAX = 9

const replica = z.strictObject({
  gid: z.int().min(0).max(GROUPS_MAX),
  /** Null: the cluster assigns it, and the node looks it up by its address. */
  id: z.int().nullable(),
  /** URLs by replica id with which the group was created; null for a replica that joins later. */
  bootstrap: z
    .strictObject({ peers: z.array(z.string()), shardmasters: z.array(z.string()) })
    .nullable(),
})
const host = z.string().refine(text => parseHost(text) === text)
const machine = z.strictObject({ host, replicas: z.array(replica) })

export const PLAN = z.strictObject({
  format: z.literal(1),
  cluster: z.string(),
  basePort: z.int(),
  shards: z.int(),
  /** Validity of new certificates. */
  days: z.int(),
  bind: z.string().nullable(),
  /** Group ids are not used twice. */
  lastGid: z.int(),
  /** The first one also runs the archive and the dashboard. */
  machines: z.array(machine),
})

export type Plan = z.infer<typeof PLAN>
export type Machine = z.infer<typeof machine>
/** A group id, 0 for the shardmasters, or one of the two services. */
export type Service = number | 'archive' | 'dashboard'

/** One spelling of a host at which a replica may be, without brackets; null if it is none. */
export function parseHost(text: string): string | null {
  const bare = text.replace(/^\[(.*)\]$/, '$1')
  if (!isIPv6(bare) && !/^[\w.-]+$/.test(bare)) return null
  const url = `https://${formatHostPort({ host: bare, port: 1 })}`
  if (parseBaseUrl(url) === null || !URL.canParse(url)) return null
  return new URL(url).hostname.replace(/^\[|\]$/g, '')
}

export function portOf({ basePort }: Plan, service: Service): number {
  if (typeof service === 'string') return basePort + { archive: 200, dashboard: 300 }[service]
  return basePort + (service === 0 ? 1 : 100 + service)
}

export function urlOf(plan: Plan, host: string, service: Service): string {
  return `https://${formatHostPort({ host, port: portOf(plan, service) })}`
}

export function serviceUrl(plan: Plan, service: 'archive' | 'dashboard'): string {
  return urlOf(plan, plan.machines[0]?.host ?? '', service)
}

export function groupUrls(plan: Plan, gid: number): string[] {
  const members = plan.machines.filter(({ replicas }) => replicas.some(one => one.gid === gid))
  return members.map(({ host }) => urlOf(plan, host, gid))
}

/** One shardkv node of each machine that has one. */
export function endpointUrls(plan: Plan): readonly string[] {
  return plan.machines.flatMap(({ host, replicas }) => {
    const first = replicas.find(({ gid }) => gid > 0)
    return first === undefined ? [] : [urlOf(plan, host, first.gid)]
  })
}

export function machineOf({ machines }: Plan, host: string): Machine {
  const found = machines.find(one => one.host === host)
  if (found !== undefined) return found
  throw new Refusal(`there is no machine ${host}, only ${machines.map(one => one.host).join(', ')}`)
}

export type NewGroups = {
  readonly hosts: readonly string[]
  readonly count: number
  /** Replicas per group. */
  readonly size: number
  /** By replica id; null: they are placed too. */
  readonly shardmasters: readonly string[] | null
}

/** Deals the replicas of new groups to new machines in turn, so no machine has two of one group. */
export function withGroups(plan: Plan, { hosts, count, size, shardmasters }: NewGroups): Plan {
  if (size > hosts.length) {
    throw new Refusal(
      `${size} replicas per group need ${size} machines: name more, or set --replicas`,
    )
  }
  const lastGid = plan.lastGid + count
  if (lastGid > GROUPS_MAX) throw new Refusal(`group ids end at ${GROUPS_MAX}`)
  const gids = Array.from({ length: count }, (_, index) => plan.lastGid + 1 + index)
  if (shardmasters === null) gids.unshift(0)
  const machines = hosts.map((host): Machine => ({ host, replicas: [] }))
  let masters = shardmasters
  for (const [index, gid] of gids.entries()) {
    const first = (index * size) % machines.length
    const members = [...machines, ...machines].slice(first, first + size)
    const peers = members.map(({ host }) => urlOf(plan, host, gid))
    masters ??= peers
    const bootstrap = { peers, shardmasters: [...masters] }
    for (const [id, { replicas }] of members.entries()) replicas.push({ gid, id, bootstrap })
  }
  const idle = machines.find(({ replicas }) => replicas.length === 0)
  if (idle !== undefined) throw new Refusal(`${idle.host} would run nothing: raise --groups`)
  return { ...plan, lastGid, machines: [...plan.machines, ...machines] }
}

/** Each new machine gets one more replica of each of these groups. */
export function withReplicas(plan: Plan, hosts: readonly string[], gids: readonly number[]): Plan {
  for (const gid of gids) {
    const { length } = groupUrls(plan, gid)
    if (length === 0) throw new Refusal(`there is no group ${gid}`)
    if (length + hosts.length > REPLICAS_MAX) {
      throw new Refusal(`group ${gid} would have more than ${REPLICAS_MAX} replicas`)
    }
  }
  const replicas = gids.map(gid => ({ gid, id: null, bootstrap: null }))
  return { ...plan, machines: [...plan.machines, ...hosts.map(host => ({ host, replicas }))] }
}
