// The classes by which the trace archive decides how long to keep a span. The policy is in
// ops/archive/retention.ts.

/** The archive's files store positions in this list, so only append to it. */
export const RETENTION_CLASSES = [
  'rare',
  'failed',
  'slow',
  'ordinary',
  'overflow',
  'unclassified',
] as const
