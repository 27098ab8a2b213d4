// Chooses the archive that a node sends to. All nodes prefer the longest-serving one, since its
// audit compares their reports. The archives copy from each other what must outlive either.

import { LearnedTimeout } from '../../base/learned-timeout.ts'

/** The archive's base URL, or a function that gives those of the current archives. */
export type ArchiveUrl = string | (() => readonly string[])

/** For how long an archive that has failed is tried last. */
const AVOID_MS = 15_000
/**
 * How long an attempt may take. An archive runs at a low priority, so it is the first to be slow on
 * a busy machine, and a batch that is given up is stored twice.
 */
const ATTEMPT = { minMs: 3_000, maxMs: 30_000 }

export class ArchiveFailover {
  private readonly source: ArchiveUrl
  private readonly avoidedUntil = new Map<string, number>()
  private readonly timeouts = new Map<string, LearnedTimeout>()

  constructor(source: ArchiveUrl) {
    this.source = source
  }

  get urls(): readonly string[] {
    const urls = typeof this.source === 'string' ? [this.source] : this.source()
    return urls.map(url => url.replace(/\/+$/, ''))
  }

  /** Tries the archives in turn. Resolves to the last result; null if there is no archive. */
  async send<Result>(
    attempt: (url: string, timeoutMs: number) => Promise<Result>,
    isSettled: (result: Result) => boolean,
  ): Promise<Result | null> {
    const { avoidedUntil } = this
    for (const [url, until] of avoidedUntil) if (until < performance.now()) avoidedUntil.delete(url)
    const rank = (url: string): number => avoidedUntil.get(url) ?? 0
    let result: Result | null = null
    for (const url of this.urls.toSorted((one, other) => rank(one) - rank(other))) {
      const timeout = this.timeouts.getOrInsertComputed(url, () => new LearnedTimeout(ATTEMPT))
      const startedAt = performance.now()
      result = await attempt(url, Math.ceil(timeout.ms(startedAt)))
      timeout.onWaited(startedAt, performance.now())
      if (isSettled(result)) break
      avoidedUntil.set(url, performance.now() + AVOID_MS)
    }
    return result
  }
}
