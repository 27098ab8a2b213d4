// The one name by which people know a node or a machine.
//
// A node is called by its process name, as in its log: `kv1a`, `kv1-m2`. A machine is called by its
// name in the registry, or by its host in a cluster without agents. A dead node cannot report its
// name, so the name is derived by the rule with which the agents assign it.

import type { Address } from '../../server/base/contract.ts'
import { hostnameOf } from '../../server/network/links/report.ts'
import {
  groupUrlAt,
  portIndexOf,
  processName,
  urlAt,
} from '../../server/shardmaster/fleet/ports.ts'
import { type MachineRecord, SERVICES } from '../../server/shardmaster/fleet/registry.ts'
import type { NameOf } from '../../server/shardmaster/members/survival.ts'
import type { NodeStatus } from './node-status.ts'

/** `name` is the name that the node reported, or that a flag gave it. */
export type NamedNode = {
  readonly url: string
  readonly gid?: number | undefined
  readonly name?: string | undefined
}

export type NamedMachine = Pick<MachineRecord, 'name' | 'host' | 'basePort' | 'state' | 'replicas'>

/** Looks up names by base URL. */
export class Names {
  private readonly nodes = new Map<string, string>()
  private readonly machines = new Map<string, string>()
  private readonly registry: readonly NamedMachine[]

  constructor(nodes: readonly NamedNode[], machines: readonly NamedMachine[] = []) {
    this.registry = machines
    // A machine may have taken over the address of a retired one.
    for (const one of machines) if (one.state === 'retired') this.addMachine(one)
    for (const one of machines) if (one.state !== 'retired') this.addMachine(one)
    const derived = ({ url, gid }: NamedNode): string | null =>
      gid === undefined ? null : processName(gid, this.machine(url))
    const isDeployment = nodes.some(node => node.name === derived(node))
    for (const node of nodes) {
      const name =
        givenName(node.name) ?? this.nodes.get(node.url) ?? (isDeployment ? derived(node) : null)
      if (name !== null) this.nodes.set(node.url, name)
    }
    this.dropAmbiguous(new Set(nodes.map(({ url }) => url)))
  }

  /** The process name, or host and port if the node has no name of its own. */
  node(url: string): string {
    return this.nodes.get(url) ?? (URL.canParse(url) ? new URL(url).host : url)
  }

  /** The process name of a present or future replica, or GROUP/REPLICA if it has none. */
  replica({ gid, replica, url }: Address & { readonly url: string }): string {
    return this.inGroup(gid, url) ?? `${gid}/${replica}`
  }

  /** The process name of the group's past, present or future replica at `url`, if it has one. */
  inGroup(gid: number, url: string): string | null {
    const known = this.nodes.get(url)
    if (known !== undefined) return known
    const { registry } = this
    const machine = registry.findLast(one => groupUrlAt(one, gid, registry) === url)
    return machine === undefined ? null : processName(gid, machine.name)
  }

  /** Names a group's replicas, given lists of their URLs by id. */
  replicas(gid: number, ...lists: readonly (readonly string[])[]): NameOf {
    return replica => {
      const url = lists.map(urls => urls[replica]).find(Boolean) ?? ''
      return this.replica({ gid, replica, url })
    }
  }

  /** The machine that runs the node or service at `url`. */
  machine(url: string): string {
    return this.machines.get(url) ?? hostnameOf(url)
  }

  /** Whether `url` is that of a node or a service on a machine of the registry. */
  isRegistered(url: string): boolean {
    return this.machines.has(url)
  }

  private addMachine(machine: NamedMachine): void {
    for (const listener of ['agent', ...SERVICES] as const)
      this.machines.set(urlAt(machine, listener), machine.name)
    for (const entry of machine.replicas) {
      const url = urlAt(machine, portIndexOf(entry))
      this.machines.set(url, machine.name)
      this.nodes.set(url, processName(entry.gid, machine.name))
    }
  }

  private dropAmbiguous(urls: ReadonlySet<string>): void {
    const firstUrls = new Map<string, string>()
    for (const url of urls) {
      const name = this.node(url)
      const first = firstUrls.get(name)
      if (first === undefined) firstUrls.set(name, url)
      else for (const one of [first, url]) this.nodes.delete(one)
    }
  }
}

/** The name of a replica that responds. */
export function ownName({ name, gid, replica }: NodeStatus): string {
  return givenName(name) ?? `${gid}/${replica}`
}

/** A node without --name reports its listen address, which may be 0.0.0.0 on all machines. */
function givenName(name: string | null | undefined): string | null {
  return name && !/^\S*:\d+$/.test(name) ? name : null
}

export { hostnameOf, processName }
