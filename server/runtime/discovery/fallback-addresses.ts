// Wrong addresses are corrected through the shardmasters, so a wrong address of a shardmaster must
// not cut it off. One that is not at its configured address is tried at the address in the flags.

import type { Addresses, MovedShardmaster } from './addresses.ts'
import { type Asker, askMembers } from './ask-members.ts'

export class FallbackAddresses {
  private readonly addresses: Addresses
  private readonly asker: Asker
  private checked = ''

  constructor(addresses: Addresses, asker: Asker) {
    this.addresses = addresses
    this.asker = asker
  }

  /** Unless `isDue`, probes only after a change of addresses, and while a fallback is in use. */
  async check(isDue: boolean): Promise<void> {
    const moved = this.addresses.movedShardmasters()
    const current = JSON.stringify(moved)
    if (!isDue && current === this.checked && this.addresses.fallbacks.length === 0) return
    this.checked = current
    const areWrong = await Promise.all(moved.map(one => this.isWrong(one)))
    this.addresses.fallbacks = moved.filter((_, index) => areWrong[index])
  }

  private async isWrong({ id, configured, given }: MovedShardmaster): Promise<boolean> {
    const isAt = async (url: string) => (await askMembers([url], this.asker))?.shardmaster === id
    return !(await isAt(configured)) && (await isAt(given))
  }
}
