// What a reply asks of the gateway (gateway.ts), whatever kind of node has given it.

export type RetryDecision =
  | { readonly type: 'final' }
  /** Of many requests some have their answer, and the others must go their own ways. */
  | { readonly type: 'partly' }
  /** Not worth a retry, but unlike `final` it says nothing about earlier attempts. */
  | { readonly type: 'rejected' }
  /** Definite; another replica of the same group leads. */
  | { readonly type: 'leader'; readonly leader: number | null }
  /** Definite; another group serves it, in this configuration. */
  | {
      readonly type: 'group'
      readonly config: number
      readonly gid: number
      readonly servers: readonly string[]
      /**
       * It serves for the own group, which is to: also who asks this group alone is served there.
       */
      readonly isComing: boolean
      /** Worth asking if that group is silent: the shard's move to it may not have finished. */
      readonly source?: { readonly gid: number; readonly servers: readonly string[] } | undefined
    }
  /** Definite; no group serves it in this configuration. Final unless the configuration is new. */
  | { readonly type: 'nowhere'; readonly config: number }
  | { readonly type: 'again'; readonly isDefinite: boolean }

export const FINAL: RetryDecision = { type: 'final' }
export const AGAIN: RetryDecision = { type: 'again', isDefinite: true }
export const MAY_HAVE_RUN: RetryDecision = { type: 'again', isDefinite: false }

export function isTerminal({ type }: RetryDecision): boolean {
  return type === 'final' || type === 'partly' || type === 'rejected'
}

/** Whether the attempt that got this reply may have changed something. */
export function mayHaveEffect(decision: RetryDecision): boolean {
  if (decision.type === 'again') return !decision.isDefinite
  return decision.type === 'final' || decision.type === 'partly'
}
