// Polls other nodes for the addresses of all replicas (see addresses.ts).
//
// A node polls several others every 30 s, and every 2 s while it is not ready or has no
// configuration, because its peers may have moved. It also polls every 2 s during handoffs: a group
// may then adopt no configuration for minutes, and so miss that the other side has moved. That poll
// goes to one shardmaster only, since each poll costs both ends a new connection, and dozens of
// them would delay clients.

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
/** Intervals vary by this share in both directions, so that nodes do not poll in step. */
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

/** Decides which nodes to poll, and when. */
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

  /** Sends the requests that are due. Never rejects. */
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

  /**
   * Round robin: a shardmaster that is cut off from the others responds, but with old addresses.
   */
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

/** The shardmasters first, then all nodes from a random starting point. */
function whoMayKnow(addresses: Addresses): readonly string[] {
  const others = Object.values(addresses.all().groups).flat()
  const start = Math.floor(Math.random() * others.length)
  const inTurn = [...others.slice(start), ...others.slice(0, start)]
  return [...(addresses.of(0) ?? []), ...inTurn].filter(url => url !== '')
}
