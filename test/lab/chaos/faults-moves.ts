// Nothing breaks, but configurations overtake the copies that those before them began. No request may fail.

import { type Arena, ChaosViolation } from './arena.ts'
import type { Fault } from './faults.ts'

export const MOVE_FAULTS: readonly Fault[] = [
  {
    name: 'overtake',
    summary: 'groups leave and join again while their shards are on the way',
    needs: [],
    hasBallast: true,
    areGroupsKept: true,
    isUnfelt: true,
    round: leaveAndJoin,
  },
]

/** Generous: this checks that every shard is reached, not how fast. */
const CALL_MS = 30_000
const PREFIX = 'newcomer/'
const KEYS = Array.from({ length: 100 }, (_, index) => PREFIX + index)

async function leaveAndJoin(arena: Arena): Promise<void> {
  const { cluster, random } = arena
  const masters = cluster.shardmasters(CALL_MS)
  const gids = Object.keys((await masters.query()).groups).map(Number)
  if (gids.length < 2) return await arena.hold(500, 1_000)
  const gid = random.pick(gids)
  await masters.leave(gid)
  await Promise.all([askAsNewcomer(arena), arena.hold(0, 1_000)])
  await masters.join(gid, cluster.urls(gid))
  await askAsNewcomer(arena)
  await arena.hold(4_000, 12_000)
}

/** A client that knows the newest configuration and no other reaches all shards. */
async function askAsNewcomer({ cluster }: Arena): Promise<void> {
  const clerk = cluster.clerk(CALL_MS)
  await Promise.all(KEYS.map(key => clerk.put(key, '')))
  const count = await clerk.count({ prefix: PREFIX })
  if (count !== KEYS.length) throw new ChaosViolation(`${count} of ${KEYS.length} keys are listed`)
  for await (const { type } of clerk.watch({
    prefix: PREFIX,
    signal: AbortSignal.timeout(CALL_MS),
  })) {
    if (type === 'current') return
  }
  throw new ChaosViolation('a watch does not begin')
}
