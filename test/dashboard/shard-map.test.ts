// The shard map during outages, and differences between configurations that move no shard.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { serving, simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('shard map and configuration differences')

async function pageOf(cluster, path = '/overview/-/map') {
  const rig = new DashboardRig(cluster)
  try {
    const { cookie } = await rig.login(TOKEN.reader)
    await rig.poll()
    return await (await rig.get(path, { cookie })).text()
  } finally {
    await rig.stop()
  }
}

const leader = (cluster, gid) => cluster.statuses.get(urlsOf(gid)[0])

/** Followers first: the leader has not noticed yet. */
function kill(cluster, gid, count = 3) {
  for (const url of urlsOf(gid).slice(-count)) cluster.statuses.delete(url)
}

/** Shard 0 is on its way from group 1 to group 2, and one of them dies. */
function move(cluster, phase, dead) {
  cluster.config.shards[0] = 2
  Object.assign(leader(cluster, 1).machine.shards[0], { phase, peer: 2 })
  leader(cluster, 2).machine.shards.push({ ...serving(0), phase: 'awaited', peer: 1 })
  if (dead) kill(cluster, dead)
}

const flag = (cluster, fields) => Object.assign(leader(cluster, 1).machine.shards[1], fields)

for (const [situation, arrange, shards, cause] of [
  ['one replica down', c => kill(c, 1, 1), []],
  ['the majority lost', c => kill(c, 1, 2), [0, 2], 'group 1 has lost quorum'],
  ['a dead group', c => kill(c, 2), [1, 3], 'group 2 is down'],
  ['an election', c => (leader(c, 1).role = 'follower'), [0, 2], 'group 1 has no leader'],
  [
    'emptied disks',
    c => (leader(c, 1).machine.isDataMissing = true),
    [0, 2],
    'group 1 has lost its data',
  ],
  ['a lost shard', c => flag(c, { isLost: true }), [2], 'lost in a recovery'],
  ['a suspended shard', c => flag(c, { isSuspended: true }), [2], 'suspended'],
  ['a healthy move', c => move(c, 'leaving'), []],
  ['a dead source', c => move(c, 'serving', 1), [0, 2], 'group 1 is down'],
  [
    'a destination that died during the copy',
    c => move(c, 'serving', 2),
    [1, 3],
    'group 2 is down',
  ],
  [
    'a destination that died after the freeze',
    c => move(c, 'leaving', 2),
    [0, 1, 3],
    'group 2 is down',
  ],
]) {
  test(`with ${situation}, ${shards.length} of 4 shards are marked unavailable`, async () => {
    const cluster = simulated(4, 2)
    arrange(cluster)
    const page = await pageOf(cluster)
    const marked = [...page.matchAll(/class="shard [^"]*unavailable"[^>]*title="shard (\d+)/g)]
    assert.equal([...new Set(marked.map(match => Number(match[1])))].sort(), shards)
    if (cause) assert.match(page, `unavailable: ${cause}`)
  })
}

test('a dead group has an unknown number of keys, not zero', async () => {
  const cluster = simulated(4, 2)
  kill(cluster, 2)
  const { groups } = JSON.parse(await pageOf(cluster, '/overview.json'))
  assert.equal(
    groups.slice(1).map(({ keys }) => keys),
    [202, null],
  )
})

test('the map of 10,000 shards shows an outage too', async () => {
  const cluster = simulated(10_000, 4)
  kill(cluster, 3, 2)
  const page = await pageOf(cluster, '/shards')
  assert.match(page, '<path class="unavailable"')
  assert.match(page, '2,500 shards are unavailable: group 3 has lost quorum (2, 6, ')
})

test('every kind of change is named, in a configuration and in a comparison', async () => {
  const [a, b, c] = urlsOf(1)
  const d = 'http://127.0.1.9:4000'
  for (const [fields, text] of [
    [{ addresses: { 1: [a, b, c, d] } }, 'Replica 3 of group 1 added at 127.0.1.9:4000'],
    [{ addresses: { 1: [a, '', c] } }, 'Replica 1 of group 1 removed from 127.0.1.2:4000'],
    [
      { groups: { 1: [a, b, d], 2: urlsOf(2) } },
      'Replica 2 of group 1 moved from 127.0.1.3:4000 to 127.0.1.9:4000',
    ],
    [{ addresses: { 0: [d] } }, 'Replica 0 of the shardmasters at 127.0.1.9:4000'],
    [{ pinned: [0, 1, 2] }, 'Shards pinned: 1–2'],
    [{ pinned: [] }, 'Shards unpinned: 0'],
    [{ abandoned: { 7: 3 } }, 'Group 7 abandoned'],
    [{ epoch: 9 }, 'New epoch'],
    [{ restore: { backup: 'x', since: 3, phase: 'loading' } }, 'configuration 3: loading'],
    [{}, 'are the same'],
  ]) {
    const cluster = simulated(4, 2)
    cluster.earlier = [{ ...cluster.config, pinned: [0] }]
    cluster.config = { ...cluster.earlier[0], num: 3, ...fields }
    for (const path of ['/configs/3', '/configs/2..3'])
      assert.match(await pageOf(cluster, path), text)
  }
})

test('a long list of unavailable shards unfolds to its end', async () => {
  const cluster = simulated(280, 7)
  for (let gid = 1; gid <= 7; gid++) kill(cluster, gid)
  const [, all = ''] =
    /<details>(.*?)<\/details>/.exec(await pageOf(cluster, '/shards/-/map')) ?? []
  const listed = [...all.matchAll(/\(([\d, ]+)\)/g)].flatMap(([, shards]) => shards.split(', '))
  assert.equal(new Set(listed).size, 280)
})

test.run()
