// Chooses the path to each peer: direct, or through one other node, the relay (relay.ts).
//
// Silence alone does not tell a broken link from a dead or stalled peer, which no relay can help.
// So a silent peer is probed directly, and then through a few other nodes. Its traffic moves to a
// relay only if that relay has reached the peer, and a direct probe sent afterwards still fails.
//
//            silent, but a relay reaches it
//   direct ─────────────────────────────────▶ relayed ──┐ silent again:
//      ▲                                        │  ▲    │ choose anew
//      └───── direct probes succeed in a row ───┘  └────┘
//
// A healthy peer has no state here and is never probed. All I/O and time come from the options, so
// the simulation runs this file too.

import { PEER_PING_MS } from '../base/limits.ts'

export type PathsOptions = {
  /** The nodes that may relay to `peer`, the best first. Nodes are named by their base URLs. */
  relaysFor(peer: string): readonly string[]
  /** Calls `done` once, within a timeout. `relay` is null for a direct probe. */
  probe(peer: string, relay: string | null, done: (isReached: boolean) => void): void
  /** How long the peer may take to answer a ping. A search measures its waits in this unit. */
  responseMs(peer: string): number
  /** Whether this node still has traffic for the peer. */
  isUsed(peer: string): boolean
  /** The path to the peer has changed. `relay` is null for the direct link. */
  onChange(peer: string, relay: string | null): void
  after(ms: number, run: () => void): void
  nowMs(): number
}

/** The head start of the direct probe, and of each relay over the next, in `responseMs`. */
const STAGGER = 2 / 3
/** Relays tried in one search. The next search continues with the following ones. */
const RELAYS_MAX = 3
/**
 * The pause after a search that reached nothing, in `responseMs`. It doubles a few times, so that a
 * dead peer costs little.
 */
const PAUSE = 5 / 3
const PAUSE_DOUBLINGS_MAX = 4
/** Direct probes in a row that must succeed, so that a flapping link does not get the traffic. */
const RETURN_PROBES = 3

/** The searches for one silent peer. `isBusy` covers a search and the pause after it. */
type Silence = { isBusy: boolean; failures: number }
type Detour = { readonly relay: string }

export class Paths {
  private readonly options: PathsOptions
  private readonly silences = new Map<string, Silence>()
  private readonly detours = new Map<string, Detour>()

  constructor(options: PathsOptions) {
    this.options = options
  }

  /** The relay through which the peer is reached; null for the direct link. */
  relayOf(peer: string): string | null {
    return this.detours.get(peer)?.relay ?? null
  }

  get relayedCount(): number {
    return this.detours.size
  }

  /** Reports that the current path seems to deliver nothing. Repeated reports cost nothing. */
  onSilent(peer: string): void {
    const silence = this.silences.get(peer) ?? { isBusy: false, failures: 0 }
    if (silence.isBusy) return
    const relays = this.nextRelays(peer, silence.failures)
    if (relays.length === 0) return
    silence.isBusy = true
    this.silences.set(peer, silence)
    this.search(peer, relays, silence)
  }

  /** Ends any search for the peer: its current path works, or it is no longer needed. */
  forget(peer: string): void {
    this.silences.delete(peer)
  }

  private nextRelays(peer: string, failures: number): readonly string[] {
    // A path has one hop, so a node that is itself relayed cannot be a relay.
    const all = this.options.relaysFor(peer).filter(relay => !this.detours.has(relay))
    const first = (failures * RELAYS_MAX) % Math.max(1, all.length)
    return [...all.slice(first), ...all.slice(0, first)].slice(0, RELAYS_MAX)
  }

  private search(peer: string, relays: readonly string[], silence: Silence): void {
    const { probe, after, nowMs } = this.options
    const { failures } = silence
    const responseMs = this.options.responseMs(peer)
    const isCurrent = () => this.silences.get(peer) === silence && silence.failures === failures
    const choose = (relay: string | null): void => {
      if (isCurrent()) this.adopt(peer, relay)
    }
    const probeDirectly = () => probe(peer, null, isReached => isReached && choose(null))
    let isFound = false
    let pending = 1 + relays.length
    const onMiss = (): void => {
      pending -= 1
      if (pending === 0) this.pause(silence, responseMs)
    }
    const tryRelay = (relay: string): void => {
      if (isFound || !isCurrent()) return
      const sentAt = nowMs()
      probe(peer, relay, isReached => {
        if (isFound || !isCurrent()) return
        if (!isReached) return onMiss()
        isFound = true
        // The peer may have started or resumed only now. A slow relay suggests a slow network.
        probeDirectly()
        after(Math.max(responseMs, nowMs() - sentAt), () => choose(relay))
      })
    }
    probe(peer, null, isReached => (isReached ? choose(null) : onMiss()))
    for (const [index, relay] of relays.entries())
      after(Math.round((index + 1) * STAGGER * responseMs), () => tryRelay(relay))
  }

  private pause(silence: Silence, responseMs: number): void {
    const pauseMs =
      Math.round(PAUSE * responseMs) * 2 ** Math.min(silence.failures, PAUSE_DOUBLINGS_MAX)
    silence.failures += 1
    this.options.after(pauseMs, () => {
      silence.isBusy = false
    })
  }

  private adopt(peer: string, relay: string | null): void {
    this.silences.delete(peer)
    if (relay === this.relayOf(peer)) return
    if (relay === null) this.detours.delete(peer)
    else {
      const detour = { relay }
      this.detours.set(peer, detour)
      this.awaitReturn(peer, detour, 0)
    }
    this.options.onChange(peer, relay)
  }

  private awaitReturn(peer: string, detour: Detour, successes: number): void {
    const { probe, after, isUsed } = this.options
    if (this.detours.get(peer) !== detour) return
    if (successes >= RETURN_PROBES || !isUsed(peer)) return this.adopt(peer, null)
    after(PEER_PING_MS, () =>
      probe(peer, null, isReached => this.awaitReturn(peer, detour, isReached ? successes + 1 : 0)),
    )
  }
}

/**
 * Orders the possible relays between two nodes. The peer's group and the local group alternate at
 * the front, since they best know the peer's address and one of them may be down as a whole.
 */
export function relaysBetween(
  { self, peer }: { readonly self: string | null; readonly peer: string },
  groups: readonly (readonly string[])[],
): readonly string[] {
  const isThird = (node: string): boolean => node !== '' && node !== self && node !== peer
  const groupOf = (node: string | null) =>
    groups.find(group => node !== null && group.includes(node))?.filter(isThird) ?? []
  const [remote, local] = [groupOf(peer), groupOf(self)]
  const nearest = [...remote.slice(0, 1), ...local.slice(0, 1), ...remote, ...local]
  return [...new Set([...nearest, ...groups.flat().filter(isThird)])]
}
