// Lets a client reach a leader through another replica. If a replica redirects to a leader that did
// not respond, the client stays with that replica and has it forward the requests. The permission
// expires, so a new redirect shows who leads by then. Each such redirect also probes the leader in
// the background, and the first response ends the detour.

import { ROUTE_RECHECK_MS } from '../../base/limits.ts'

/** Resolves to whether the node responds. Never rejects. */
export type Probe = (base: string) => Promise<boolean>

/** The most unresponsive nodes to remember: those that were replaced never respond again. */
const SILENT_MAX = 256

export class Detours {
  private readonly probe: Probe
  private readonly silent = new Set<string>()
  /** Base URL of a forwarding replica → its leader, and the end in ms of `performance.now()`. */
  private readonly forwarders = new Map<string, { leader: string; until: number }>()

  constructor(probe: Probe) {
    this.probe = probe
  }

  onSilent(base: string): void {
    this.silent.add(base)
    const [oldest = base] = this.silent
    if (this.silent.size > SILENT_MAX) this.silent.delete(oldest)
  }

  onResponse(base: string): void {
    if (this.silent.size > 0) this.silent.delete(base)
  }

  /** Handles a redirect. Returns true if the client is to stay with the redirecting replica. */
  onRedirect({ from, leader }: { readonly from: string; readonly leader: string }): boolean {
    if (!this.silent.has(leader)) return false
    if (this.isForwarding(from)) return true
    this.forwarders.set(from, { leader, until: performance.now() + ROUTE_RECHECK_MS })
    void this.probe(leader).then(responds => responds && this.onResponse(leader))
    return true
  }

  isForwarding(base: string): boolean {
    const detour = this.forwarders.get(base)
    if (detour === undefined) return false
    if (performance.now() < detour.until && this.silent.has(detour.leader)) return true
    this.forwarders.delete(base)
    return false
  }
}
