// The archive's retention classes. ops/archive/retention.ts has the policy.

/** Segments store a position in this list: only append to it. */
export const RETENTION_CLASSES = [
  'rare',
  'failed',
  'slow',
  'ordinary',
  'overflow',
  'unclassified',
] as const
