// The guard against partitions. When half of the machines with voters are silent, the network or the
// leader is more likely at fault than they are, so the controller stands still. A silent machine
// that an operator has decommissioned is known to be gone, and counts on neither side.

import type { Machine, Survey } from './controller-survey.ts'

/** The most machines that the reason names. */
const NAMED_MAX = 5

/** Why the controller must stand still; null if enough machines respond. */
export function massSilence({ groups, machinesAt }: Survey): string | null {
  const present = [...groups.values()].filter(({ hasLeft }) => !hasLeft)
  const voters = present.flatMap(({ seats }) => seats.filter(seat => seat.isVoter))
  const addresses = new Set(voters.flatMap(({ machine }) => machine?.address ?? []))
  const counted = [...addresses]
    .map(address => machinesAt.get(address) ?? [])
    .filter(disks => !disks.every(isGivenUp))
  const silent = counted.filter(disks => disks.every(({ report }) => report === null))
  if (silent.length === 0 || silent.length * 2 < counted.length) return null
  const names = silent.flatMap(([disk]) => disk?.record.name ?? []).sort()
  const listed = names.slice(0, NAMED_MAX).join(', ') + (names.length > NAMED_MAX ? ', …' : '')
  // No advice to start them: a recovery may have given them up.
  return `${silent.length} of the ${counted.length} machines that hold voters are unreachable (${listed}): check the network; for each one that is lost, add a machine and run shardctl machine decommission NAME`
}

function isGivenUp({ record, report }: Machine): boolean {
  return report === null && record.state === 'decommissioning'
}
