// Moves the leadership of a group. Left to an election, a test that depends on the leader would
// pass or fail by chance.

import { type TestCluster, TOKEN, until } from './cluster.ts'

const headers = { authorization: `Bearer ${TOKEN}`, connection: 'close' }

/** Leaders of its group step down until this node leads. */
export async function makeLeader(cluster: TestCluster, name: string): Promise<void> {
  await until(`${name} leads`, async () => {
    const leader = await cluster.leader(cluster.node(name).gid)
    if (leader.name === name) return true
    await fetch(`${leader.url}/v1/leader/step-down`, { method: 'POST', headers })
    return false
  })
}

const STEP_DOWNS_MAX = 5

/**
 * Requests a step-down until another replica leads. One request may not be enough on a busy machine:
 * an election can precede it, and the old leader wins again if its followers are slow to campaign.
 * `stepDown` returns whether the request was accepted.
 */
export async function changeLeader<Node>(
  leader: () => Promise<Node>,
  stepDown: (leader: Node) => Promise<boolean>,
): Promise<void> {
  let accepted = 0
  await until('an accepted step-down, and another leader', async () => {
    const before = await leader()
    if (!(await stepDown(before))) return false
    if ((await leader()) !== before) return true
    if (++accepted === STEP_DOWNS_MAX) throw new Error(`the leader survived ${accepted} step-downs`)
    return false
  })
}
