// Tells a node that is away or flapping from one that has missed a single poll, which is worth no
// event.

import { FLAP_MS, type State } from './episodes.ts'

/** The first and the last of a node's recent missed polls, in ms since 1970. */
type Misses = { readonly firstAt: number; readonly lastAt: number }

export class MissedPolls {
  /** The states of the nodes that miss a poll again, each dated at the first one. */
  states: readonly State[] = []
  /** By the key of the node's state. */
  private readonly misses = new Map<string, Misses>()

  /** Takes the unresponsive nodes of one poll. With `isCertain`, they need no second miss. */
  onPoll(unresponsive: readonly State[], at: number, isCertain: boolean): void {
    const { misses } = this
    this.states = unresponsive.flatMap(state => {
      const known = misses.get(state.key)
      const firstAt = known?.firstAt ?? at
      misses.set(state.key, { firstAt, lastAt: at })
      return known !== undefined || isCertain ? [{ ...state, at: firstAt }] : []
    })
    for (const [key, { lastAt }] of misses) if (at - lastAt > FLAP_MS) misses.delete(key)
  }
}
