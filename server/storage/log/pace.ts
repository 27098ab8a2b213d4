// Decides whether the next log write blocks the process or uses the thread pool. On a fast disk a
// blocking write is 20–30 % quicker and takes half the CPU. On a slow disk it would delay
// heartbeats.
//
// The decision uses the mean write time, with a generous limit: on a machine with few cores that
// time includes waiting for the CPU, which the thread pool would make worse. The time of a write in
// the thread pool says little about the disk, because a busy event loop adds to it. So while the
// pool is used, occasional blocking writes (*probes*) detect that the disk is fast again.

/** Writes block while their mean time is at most this. Heartbeats are 100 ms apart. */
const SLOW_MS = 4
/**
 * The weight of each write in the moving mean. One write of 200 ms lifts the mean above SLOW_MS.
 */
const WEIGHT = 0.02
/** A probe below this time counts as fast. */
const FAST_MS = 2
/** After this many consecutive fast probes, writes block again. */
const FAST_PROBES = 3
/** The writes between a fast probe and the next probe. */
const NEXT_PROBE_WRITES = 4
/**
 * The bounds on the writes between probes. The interval doubles after each slow probe, since a slow
 * probe stalls the process.
 */
const PROBE_WRITES_MIN = 64
const PROBE_WRITES_MAX = 4096

/** Chooses how to write. Read `blocksNext` before each write, and call `note` after it. */
export class WritePace {
  /** Whether the disk is considered fast. */
  isBlocking = true
  private mean = 0
  private fastProbes = 0
  /** The current interval between probes, in writes. */
  private pause = PROBE_WRITES_MIN
  private writesUntilProbe = 0

  /** Whether the next write should block. */
  get blocksNext(): boolean {
    return this.isBlocking || this.writesUntilProbe === 0
  }

  /** Records the duration of the write that followed `blocksNext`. */
  note(ms: number): void {
    if (this.isBlocking) {
      this.mean += WEIGHT * (ms - this.mean)
      if (this.mean > SLOW_MS) this.leaveBlocking()
    } else if (this.writesUntilProbe > 0) {
      this.writesUntilProbe -= 1
    } else {
      this.noteProbe(ms)
    }
  }

  private leaveBlocking(): void {
    this.isBlocking = false
    this.fastProbes = 0
    this.pause = PROBE_WRITES_MIN
    this.writesUntilProbe = this.pause
  }

  private noteProbe(ms: number): void {
    if (ms < FAST_MS) {
      this.fastProbes += 1
      this.writesUntilProbe = NEXT_PROBE_WRITES
    } else {
      this.fastProbes = 0
      this.pause = Math.min(this.pause * 2, PROBE_WRITES_MAX)
      this.writesUntilProbe = this.pause
    }
    if (this.fastProbes < FAST_PROBES) return
    this.isBlocking = true
    this.mean = FAST_MS
  }
}
