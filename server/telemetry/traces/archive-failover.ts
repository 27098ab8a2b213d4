// Chooses the archive that a node sends to. All nodes prefer the longest-serving one, since its
// audit compares their reports. The archives copy from each other what must outlive either.

/** The archive's base URL, or a function that gives those of the current archives. */
export type ArchiveUrl = string | (() => readonly string[])

/** For how long an archive that has failed is tried last. */
const AVOID_MS = 15_000

export class ArchiveFailover {
  private readonly source: ArchiveUrl
  private readonly avoidedUntil = new Map<string, number>()

  constructor(source: ArchiveUrl) {
    this.source = source
  }

  get urls(): readonly string[] {
    const urls = typeof this.source === 'string' ? [this.source] : this.source()
    return urls.map(url => url.replace(/\/+$/, ''))
  }

  /** Tries the archives in turn. Resolves to the last result; null if there is no archive. */
  async send<Result>(
    attempt: (url: string) => Promise<Result>,
    isSettled: (result: Result) => boolean,
  ): Promise<Result | null> {
    const { avoidedUntil } = this
    for (const [url, until] of avoidedUntil) if (until < performance.now()) avoidedUntil.delete(url)
    const rank = (url: string): number => avoidedUntil.get(url) ?? 0
    let result: Result | null = null
    for (const url of this.urls.toSorted((one, other) => rank(one) - rank(other))) {
      result = await attempt(url)
      if (isSettled(result)) break
      avoidedUntil.set(url, performance.now() + AVOID_MS)
    }
    return result
  }
}
