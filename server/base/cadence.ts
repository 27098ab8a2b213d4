// Periodic work falls on the multiples of its interval. The replicas of a process read one clock, so
// they then wake together, and their messages share a write.

/** The first multiple of `interval` after `time`. */
export function nextMultiple(time: number, interval: number): number {
  return (Math.floor(time / interval) + 1) * interval
}
