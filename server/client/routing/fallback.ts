// Routes through a Clerk's `endpoints`, which forward requests, while no shardmaster responds. They
// take all keys if the client has no configuration. Otherwise they take those of a group whose known
// replicas have all failed, since the client cannot learn where that group's shards have gone.

import { REQUEST_TIMEOUT_MS } from '../../base/limits.ts'
import type { Connections, Exchange } from '../connection/connections.ts'
import type { Probe } from './detours.ts'
import type { Owner } from './former-owners.ts'

/** An option of a Clerk within Shardglass, whose token may not read keys: its request for `servesKeys`. */
export const KEYS_PROBE = Symbol('keys probe')
export type KeysProbe = Pick<Exchange, 'method' | 'path'>

/**
 * Probes with a read that names no key. A shardkv node refuses that as a bad request. A shardmaster,
 * which may be among the endpoints, has no such route.
 */
export function servesKeys(
  connections: Connections,
  token: string,
  probe: KeysProbe = { method: 'GET', path: '/v1/kv' },
): Probe {
  const headers = { authorization: `Bearer ${token}` }
  const request = { ...probe, headers }
  return async base => {
    const answer = await connections.exchange(base, request, { timeoutMs: REQUEST_TIMEOUT_MS })
    return answer.type === 'answer' && answer.status === 400
  }
}

export class Fallback {
  /** The endpoints that have passed the probe in this outage, as group 0. */
  private usable: Owner = { gid: 0, servers: [] }
  private readonly endpoints: readonly string[]
  private readonly probe: Probe
  private readonly probing = new Set<string>()
  /** Gid → failed attempts since the group last served a request. */
  private readonly failures = new Map<number, number>()
  /** Counts the ends of outages, so that a late probe starts none. */
  private closings = 0

  constructor(endpoints: readonly string[], probe: Probe) {
    this.endpoints = endpoints
    this.probe = probe
  }

  get isPossible(): boolean {
    return this.endpoints.length > 0
  }

  /** The endpoints in use; empty while the shardmasters respond. */
  get servers(): readonly string[] {
    return this.usable.servers
  }

  /** Probes the endpoints that are not in use, and calls `onUsable` for each that is added. */
  open(onUsable: () => void): void {
    const { closings } = this
    for (const base of this.endpoints) {
      if (this.servers.includes(base) || this.probing.has(base)) continue
      this.probing.add(base)
      void this.probe(base).then(isUsable => {
        this.probing.delete(base)
        if (!isUsable || closings !== this.closings) return
        this.usable = { gid: 0, servers: [...this.servers, base] }
        onUsable()
      })
    }
  }

  close(): void {
    this.closings += 1
    this.usable = { gid: 0, servers: [] }
    this.failures.clear()
  }

  /** The endpoints, if they stand in for this owner or for an unknown one. */
  inPlaceOf(owner: Owner | null): Owner | null {
    if (this.servers.length === 0) return null
    return owner === null || this.hasFailed(owner) ? this.usable : null
  }

  onServed(gid: number): void {
    if (this.failures.size > 0) this.failures.delete(gid)
  }

  onFailed(owner: Owner): void {
    this.failures.set(owner.gid, (this.failures.get(owner.gid) ?? 0) + 1)
    // The endpoints do no better, so the groups get another turn.
    if (owner.gid === 0 && this.hasFailed(owner)) this.failures.clear()
  }

  private hasFailed({ gid, servers }: Owner): boolean {
    return (this.failures.get(gid) ?? 0) >= servers.length
  }
}
