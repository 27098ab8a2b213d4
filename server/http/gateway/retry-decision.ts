// What the gateway should do after a reply. Each kind of node maps its replies to these decisions:
// `routes/kv-replies.ts` for shardkv, and `routes/shardmaster-routes.ts`.

export type RetryDecision =
  /** The request's result, which also settles all earlier attempts. */
  | { readonly type: 'final' }
  /** The operations in one request got different replies. The caller retries them separately. */
  | { readonly type: 'partly' }
  /** Not worth retrying. Unlike `final`, it leaves the effect of earlier attempts open. */
  | { readonly type: 'rejected' }
  /** No effect: another replica of the same group leads (null: unknown which). */
  | { readonly type: 'leader'; readonly leader: number | null }
  /** No effect: another group serves the shard, according to configuration `config`. */
  | {
      readonly type: 'group'
      readonly config: number
      readonly gid: number
      readonly servers: readonly string[]
      /** The shard is being copied to the replying group, and `gid` serves it until then. */
      readonly isComing: boolean
      /** The shard's previous owner, which may still serve it if `gid` does not respond. */
      readonly source?: { readonly gid: number; readonly servers: readonly string[] } | undefined
    }
  /**
   * No effect: the shard has no owner in `config`. The gateway gives up if a retry finds the same
   * `config`.
   */
  | { readonly type: 'nowhere'; readonly config: number }
  /** Retry after a backoff. If `isDefinite` is false, the attempt may have taken effect. */
  | { readonly type: 'again'; readonly isDefinite: boolean }
  /** No effect: the leader could not have served the attempt in time. */
  | { readonly type: 'shed'; readonly retryAfterMs: number }

export const FINAL: RetryDecision = { type: 'final' }
export const AGAIN: RetryDecision = { type: 'again', isDefinite: true }
export const MAY_HAVE_RUN: RetryDecision = { type: 'again', isDefinite: false }

/** Whether the reply ends the request. */
export function isTerminal({ type }: RetryDecision): boolean {
  return type === 'final' || type === 'partly' || type === 'rejected'
}
