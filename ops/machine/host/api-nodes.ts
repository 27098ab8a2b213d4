// The addresses to which the API port relays: replicas, the archive and agents. They come from the
// configuration and the registry, which only admins and admitted machines change. A caller's text
// selects one of them, and is never dialled itself.

import { decodeOrNull } from '../../../server/client/shardmaster/config-decode.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { fleetView } from '../../../server/shardmaster/fleet/view.ts'
import { urlOfTarget } from '../../cluster-state/membership/target-file.ts'
import { CHANGES_PATH } from '../../monitoring/health/recorded.ts'

export type OwnNodesOptions = {
  /** The addresses from the host's plan, which need no lookup and so no shardmaster. */
  readonly planned: () => readonly string[]
  /** The JSON of a route, from a node of that kind; null if none serves it. */
  readonly read: (kind: 'any' | 'shardmasters', path: string) => Promise<unknown>
}

/** The shortest time between lookups, since anyone can ask for an unknown address. */
const LOOKUP_MS = 500
/** How long a lookup vouches for an address. The result of the last one stays while lookups fail. */
const VALID_MS = 10_000

export class OwnNodes {
  private readonly planned: OwnNodesOptions['planned']
  private readonly lists: readonly AddressList[]
  private readonly dashboards: AddressList
  private plan: { readonly urls: readonly string[]; readonly hosts: Hosts } | null = null

  constructor({ planned, read }: OwnNodesOptions) {
    this.planned = planned
    this.dashboards = new AddressList(
      () => read('any', '/v1/targets'),
      targets => listedIn(targets, true),
    )
    this.lists = [
      new AddressList(() => read('any', '/v1/targets'), listedIn),
      new AddressList(
        () => read('shardmasters', '/v1/machines?history=0&stale=true'),
        registeredIn,
      ),
    ]
  }

  /** The base URL of the cluster's process at `HOST:PORT`; null if there is none. */
  async find(host: string, path = ''): Promise<string | null> {
    // A dashboard's pages need its own origin, so only the route of `shardctl health` is relayed.
    if (path === CHANGES_PATH) return (await this.dashboards.find(host)) ?? null
    const urls = this.planned()
    if (this.plan?.urls !== urls) this.plan = { urls, hosts: hostsOf(urls) }
    let found = this.plan.hosts.get(host)
    for (const list of this.lists) found ??= await list.find(host)
    return found ?? null
  }
}

/** `HOST:PORT` → base URL. */
type Hosts = ReadonlyMap<string, string>
type Decode = (json: unknown) => readonly string[] | null

class AddressList {
  private readonly read: () => Promise<unknown>
  private readonly decode: Decode
  private hosts: Hosts = new Map()
  private readAt = Number.NEGATIVE_INFINITY
  private reading: Promise<void> | null = null

  constructor(read: () => Promise<unknown>, decode: Decode) {
    this.read = read
    this.decode = decode
  }

  async find(host: string): Promise<string | undefined> {
    if (performance.now() - this.readAt >= (this.hosts.has(host) ? VALID_MS : LOOKUP_MS)) {
      this.reading ??= this.refresh().finally(() => {
        this.readAt = performance.now()
        this.reading = null
      })
      await this.reading
    }
    return this.hosts.get(host)
  }

  private async refresh(): Promise<void> {
    const urls = this.decode(await this.read())
    if (urls !== null) this.hosts = hostsOf(urls)
  }
}

function hostsOf(urls: readonly string[]): Hosts {
  const valid = urls.filter(url => URL.canParse(url))
  return new Map(valid.map(url => [new URL(url).host, url]))
}

/** The dashboards, or else the newest replicas, those of groups that are leaving, and the archive. */
function listedIn(targets: unknown, areDashboards = false): readonly string[] | null {
  if (!Array.isArray(targets)) return null
  return targets
    .filter(({ labels }) => (labels.role === 'dashboard') === areDashboards)
    .map(urlOfTarget)
}

/** The agents, and the replicas that run outside the configuration, as a recovery may need them. */
function registeredIn(json: unknown): readonly string[] | null {
  const fleet = decodeOrNull(fleetView, json)
  if (fleet === null) return null
  return fleet.machines
    .filter(({ state }) => state !== 'retired')
    .flatMap(machine => [
      urlAt(machine, 'agent'),
      ...machine.replicas.map(entry => urlAt(machine, portIndexOf(entry))),
    ])
}
