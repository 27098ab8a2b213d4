// Finds this machine among the names of --join, so that all machines can run the same command.

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { formatHostPort } from '../../../../server/process/flag-values.ts'
import { Refusal } from '../../../../server/process/lifecycle.ts'
import { transient } from '../../../../server/process/transient.ts'
import type { Place } from '../../../../server/shardmaster/fleet/ports.ts'
import { BASE_PORT } from '../../provision/flag-kinds.ts'
import type { MachineFile } from '../folder.ts'
import type { ServeOptions } from './serve-flags.ts'

export type OwnAddress = Pick<MachineFile, 'name' | 'host' | 'basePort'>

/** What the system knows of this machine. `resolve` gives no addresses for an unknown name. */
export type Network = {
  readonly hostname: () => string
  readonly addresses: () => readonly string[]
  readonly resolve: (host: string) => Promise<readonly string[]>
}

type Options = Pick<ServeOptions, 'join' | 'host' | 'basePort'>

const SYSTEM: Network = {
  hostname,
  addresses: () =>
    Object.values(networkInterfaces()).flatMap(all => all?.map(one => one.address) ?? []),
  resolve: async host =>
    (await lookup(host, { all: true }).catch(() => [])).map(one => one.address),
}

/** The machines of --join. Refuses a list that has one twice. */
export function joinPlaces({
  join,
  basePort = BASE_PORT,
}: Omit<Options, 'host'>): readonly Place[] {
  const places = join.map(one => ({ host: one.host, basePort: one.basePort ?? basePort }))
  const twice = places.map(placeText).find((text, at, all) => all.indexOf(text) !== at)
  if (twice !== undefined) throw new Refusal(`--join names ${twice} twice`)
  return places
}

/** Refuses unless the flags and the system name exactly one machine. */
export async function findOwnAddress(options: Options, network = SYSTEM): Promise<OwnAddress> {
  const places = joinPlaces(options)
  const host = options.host ?? (await findHost([...new Set(places.map(one => one.host))], network))
  const ports = places.filter(one => one.host === host).map(one => one.basePort)
  if (options.basePort === undefined && ports.length > 1)
    throw new Refusal(`--base-port is required: --join has ${ports.length} machines on ${host}`)
  const basePort = options.basePort ?? ports[0] ?? BASE_PORT
  return { name: machineName({ host, basePort }, places), host, basePort }
}

/** A machine's name is its host, with the base port if --join has another machine on that host. */
export function machineName({ host, basePort }: Place, places: readonly Place[]): string {
  const isShared = places.some(one => one.host === host && one.basePort !== basePort)
  return isShared ? `${host}-${basePort}` : host
}

export function placeText({ host, basePort }: Place): string {
  return formatHostPort({ host, port: basePort })
}

async function findHost(hosts: readonly string[], network: Network): Promise<string> {
  const own = network.hostname().toLowerCase()
  // The host name decides first, since a pod's name may not resolve until some time after its start.
  const [named, ...namesakes] = hosts.filter(
    host => isIP(host) === 0 && (`${host}.`.startsWith(`${own}.`) || own.startsWith(`${host}.`)),
  )
  if (named !== undefined && namesakes.length === 0) return named
  const resolved = await Promise.all(hosts.map(network.resolve))
  const addresses = network.addresses()
  const found = hosts.filter((_, at) => resolved[at]?.some(one => addresses.includes(one)))
  if (found.length > 1)
    throw new Refusal(`--host is required: ${found.join(' and ')} of --join are this machine`)
  if (found[0] !== undefined) return found[0]
  const text = `--host is required: no name of --join is this machine (${own})`
  const unknown = hosts.filter((_, at) => resolved[at]?.length === 0)
  const unresolved = unknown.length === 0 ? '' : `; cannot resolve ${unknown.join(', ')}`
  // At boot the machine may not have its address yet.
  throw transient(new Refusal(text + unresolved))
}
