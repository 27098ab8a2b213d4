// Checks the history of one lock. Every grant, of an acquire or a renewal, promises the lock for its
// TTL from when it was requested, in whatever order the requests were run. So until the last such
// promise ends, or the holder sends its release, nobody may see that the lock is lost.

export type LeaseRecord = {
  /** The fencing token that was granted, or that the request named. */
  readonly version: number
  readonly calledAt: number
  readonly returnedAt: number
} & (
  | { readonly type: 'granted'; readonly ttlMs: number }
  /** A renewal was told that the lock is lost. */
  | { readonly type: 'lost' }
  /** A release was sent, whatever its outcome. */
  | { readonly type: 'released' }
)

/** One sentence for each broken promise. Times are in ms. */
export function leaseViolations(history: readonly LeaseRecord[]): readonly string[] {
  return history.flatMap(grant => {
    if (grant.type !== 'granted') return []
    const { version, calledAt, ttlMs } = grant
    const endedAt = seenEndedAt(history, version)
    if (calledAt > endedAt) return [`token ${version} ended by ${endedAt}, and was granted again`]
    const isReleased = history.some(
      one => one.type === 'released' && one.version === version && one.calledAt <= endedAt,
    )
    if (isReleased || calledAt + ttlMs <= endedAt) return []
    return [`token ${version} was granted until ${calledAt + ttlMs}, and ended by ${endedAt}`]
  })
}

/** When a client first saw that the holder with this token had lost the lock. */
function seenEndedAt(history: readonly LeaseRecord[], version: number): number {
  const proofs = history.filter(one =>
    one.type === 'granted' ? one.version > version : one.type === 'lost' && one.version === version,
  )
  return Math.min(...proofs.map(({ returnedAt }) => returnedAt))
}
