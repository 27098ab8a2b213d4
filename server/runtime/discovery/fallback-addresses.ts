// Falls back to the address in the flags for a shardmaster that does not respond at its address in
// the configuration. Wrong addresses are corrected through the shardmasters, so a wrong address
// must never make a shardmaster unreachable.

import type { Addresses, MovedShardmaster } from './addresses.ts'
import { type Caller, fetchMembers } from './fetch-members.ts'

export class FallbackAddresses {
  private readonly addresses: Addresses
  private readonly caller: Caller
  /** The moved shardmasters at the last probe, as JSON. */
  private checked = ''

  constructor(addresses: Addresses, caller: Caller) {
    this.addresses = addresses
    this.caller = caller
  }

  /**
   * Probes the moved shardmasters and updates `addresses.fallbacks`. If `isDue` is false, it probes
   * only after a change of addresses or while a fallback is in use.
   */
  async check(isDue: boolean): Promise<void> {
    const moved = this.addresses.movedShardmasters()
    const current = JSON.stringify(moved)
    if (!isDue && current === this.checked && this.addresses.fallbacks.length === 0) return
    this.checked = current
    const areWrong = await Promise.all(moved.map(one => this.isWrong(one)))
    this.addresses.fallbacks = moved.filter((_, index) => areWrong[index])
  }

  private async isWrong({ id, configured, given }: MovedShardmaster): Promise<boolean> {
    const caller = { ...this.caller, knownConfig: this.addresses.knownConfig }
    const isAt = async (url: string) => (await fetchMembers([url], caller))?.shardmaster === id
    return !(await isAt(configured)) && (await isAt(given))
  }
}
