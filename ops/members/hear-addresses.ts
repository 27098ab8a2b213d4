// Every node asks others where all replicas are, now and then, and often while its group does not lead it: it may
// look for the others where they are no more, and they for it. Often, too, while its shards move: a group may adopt no
// configuration for minutes then, and so miss those that say where the other end of a move is now.

import type { ReplicaStatus } from '../../server/base/contract.ts'
import type { Duty } from '../life.ts'
import type { Addresses } from './addresses.ts'
import { type Asker, askMembers } from './ask-members.ts'

export type HearingOptions = {
  readonly asker: Asker
  readonly addresses: Addresses
  readonly status: () => Pick<ReplicaStatus, 'isReady'>
  readonly hasMoves?: () => boolean
}

const LOOK_MS = 2_000
const ASK_MS = 30_000

export function startHearingAddresses(options: HearingOptions): Duty {
  const { asker, addresses, status, hasMoves = () => false } = options
  let timer: NodeJS.Timeout | null = null
  let isStopped = false
  let askedAt = performance.now()
  const look = async (): Promise<void> => {
    if (!status().isReady || hasMoves() || performance.now() - askedAt >= ASK_MS) {
      askedAt = performance.now()
      const places = await askMembers(whoMayKnow(addresses), asker).catch(() => null)
      if (places !== null) addresses.hear(places)
    }
    if (!isStopped) timer = setTimeout(() => void look(), LOOK_MS)
  }
  timer = setTimeout(() => void look(), LOOK_MS)
  return {
    stop: () => {
      isStopped = true
      if (timer !== null) clearTimeout(timer)
    },
  }
}

/** The shardmasters, and then all others, each time from another one on. */
function whoMayKnow(addresses: Addresses): readonly string[] {
  const others = Object.values(addresses.all().groups).flat()
  const start = Math.floor(Math.random() * others.length)
  const inTurn = [...others.slice(start), ...others.slice(0, start)]
  return [...(addresses.of(0) ?? []), ...inTurn].filter(url => url !== '')
}
