// Deficit round robin: members take turns, and each gets the same cost per round, whatever the size
// of its requests.

/** The cost that a member may spend per turn. An overdraft is repaid in later turns. */
const QUANTUM = 128

/** Returns the member whose turn it is, which the caller then charges. The map's order is the ring. */
export function nextInTurn<Key, Member extends { credit: number }>(
  ring: Map<Key, Member>,
): Member | undefined {
  // The iteration also visits the members that it moves to the end.
  for (const [key, member] of ring) {
    if (member.credit >= 0) return member
    member.credit += QUANTUM
    ring.delete(key)
    ring.set(key, member)
  }
  return undefined
}
