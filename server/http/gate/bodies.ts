// The bodies of a process's requests in flight. When they reach their total, a reserve beyond it still
// takes those of the tokens that hold little, so one token locks no other out.

import { machineMemory } from '../../process/cgroup.ts'
import type { Grant } from './auth.ts'
import { BODIES_BYTES_MAX } from './bounds.ts'

/** Parts of the machine's memory, and of the total. */
const MEMORY_PART = 1 / 8
const RESERVE_PART = 1 / 4
const LITTLE_PART = 1 / 16

export class Bodies {
  bytes = 0
  private readonly bytesMax: number
  /** By the token's name. */
  private readonly held = new Map<string | undefined, number>()

  constructor(bytesMax = Math.min(BODIES_BYTES_MAX, MEMORY_PART * machineMemory())) {
    this.bytesMax = bytesMax
  }

  admits(grant: Pick<Grant, 'name'> | null, moreBytes: number): boolean {
    const { bytesMax } = this
    const bytes = this.bytes + moreBytes
    if (bytes <= bytesMax) return true
    const holdsLittle = (this.held.get(grant?.name) ?? 0) + moreBytes <= LITTLE_PART * bytesMax
    return grant !== null && holdsLittle && bytes <= (1 + RESERVE_PART) * bytesMax
  }

  add(grant: Pick<Grant, 'name'> | null, bytes: number): void {
    if (bytes === 0) return
    const own = (this.held.get(grant?.name) ?? 0) + bytes
    this.bytes += bytes
    if (own === 0) this.held.delete(grant?.name)
    else this.held.set(grant?.name, own)
  }
}
