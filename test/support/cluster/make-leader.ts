// Makes a given replica the leader. Left to an election, a test that depends on the leader would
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
