// Turns the client that dominates the load into a state of the timeline (episodes.ts).

import type { HeavyClient } from '../../ops/views/client-text.ts'
import { CLIENT_WINDOW_SECONDS } from '../../ops/views/clients.ts'
import type { State } from './episodes.ts'

/** An event keeps its first figures, so a load that changes by this factor starts another. */
const LOAD_FACTOR = 4

export class HeavyClients {
  private current: (HeavyClient & { readonly since: number }) | null = null

  /** A client is reported once its rates cover a whole window, and dated from its first sighting. */
  statesOf(heavy: HeavyClient | null, now: number): readonly State[] {
    if (heavy === null || this.current === null || !isAlike(heavy, this.current)) {
      this.current = heavy && { ...heavy, since: now }
      return []
    }
    const { name, load, since: at } = this.current
    if (now - at < 1000 * CLIENT_WINDOW_SECONDS) return []
    const key = `client/${name}/${Math.floor(Math.log(load) / Math.log(LOAD_FACTOR))}`
    const href = `/clients?token=${encodeURIComponent(name)}`
    return [{ key, at, kind: 'client', level: 'note', text: heavy.text, href, gids: [] }]
  }
}

function isAlike(one: HeavyClient, other: HeavyClient): boolean {
  const ratio = one.load / other.load
  return one.name === other.name && ratio < LOAD_FACTOR && ratio > 1 / LOAD_FACTOR
}
