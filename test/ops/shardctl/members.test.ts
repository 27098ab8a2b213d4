// Changes of members as shardctl asks for them.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { add, remove, replace } from '../../../ops/shardctl/members/members.ts'
import { survivalIn } from '../../../ops/shardctl/members/plan.ts'
import { recover } from '../../../ops/shardctl/recovery/recover.ts'
import { CODE, type Session } from '../../../ops/shardctl/session.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { scriptedNode } from '../../server/client/scripted-node.ts'
import { statusJson } from '../../support/dashboard/node-views.ts'

const test = suite('shardctl members')
const url = (port: number) => `http://127.0.0.1:${port}`

/** A cluster in which somebody else adds a replica to the group whenever `others` are left. */
function clusterWith(others: number[], servers = [url(1), url(2)]) {
  let num = 5
  const config = () => ({ num, shards: [], groups: { 1: servers }, cause: { op: 'init' }, at: 0 })
  const change = async (
    wanted: { readonly servers: readonly string[] },
    { ifConfig }: { readonly ifConfig?: number },
  ) => {
    const other = others.shift()
    if (other !== undefined) {
      servers.push(url(other))
      num += 1
    }
    if (ifConfig !== num) {
      const detail = 'there is a newer configuration'
      throw new ShardglassError({ code: 'condition-failed', detail, outcome: 'not_applied' })
    }
    servers.splice(0, servers.length, ...wanted.servers)
    num += 1
    return config()
  }
  const members = async () => ({ 1: [...servers] })
  const shardmasters = {
    query: async () => config(),
    history: async () => [config()],
    machines: async () => ({ machines: [] }),
    members,
    change,
  }
  return { servers, session: { shardmasters, isJson: true, token: '' } as unknown as Session }
}

/** They have decided slot 40, and read both lists anew for each answer. */
function leaderAndFollower(durable: readonly number[], voters: readonly number[]) {
  return Promise.all(
    ['leader', 'follower'].map((role, replica) => {
      return scriptedNode(() => {
        const slots = { decided: 40, durable: durable[replica] }
        const members = voters.map(id => ({ replica: id }))
        const status = { gid: 1, replica, role, members, slots, machine: { config: 6, shards: [] } }
        return { status: 200, body: statusJson(status) }
      })
    }),
  )
}

test('a change that loses a race is recomputed from the new configuration', async () => {
  const { servers, session } = clusterWith([3, 4])
  assert.is(await add(session, '1', url(9), {}), 0)
  assert.equal(servers, [1, 2, 3, 4, 9].map(url))
})

test('a change that names its configuration is not recomputed after a lost race', async () => {
  const { servers, session } = clusterWith([3])
  try {
    await add(session, '1', url(9), { ifConfig: '5' })
    assert.unreachable()
  } catch (error) {
    assert.match(String(error), 'there is a newer configuration')
  }
  assert.equal(servers, [1, 2, 3].map(url))
})

test('a new replica does not get the id of a voter pending removal', async () => {
  const cases = [
    { voters: [0, 1, 2], places: (own: string) => ['', own, '', url(9)] },
    { voters: [1, 2], places: (own: string) => [url(9), own] },
  ]
  for (const { voters, places } of cases) {
    const body = statusJson({ members: voters.map(replica => ({ replica })) })
    const node = await scriptedNode(() => ({ status: 200, body }))
    const { servers, session } = clusterWith([], ['', node.url])
    await add(session, '1', url(9), {}).finally(() => node.close())
    assert.equal(servers, places(node.url))
  }
})

test('a shardmaster that lags does not have the last change undone', async () => {
  const { servers, session } = clusterWith([], [1, 2, 3].map(url))
  session.shardmasters.members = async () => ({ 1: [url(1), url(2)] })
  assert.is(await add(session, '1', url(9), {}), 0)
  assert.equal(servers, [1, 2, 3, 9].map(url))
})

test('a removed replica is needed until most of the others have on their disks what it voted for', async () => {
  const durable = [40, 39]
  const nodes = await leaderAndFollower(durable, [0, 1])
  const removed = () => {
    const { session } = clusterWith([], [...nodes.map(node => node.url), url(9)])
    return remove(session, '1/2', { wait: true, waitSeconds: '0.2' })
  }
  try {
    assert.is(await removed(), CODE.unavailable)
    durable[1] = 40
    assert.is(await removed(), CODE.ok)
  } finally {
    await Promise.all(nodes.map(node => node.close()))
  }
})

test('an added replica is waited for until more replicas than the leader know that it votes', async () => {
  const durable = [40, 39]
  const members = [0, 1]
  const nodes = await leaderAndFollower(durable, members)
  const added = () => {
    const servers = nodes.map(node => node.url)
    const { session } = clusterWith([], servers)
    members.length = 2
    session.shardmasters.members = async () => {
      members[2] = 2
      return { 1: servers }
    }
    return add(session, '1', url(9), { wait: true, waitSeconds: '0.2' })
  }
  try {
    assert.is(await added(), CODE.unavailable)
    durable[1] = 40
    assert.is(await added(), CODE.ok)
  } finally {
    await Promise.all(nodes.map(node => node.close()))
  }
})

test('an added replica that has no vote yet is waited for, whatever the disks have', async () => {
  const nodes = await leaderAndFollower([40, 40], [0, 1])
  const servers = nodes.map(node => node.url)
  const { session } = clusterWith([], servers)
  try {
    assert.is(await add(session, '1', url(9), { wait: true, waitSeconds: '0.2' }), CODE.unavailable)
  } finally {
    await Promise.all(nodes.map(node => node.close()))
  }
})

test('a group that writes all the time is not waited for until its disks have caught up', async () => {
  let decided = 40
  const node = await scriptedNode(() => {
    decided += 1
    const slots = { decided, durable: decided - 1 }
    const leader = { gid: 1, replica: 0, role: 'leader', members: [{ replica: 0 }] }
    const body = statusJson({ ...leader, slots, machine: { config: 6, shards: [] } })
    return { status: 200, body }
  })
  const { session } = clusterWith([], [node.url, url(9)])
  const flags = { wait: true, waitSeconds: '10' }
  assert.is(await remove(session, '1/1', flags).finally(() => node.close()), CODE.ok)
})

test("a wait for a replacement shows the new replica's progress", async () => {
  const status = { gid: 1, replica: 2, role: 'stranger', snapshot: { bytes: 5e6, total: 9e6 } }
  const learner = await scriptedNode(() => ({ status: 200, body: statusJson(status) }))
  const nodes = await leaderAndFollower([40, 40], [0, 1])
  const servers = nodes.map(node => node.url)
  const { session } = clusterWith([], servers)
  const { write } = process.stderr
  let said = ''
  process.stderr.write = text => {
    said += String(text)
    return true
  }
  try {
    const flags = { wait: true, waitSeconds: '0.2' }
    await replace({ ...session, isJson: false }, '1/1', learner.url, flags)
  } finally {
    process.stderr.write = write
    await Promise.all([learner, ...nodes].map(node => node.close()))
  }
  assert.match(said, '1/2 learner: 5 of about 9 MB copied')
})

test('a group whose majority includes a replica pending removal is not taken for lost', async () => {
  const members = [0, 1, 2].map(replica => ({ replica, incarnation: `i${replica}` }))
  const own = {
    gid: 1,
    replica: 0,
    incarnation: 'i0',
    formation: 'a-b-c',
    slots: { first: 1, decided: 9 },
    log: { entries: 9 },
  }
  const status = { ...own, role: 'follower', leader: 2, isReady: true, members }
  const node = await scriptedNode(() => ({ status: 200, body: statusJson(status) }))
  const dead = await scriptedNode(() => 'reset')
  const servers = [node.url, dead.url, '']
  const { session } = clusterWith([], servers)
  try {
    const { survival } = await survivalIn(session, servers, { op: 'address', gid: 1, servers })
    assert.is(survival.now, 0)
    const said = await recover(session, '1', {}).then(String, String)
    assert.match(said, '2 of 3 replicas are reachable: nothing is lost')
  } finally {
    await Promise.all([node.close(), dead.close()])
  }
})

test.run()
