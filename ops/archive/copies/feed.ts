// Times the feed that other archives copy. Their requests wait here for news: key history or rare
// spans from a node. The node's acknowledgement in turn waits until the news is copied, so whatever
// this archive takes with it when it dies is still queued at the node.

import { setTimeout as sleep } from 'node:timers/promises'

/** How long a request waits for news. Failed and slow spans are no news, and wait this long. */
const POLL_MS = 5_000
/** The least time between two pages, which bounds their cost however many nodes send. */
const PAUSE_MS = 100
/** An archive that takes longer to copy is not awaited again until it has caught up. */
const CONFIRM_MS = 1_000

export class Feed {
  /** Rises with each news. It starts above the versions of earlier runs. */
  version = Date.now() * 1_000
  private confirmed = 0
  private isFollowed = false
  private readonly waiters = new Set<() => void>()

  /** Announces news, and resolves when it may be acknowledged. */
  async publish(): Promise<void> {
    const version = ++this.version
    this.wake()
    if (this.isFollowed)
      this.isFollowed = await this.until(() => this.confirmed >= version, CONFIRM_MS)
  }

  /** Records that another archive has everything up to `seen`, and resolves when a page is due. */
  async follow(seen: number): Promise<void> {
    if (seen > this.version) return
    this.confirmed = Math.max(this.confirmed, seen)
    this.isFollowed = true
    this.wake()
    await Promise.all([sleep(PAUSE_MS), this.until(() => this.version > seen, POLL_MS)])
  }

  private wake(): void {
    for (const check of this.waiters) check()
  }

  private until(isMet: () => boolean, timeoutMs: number): Promise<boolean> {
    return new Promise(resolve => {
      const end = (): void => {
        clearTimeout(timer)
        this.waiters.delete(check)
        resolve(isMet())
      }
      const check = (): void => (isMet() ? end() : undefined)
      const timer = setTimeout(end, timeoutMs).unref()
      this.waiters.add(check)
      check()
    })
  }
}
