// A network of the run's own: a namespace with an address for each node, all on one bridge, on which
// the tool and its clients are too. Cuts are made on the bridge, all of one at once; other rules drop
// packets at their receiver.

import { existsSync, writeFileSync } from 'node:fs'
import { command, hasProgram } from './command.ts'

const HUB = '10.99.0.1'
const BRIDGE = 'hub'
/** Whether iptables sees what the bridge carries; each network namespace has its own. */
const BRIDGE_RULES = '/proc/sys/net/bridge/bridge-nf-call-iptables'

/** Arguments of an iptables rule for packets that come in. */
export type Rule = readonly string[]

export const hubAddress = HUB

/** Why networks cannot be cut here; null if they can. */
export function noCutReason(): string | null {
  if (!hasProgram('iptables-restore')) return 'needs iptables'
  return existsSync(BRIDGE_RULES) ? null : 'needs br_netfilter (modprobe br_netfilter)'
}

export class Network {
  private readonly addresses = new Map<string, string>()
  /** A node → the one in whose namespace it runs. */
  private readonly shared = new Map<string, string>()
  private readonly ruled = new Set<string>()
  private readonly names: string[] = []
  private readonly links: string[] = []

  /** One namespace for each name. */
  static async create(names: readonly string[]): Promise<Network> {
    const network = new Network()
    try {
      await ip(`link add name ${BRIDGE} type bridge`)
      await ip(`addr add ${HUB}/24 dev ${BRIDGE}`)
      await ip(`link set dev ${BRIDGE} up`)
      if (noCutReason() === null) writeFileSync(BRIDGE_RULES, '1')
      for (const [index, name] of names.entries()) await network.add(name, index)
      return network
    } catch (error) {
      await network.remove().catch(() => undefined) // what was not made cannot go
      throw error
    }
  }

  share(name: string, owner: string): void {
    this.shared.set(name, owner)
  }

  address(name: string): string {
    const address = this.addresses.get(this.shared.get(name) ?? name)
    if (address === undefined) throw new Error(`no network for ${name}`)
    return address
  }

  /** What a command begins with that is to run in there. */
  enter(name: string): readonly string[] {
    return ['nsenter', `--net=/run/netns/${this.shared.get(name) ?? name}`]
  }

  /**
   * Neither hears the other, clients hear both. Takes the place of the last cut in one step: at each
   * node by itself it took half a second on a busy machine, in which half of the ways were open.
   */
  async cut(pairs: readonly (readonly [string, string])[]): Promise<void> {
    const ways = pairs.flatMap(([a, b]) => [[a, b] as const, [b, a] as const])
    const rules = ways.map(([from, to]) => ['-s', this.address(from), '-d', this.address(to)])
    await restore([], {
      chain: 'FORWARD',
      rules: rules.map(rule => [...rule, '-j', 'DROP']),
    })
  }

  /** Replaces the rules of the nodes named. */
  async apply(rules: ReadonlyMap<string, readonly Rule[]>): Promise<void> {
    await Promise.all(
      [...rules].map(async ([name, list]) => {
        this.ruled.add(name)
        await restore(this.enter(name), { chain: 'INPUT', rules: list })
      }),
    )
  }

  async heal(): Promise<void> {
    await Promise.all([this.cut([]), this.apply(new Map([...this.ruled].map(name => [name, []])))])
    this.ruled.clear()
  }

  /**
   * Takes all namespaces away; processes in them are over by now. The links go first and by name:
   * those of a deleted namespace go whenever the kernel comes to it, which may be after the next
   * run has begun.
   */
  async remove(): Promise<void> {
    for (const link of [...this.links, BRIDGE]) await ip(`link del dev ${link}`)
    for (const name of this.names) await ip(`netns del ${name}`)
  }

  private async add(name: string, index: number): Promise<void> {
    const address = `10.99.0.${index + 11}`
    const link = `v${index}`
    await ip(`netns add ${name}`)
    this.names.push(name)
    await ip(`link add ${link} type veth peer name eth0 netns ${name}`)
    this.links.push(link)
    await ip(`link set dev ${link} master ${BRIDGE} up`)
    await ip(`-n ${name} addr add ${address}/24 dev eth0`)
    await ip(`-n ${name} link set dev eth0 up`)
    await ip(`-n ${name} link set dev lo up`)
    this.addresses.set(name, address)
  }
}

export function addRule(rules: Map<string, Rule[]>, name: string, rule: Rule): void {
  rules.set(name, [...(rules.get(name) ?? []), rule])
}

/** The rules of a chain in place of all that were there, in one step. */
async function restore(
  enter: readonly string[],
  { chain, rules }: { readonly chain: 'INPUT' | 'FORWARD'; readonly rules: readonly Rule[] },
): Promise<void> {
  const lines = rules.map(rule => `-A ${chain} ${rule.join(' ')}`)
  const input = ['*filter', `:${chain} ACCEPT`, ...lines, 'COMMIT', ''].join('\n')
  const [program = '', ...args] = [...enter, 'iptables-restore']
  await command(program, args, { input })
}

function ip(args: string): Promise<string> {
  return command('ip', args.split(' '))
}
