// Picks about the same number of operations each second at any load, and all of them on a quiet
// node. Each pick is weighted by the inverse of its probability, so sums of weights are unbiased
// estimates. Over 10 s on a busy node, the standard error is about 3 % for a key with half of the
// load, and about 22 % for a key with 1 %.

export const SAMPLES_PER_SECOND = 200

const SECOND = 1e6

export class Sampler {
  /** One operation in `stride` is picked. */
  private stride = 1
  private startedAt = Number.NEGATIVE_INFINITY
  private seen = 0
  private picked = 0
  /**
   * The state of a fixed pseudo-random sequence. Picking every n-th operation instead would see
   * only one key of a client that cycles through n keys.
   */
  private sequence = 1

  /** The weight of an operation at this time (µs); 0: it is not picked. */
  weigh(micros: number): number {
    if (micros - this.startedAt >= SECOND) this.startPeriod(micros)
    const { stride } = this
    this.seen += 1
    this.sequence = (Math.imul(this.sequence, 1_664_525) + 1_013_904_223) | 0
    if ((this.sequence >>> 0) * stride >= 2 ** 32) return 0
    this.picked += 1
    // A burst must not be sampled at the rate of the quiet second before it.
    if (this.picked % (1.5 * SAMPLES_PER_SECOND) === 0) this.stride *= 16
    return stride
  }

  private startPeriod(micros: number): void {
    const perSecond = (this.seen * SECOND) / (micros - this.startedAt)
    this.stride = Math.max(1, Math.ceil(perSecond / SAMPLES_PER_SECOND))
    this.startedAt = micros
    this.seen = 0
    this.picked = 0
  }
}
