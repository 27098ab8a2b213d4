// Limits the work inside the core to what it finishes in a target time. A request in the core can
// be neither refused nor overtaken, so a backlog has to wait outside.
//
// The requests of one step form a cohort. If a cohort took `latency` with `load` in the core, the
// core finishes load × target / latency within the target (Little's law), and that is the new size.
// The target grows with the time that an unloaded core spends waiting, so a slow disk or a distant
// quorum keeps its pipeline full, while a slow CPU gets short steps. If the disk turns slow under
// load, the window shrinks to its minimum, measures that wait there, and grows again.

import { assert, isStrict } from '../../base/assert.ts'

/** Sizes are in units of cost (`AdmissionPolicy.costOf`). The minimum is 128 small requests. */
const SIZE_MIN = 256
/**
 * Requests that are admitted whatever they cost: as many as one Clerk has in flight. A Clerk fits
 * its batches to the node by itself, and a refusal would only make it send them twice.
 */
const REQUESTS_MIN = 4
/** Enough to fill the Paxos pipeline, in commands and in bytes. */
const SIZE_MAX = 16_384
/** One measurement can multiply the load by at most this. */
const GROWTH_MAX = 4
/** The queueing allowed in the core. It keeps steps far shorter than an election timeout. */
const QUEUEING_MICROS = 50_000
/** Under load, a write also waits for the sync before its own, and for a free slot. */
const LOADED_FACTOR = 2.5
/** A step takes this share of a window, so that the followers write while the leader applies. */
const STEP_SHARE = 1 / 4

type Cohort = {
  readonly startedAt: number
  /** The total duration of all steps before `startedAt`. */
  readonly busyMicros: number
  /** The cost and the requests that have not ended. */
  cost: number
  requests: number
  /** The cost in the core when the cohort started, including its own. */
  readonly load: number
  /** The smallest window would have admitted the cohort too. */
  readonly isUnloaded: boolean
}

export class Window {
  size = SIZE_MIN
  /** How long a request that starts now is expected to take, µs. */
  expectedMicros = 0
  private expectedAt = 0
  private unloadedMicros = 0
  /** The CPU time for a unit of cost, µs, as of the cohort that ended last. */
  private costMicros = 0
  /** The cost in the core. */
  load = 0
  private requests = 0
  private readonly cohorts: Cohort[] = []
  /** The cohort that starts with the next step. */
  private nextCost = 0
  private nextRequests = 0
  private isNextUnloaded = true

  get hasRoom(): boolean {
    return this.load < this.size || this.requests < REQUESTS_MIN
  }

  /**
   * The cost that one step takes from the queue. The window of a slow disk can hold more work than
   * fits into an election timeout, so the CPU time limits it too.
   */
  get stepSize(): number {
    return Math.min(STEP_SHARE * this.size, Math.max(SIZE_MIN, QUEUEING_MICROS / this.costMicros))
  }

  add(cost: number): void {
    assert(this.hasRoom, 'a request starts only if the window has room')
    if (isStrict) assert(Number.isInteger(cost) && cost > 0, 'a cost is a positive integer', cost)
    this.isNextUnloaded = this.load < SIZE_MIN || this.requests < REQUESTS_MIN
    this.requests += 1
    this.nextRequests += 1
    this.load += cost
    this.nextCost += cost
  }

  /** Starts a cohort with the requests that were added since the last step. */
  beforeStep(now: number, busyMicros: number): void {
    if (isStrict) this.assertCounts()
    if (this.nextCost === 0) return
    const { nextCost: cost, nextRequests: requests, load, isNextUnloaded: isUnloaded } = this
    this.cohorts.push({ startedAt: now, busyMicros, cost, requests, load, isUnloaded })
    this.nextCost = 0
    this.nextRequests = 0
  }

  /**
   * Ends the cohorts that are older than the core's backlog. Counting replies instead would let
   * requests that wait for a lock or another group fill the window of an idle core.
   */
  afterStep(now: number, busyMicros: number, backlogSince: number): void {
    const { cohorts } = this
    const batchBusy = busyMicros - (cohorts[0]?.busyMicros ?? busyMicros)
    for (let first = cohorts[0]; first && first.startedAt < backlogSince; first = cohorts[0]) {
      cohorts.shift()
      this.load -= first.cost
      this.requests -= first.requests
      this.resize(
        first,
        Math.max(1, now - first.startedAt),
        busyMicros - first.busyMicros,
        batchBusy,
      )
      this.updateExpected(first, now)
    }
  }

  /**
   * Ends `count` requests, where no backlog is known. They count as the oldest, so one that waits for
   * a lock takes one place in the window, and does not hold those of all later requests.
   */
  afterReplies(now: number, count: number): void {
    for (let left = count; left > 0; left--) {
      const first = this.cohorts[0]
      if (first === undefined) return
      const cost = Math.floor(first.cost / first.requests)
      first.cost -= cost
      first.requests -= 1
      this.load -= cost
      this.requests -= 1
      if (first.requests > 0) continue
      this.cohorts.shift()
      this.resize(first, Math.max(1, now - first.startedAt), 0)
      this.updateExpected(first, now)
    }
  }

  /**
   * `batchBusy` is the CPU time for all cohorts that end together. The last to join a batch waits
   * little, but its load includes the others, so its latency alone would overstate the capacity.
   */
  private resize({ load, isUnloaded }: Cohort, latency: number, busy: number, batchBusy = 0): void {
    this.costMicros = busy / load
    // One stall must not pass for a slow disk: the window would then hold seconds of work.
    this.unloadedMicros = isUnloaded
      ? Math.min(Math.max(0, latency - busy), 2 * this.unloadedMicros + QUEUEING_MICROS)
      : Math.min(this.unloadedMicros, latency)
    const target = QUEUEING_MICROS + LOADED_FACTOR * this.unloadedMicros
    const fitting = load * Math.min(GROWTH_MAX, target / Math.max(latency, batchBusy))
    const size = latency > target ? Math.min(this.size, fitting) : Math.max(this.size, fitting)
    this.size = Math.max(SIZE_MIN, Math.min(SIZE_MAX, size))
  }

  private assertCounts(): void {
    let cost = this.nextCost
    let requests = this.nextRequests
    for (const cohort of this.cohorts) {
      assert(cohort.requests > 0, 'a cohort ends with its last request')
      cost += cohort.cost
      requests += cohort.requests
    }
    assert(cost === this.load && requests === this.requests, 'the load is that of the cohorts')
    assert(this.size >= SIZE_MIN && this.size <= SIZE_MAX, 'a window keeps its bounds', this.size)
  }

  /** Takes one sample per round trip and limits its effect, so that one stall predicts little. */
  private updateExpected({ startedAt }: Cohort, now: number): void {
    if (startedAt < this.expectedAt) return
    this.expectedAt = now
    const sample = Math.min(now - startedAt, 2 * this.expectedMicros + QUEUEING_MICROS)
    this.expectedMicros = Math.max(sample, 0.8 * this.expectedMicros)
  }
}
