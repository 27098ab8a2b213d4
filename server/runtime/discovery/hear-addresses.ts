// Every node asks others where all replicas are, now and then, and often while its group does not lead it: it may
// look for the others where they are no more, and they for it. Often, too, while its shards move: a group may adopt no
// configuration for minutes then, and so miss those that say where the other end of a move is. That question goes
// to one shardmaster: each costs both ends a new connection, and clients would wait behind dozens of them.

import type { ReplicaStatus } from '../../base/contract.ts'
import type { Duty } from '../../process/lifecycle.ts'
import type { Addresses, Places } from './addresses.ts'
import { type Asker, askMembers } from './ask-members.ts'
import { FallbackAddresses } from './fallback-addresses.ts'

export type HearingOptions = {
  readonly asker: Asker
  readonly addresses: Addresses
  readonly status: () => Pick<ReplicaStatus, 'isReady'>
  readonly hasMoves?: () => boolean
}

const LOOK_MS = 2_000
const ASK_MS = 30_000
/** Either way: nodes that were started together would ask together for ever. */
const SPREAD = 0.2

export function startHearingAddresses(options: HearingOptions): Duty {
  const hearing = new Hearing(options, performance.now())
  let isStopped = false
  const look = async (): Promise<void> => {
    await hearing.look(performance.now())
    if (!isStopped) timer = setTimeout(() => void look(), about(LOOK_MS))
  }
  let timer = setTimeout(() => void look(), about(LOOK_MS))
  return {
    stop: () => {
      isStopped = true
      clearTimeout(timer)
    },
  }
}

/** Whom a node asks, and when. */
export class Hearing {
  private readonly options: HearingOptions
  private readonly fallbacks: FallbackAddresses
  private askManyAt: number
  private turn = 0

  constructor(options: HearingOptions, nowMs: number) {
    this.options = options
    this.fallbacks = new FallbackAddresses(options.addresses, options.asker)
    this.askManyAt = nowMs + about(ASK_MS)
  }

  /** Asks whoever is due. Never rejects. */
  async look(nowMs: number): Promise<void> {
    const isDue = !this.options.status().isReady || nowMs >= this.askManyAt
    const checking = this.fallbacks.check(isDue).catch(() => null)
    const places = await this.ask(nowMs).catch(() => null)
    if (places !== null) this.options.addresses.hear(places)
    await checking
  }

  private async ask(nowMs: number): Promise<Places | null> {
    const { status, hasMoves, addresses } = this.options
    const mayBeLost = !status().isReady || !addresses.isInformed
    if (mayBeLost || nowMs >= this.askManyAt) return await this.askMany(nowMs)
    if (hasMoves?.() !== true) return null
    return (await this.askOne()) ?? (await this.askMany(nowMs))
  }

  /** Each in its turn: one that is cut off from the others answers, and knows nothing new. */
  private askOne(): Promise<Places | null> {
    const { addresses, asker } = this.options
    const masters = (addresses.of(0) ?? []).filter(url => url !== '')
    const next = this.turn++ % masters.length
    return askMembers(masters.slice(next, next + 1), asker)
  }

  private askMany(nowMs: number): Promise<Places | null> {
    const { addresses, asker } = this.options
    this.askManyAt = nowMs + about(ASK_MS)
    return askMembers(whoMayKnow(addresses), asker)
  }
}

function about(ms: number): number {
  return ms * (1 + SPREAD * (2 * Math.random() - 1))
}

/** The shardmasters, and then all others, each time from another one on. */
function whoMayKnow(addresses: Addresses): readonly string[] {
  const others = Object.values(addresses.all().groups).flat()
  const start = Math.floor(Math.random() * others.length)
  const inTurn = [...others.slice(start), ...others.slice(0, start)]
  return [...(addresses.of(0) ?? []), ...inTurn].filter(url => url !== '')
}
