// A machine's account of CPU time, as the kernel keeps it for a container's limit: each period
// grants a share, and what is left of it expires. An overdraft is paid off from later periods.

export const PERIOD_MS = 100

export class Allowance {
  private readonly grantMs: number
  private leftMs: number

  /** `quota`: the share of one core. */
  constructor(quota: number) {
    this.grantMs = quota * PERIOD_MS
    this.leftMs = this.grantMs
  }

  get isSpent(): boolean {
    return this.leftMs <= 0
  }

  spend(cpuMs: number): void {
    this.leftMs -= cpuMs
  }

  onPeriod(): void {
    this.leftMs = Math.min(this.leftMs + this.grantMs, this.grantMs)
  }
}
