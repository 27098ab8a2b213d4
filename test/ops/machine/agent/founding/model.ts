// Served machines without I/O, and runs of `shardctl create` that advance one call at a time.

import {
  type CreateRequest,
  planRound,
  type Reply,
  type Round,
} from '../../../../../ops/machine/agent/founding/round.ts'
import {
  blankVolume,
  clusterOf,
  type Standing,
  withOrder,
} from '../../../../../ops/machine/agent/founding/volume.ts'
import { urlAt } from '../../../../../server/shardmaster/fleet/ports.ts'

export const REQUEST: CreateRequest = { shards: null, cluster: null, isDone: false }

export class ModelMachines {
  readonly standings: Standing[]
  readonly urls: readonly string[]
  /** Each machine that has ever held a founding, as `FOUNDING URL`. */
  readonly acceptances = new Set<string>()
  private lastId = 0

  constructor(count: number) {
    this.urls = Array.from({ length: count }, (_, at) => urlAt(addressAt(at), 'agent'))
    this.standings = this.urls.map((_, at) => this.blank(at))
  }

  get replies(): Reply[] {
    return this.urls.map((url, at) => ({ url, standing: this.standings[at] }))
  }

  /** By machine: the id of its cluster, or null. */
  get clusters(): readonly (string | null)[] {
    return this.standings.map(({ volume }) => clusterOf(volume)?.id ?? null)
  }

  set(at: number, fields: Partial<Standing>): void {
    this.standings[at] = { ...this.standings[at], ...fields }
  }

  wipe(at: number): void {
    this.standings[at] = this.blank(at)
  }

  /** Pauses before each call. `asked`: the machines in the order of their replies. Null: an order failed. */
  *run(request = REQUEST, asked = [...this.urls.keys()]): Generator<void, Round | null> {
    const replies: Reply[] = []
    for (const at of asked) {
      yield
      replies[at] = this.replies[at]
    }
    const round = planRound(replies, request, {
      coordinator: 'm0',
      newId: `cluster-${++this.lastId}`,
    })
    for (const { url, order } of round.type === 'planned' ? round.orders : []) {
      yield
      const at = this.urls.indexOf(url)
      const volume = withOrder(this.standings[at].volume, order)
      if (volume === null) return null
      this.set(at, { volume })
      this.acceptances.add(`${order.founding.id} ${url}`)
    }
    return round
  }

  /** One undisturbed round, which is killed after `callsMax` calls. */
  create(request: Partial<CreateRequest> = {}, callsMax = Number.POSITIVE_INFINITY): Round | null {
    const run = this.run({ ...REQUEST, ...request })
    for (let calls = 0; calls <= callsMax; calls++) {
      const step = run.next()
      if (step.done) return step.value
    }
    return null
  }

  /** Lets the shardmasters send orders to every machine. */
  admitAll(): void {
    for (const [at, { volume }] of this.standings.entries())
      this.set(at, { isAdmitted: true, isLive: true, shardmasters: volume.shardmasters })
  }

  private blank(at: number): Standing {
    const volume = blankVolume(`volume-${++this.lastId}`)
    const agent = { isAdmitted: false, isLive: false, shardmasters: [] }
    return { ...agent, volume, address: addressAt(at), join: this.urls, seeker: null }
  }
}

function addressAt(at: number): Standing['address'] {
  return { name: `m${at}`, host: `m${at}.test`, basePort: 4100, zone: '' }
}
