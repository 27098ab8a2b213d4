// Fault tolerance with broken links. A group serves if one voter has direct links to enough others
// to form a majority with them. Relays do not count: the relay may be the node that stops next.

/** The ids of two replicas of a group whose direct link is broken. */
export type Cut = readonly [number, number]

/**
 * How many of the healthy voters may fail, whichever they are, before no voter is directly linked
 * to a majority of all `voters`. Negative if none is now.
 */
export function connectedSpare(
  healthy: readonly number[],
  voters: number,
  cuts: readonly Cut[],
): number {
  const majority = Math.floor(voters / 2) + 1
  const relevant = cutsAmong(healthy, cuts)
  if (relevant.length === 0 || healthy.length < majority) return healthy.length - majority
  const canLead = (id: number): boolean =>
    healthy.filter(other => cutsAmong([id, other], relevant).length === 0).length >= majority
  if (!healthy.some(canLead)) return -1
  const without = (id: number): readonly number[] => healthy.filter(other => other !== id)
  return 1 + Math.min(...healthy.map(id => connectedSpare(without(id), voters, relevant)))
}

export function cutsAmong(ids: readonly number[], cuts: readonly Cut[]): readonly Cut[] {
  return cuts.filter(cut => cut.every(id => ids.includes(id)))
}

export function cutsText(cuts: readonly Cut[], nameOf: (id: number) => string): string {
  return cuts.map(cut => `the link between ${cut.map(nameOf).join(' and ')} is broken`).join(', ')
}
