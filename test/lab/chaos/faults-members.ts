// Faults that take machines away for good, and groups that change their voters meanwhile.

import { votersOf } from '../../../ops/cluster-state/cluster-view.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { type Arena, ChaosViolation } from './arena.ts'
import { eventually } from './command.ts'
import type { Fault } from './faults.ts'
import type { Member } from './member.ts'

export const MEMBER_FAULTS: readonly Fault[] = [
  {
    name: 'lose-machine',
    summary: 'a machine is lost with its disk, and another one joins in its place',
    needs: [],
    areGroupsKept: true,
    round: loseMachine,
  },
  {
    name: 'grow-and-shrink',
    summary: 'a group gets two more replicas and gives two up, while leaders are killed',
    needs: [],
    areGroupsKept: true,
    round: growAndShrink,
  },
]

const VOTES = ['leader', 'follower', 'candidate']
/** It learns, and gets its vote once it has caught up and its former life has been silent for 10 s. */
const CHANGED_MS_MAX = 60_000
const CALL_MS = 5_000
const MORE = 2

async function loseMachine(arena: Arena): Promise<void> {
  const { cluster, random } = arena
  const gid = await knownGroup(arena)
  const gone = random.chance(0.5) ? await arena.leader(gid) : arena.replica(gid)
  await arena.kill(gone)
  await arena.hold(0, 1_000)
  const successor = await cluster.successorOf(gone)
  successor.start()
  if (random.chance(0.5)) {
    const leader = await arena.leader(gid)
    await arena.kill(leader)
    await startSoon(arena, leader)
  }
  await voting(arena, [successor])
  await arena.hold(300, 2_000)
}

async function growAndShrink(arena: Arena): Promise<void> {
  const { cluster, random } = arena
  const gid = await knownGroup(arena)
  const more = await Promise.all(Array.from({ length: MORE }, () => cluster.newcomerTo(gid)))
  const urls = more.map(({ url }) => url)
  await regroup(arena, gid, servers => [...servers, ...urls.filter(url => !servers.includes(url))])
  for (const member of more) member.start()
  await killLeader(arena, gid)
  await voting(arena, more)
  const leaving = random.shuffled(cluster.group(gid)).slice(0, MORE)
  const ids: number[] = []
  await regroup(arena, gid, servers => {
    const left = leaving.map(({ url }) => servers.indexOf(url)).filter(id => id >= 0)
    ids.push(...left)
    return servers.map((url, id) => (left.includes(id) ? '' : url))
  })
  await killLeader(arena, gid, leaving)
  const areGone = await eventually(async () => {
    const voters = votersOf(String(gid), await cluster.views(cluster.group(gid)))
    return voters?.every(id => !ids.includes(id)) === true
  }, CHANGED_MS_MAX)
  if (!areGone) throw new ChaosViolation(`${namesOf(leaving)} vote yet`)
  for (const member of leaving) {
    await arena.kill(member)
    cluster.forget(member)
  }
  // With the last leader still starting, the next kill would leave no majority, and time a start in place of an election.
  await voting(arena, cluster.group(gid))
}

/** One that the shardmasters know: nobody can join another one. */
async function knownGroup(arena: Arena): Promise<number> {
  const gid = arena.gid()
  const groups = await untilAnswered(() => arena.cluster.shardmasters(CALL_MS).members())
  return Object.hasOwn(groups, gid) ? gid : 1
}

/** Not one of those that are to go: it could not start again. */
async function killLeader(
  arena: Arena,
  gid: number,
  leaving: readonly Member[] = [],
): Promise<void> {
  const leader = await arena.leader(gid)
  if (leaving.includes(leader)) return
  await arena.kill(leader)
  await Promise.all([timeElection(arena, gid), startSoon(arena, leader)])
}

async function startSoon(arena: Arena, member: Member): Promise<void> {
  await arena.hold(0, 1_000)
  member.start()
}

/** Each is asked by itself: one that is starting answers late. */
async function timeElection({ cluster, tally }: Arena, gid: number): Promise<void> {
  const killedAt = performance.now()
  let isLed = false
  const leads = async (member: Member): Promise<boolean> => {
    const [view] = await cluster.views([member])
    isLed ||= view?.status?.role === 'leader'
    return isLed
  }
  await Promise.race(
    cluster.group(gid).map(member => eventually(() => leads(member), CHANGED_MS_MAX)),
  )
  if (!isLed) throw new ChaosViolation(`group ${gid} has no leader for ${CHANGED_MS_MAX} ms`)
  tally.electionsMs.push(Math.round(performance.now() - killedAt))
}

async function voting(arena: Arena, members: readonly Member[]): Promise<void> {
  const doVote = await eventually(async () => {
    const views = await arena.cluster.views(members)
    return views.every(({ status }) => VOTES.includes(String(status?.role)))
  }, CHANGED_MS_MAX)
  if (!doVote) throw new ChaosViolation(`${namesOf(members)} got no vote in ${CHANGED_MS_MAX} ms`)
}

/** Tells the shardmasters which replicas a group is to have, by id. */
async function regroup(
  arena: Arena,
  gid: number,
  edit: (servers: readonly string[]) => readonly string[],
): Promise<void> {
  const masters = arena.cluster.shardmasters(CALL_MS)
  await untilAnswered(async () => {
    const { num } = await masters.query()
    const servers = (await masters.members())[String(gid)] ?? []
    const wanted = edit(servers)
    if (wanted.join() !== servers.join()) await masters.address(gid, wanted, { ifConfig: num })
  })
}

/** Shardmasters may be without a leader, and others change configurations, too. */
async function untilAnswered<T>(ask: () => Promise<T>): Promise<T> {
  let answer: { readonly value: T } | null = null
  let last: unknown = null
  await eventually(async () => {
    try {
      answer = { value: await ask() }
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      last = error
    }
    return answer !== null
  }, CHANGED_MS_MAX)
  if (answer === null) throw new ChaosViolation(`the shardmasters do not answer: ${last}`)
  return (answer as { readonly value: T }).value
}

function namesOf(members: readonly Member[]): string {
  return members.map(({ name }) => name).join(' and ')
}
