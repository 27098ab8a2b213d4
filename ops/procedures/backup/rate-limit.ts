// Limits a backup or a restore to a number of bytes per second.

import { setTimeout as sleep } from 'node:timers/promises'
import { bytesIn } from '../../../server/base/size.ts'

const BYTES_PER_SECOND_MIN = 1000
/**
 * The most idle time that counts towards the rate, so that a stall is not followed by a long burst.
 */
const CREDIT_MS = 250

export class RateLimit {
  private readonly bytesPerSecond: number
  private paidUntil = performance.now()

  /**
   * `text` is the value of `--rate`, such as `20MB` or `512 KiB/s`; a bare number is in MB.
   * Undefined means no limit.
   */
  constructor(text: string | undefined) {
    this.bytesPerSecond = text === undefined ? Number.POSITIVE_INFINITY : rateOf(text)
  }

  /** Waits until these bytes are within the rate. */
  async take(bytes: number): Promise<void> {
    const now = performance.now()
    const costMs = (1000 * bytes) / this.bytesPerSecond
    this.paidUntil = Math.max(this.paidUntil, now - CREDIT_MS) + costMs
    if (this.paidUntil > now) await sleep(this.paidUntil - now)
  }
}

export function rateOf(text: string): number {
  const plain = text.trim()
  const size = plain.replace(/\/s$/i, '')
  // `20` is in MB, but `2000/s` in bytes.
  const rate = bytesIn(size, { bare: size === plain ? 1e6 : 1, kilo: 1000 }) ?? 0
  if (rate >= BYTES_PER_SECOND_MIN) return rate
  throw new RangeError(`--rate must be at least 1kB per second, such as 20MB, not "${text}"`)
}
