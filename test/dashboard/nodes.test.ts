import '../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { NODE_COLUMNS } from '../../dashboard/views/node-table.tsx'
import { ALERTS } from '../../ops/monitoring/alerts/alert-rules.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { MASTERS, simulated, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('the Nodes page')
let rig: DashboardRig
let cookie = ''

async function begin(cluster = simulated(16, 2)): Promise<void> {
  rig = new DashboardRig(cluster)
  cookie = (await rig.login(TOKEN.reader)).cookie
  await poll(1)
}

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
})

async function poll(times = 5, before = _round => undefined): Promise<void> {
  for (let round = 1; round <= times; round++) {
    before(round)
    rig.nowMs += 10_000
    for (const [url, status] of rig.cluster.statuses)
      rig.cluster.statuses.set(url, { ...status, uptimeSeconds: status.uptimeSeconds + 10 })
    await rig.poll()
  }
}

const html = async (path: string) => (await rig.get(path, { cookie })).text()
const textOf = (markup = '') =>
  markup
    .replace(/<[^>]+>/g, ' ')
    .replace(/\s+/g, ' ')
    .trim()

async function rows(path = '/nodes') {
  return [...(await html(path)).matchAll(/<tr id="([^"]+)">(.*?)<\/tr>/gs)].map(
    ([, id, cells]) => ({
      id,
      text: textOf(cells),
      flagged: textOf(/flagged[^>]*>(.*?)<\/td>/.exec(cells)?.[1]),
    }),
  )
}

test('healthy nodes are listed by group, and nothing is highlighted', async () => {
  await begin()
  await poll()
  const ids = [0, 1, 2].flatMap(gid => [0, 1, 2].map(replica => `node-${gid}-${replica}`))
  assert.equal(
    (await rows()).map(({ id }) => id),
    ids,
  )
  assert.not.match(await html('/nodes'), /flagged|badge/)
  for (const name of NODE_COLUMNS.flatMap(({ conditions }) => conditions))
    assert.ok(
      ALERTS.some(alert => alert.name === `Shardglass${name}`),
      name,
    )
})

for (const [label, gauges, flagged] of [
  ['disk slow', { wal_sync_median_seconds: 0.3 }, '– median 300 ms'],
  ['process frozen', { event_loop_frozen_ratio: 0.85 }, '85 %'],
  [
    'disk full',
    { disk_is_full: 1, disk_free_bytes: 10, disk_size_bytes: 1000 },
    '10 B, 1 % uses 0 B',
  ],
  ['replica corrupt', { store_quarantine_age_seconds: 5 }, ''],
]) {
  test(`"${label}" links from the overview to the first row, which shows it`, async () => {
    await begin()
    rig.cluster.metrics.set(urlsOf(2)[1], gauges)
    await poll()
    const [first, second] = await rows()
    assert.equal([first.id, first.flagged, second.id], ['node-2-1', flagged, 'node-2-0'])
    assert.match(first.text, label)
    assert.match(await html('/'), 'href="/nodes#node-2-1"')
  })
}

test('a slow round trip is shown on the follower, as a lower bound beyond the last bucket', async () => {
  await begin()
  await poll(35, round => {
    rig.cluster.metrics.set(urlsOf(1)[0], {
      'paxos_peer_answer_seconds_bucket{peer="2",le="0.4"}': 0,
      'paxos_peer_answer_seconds_bucket{peer="2",le="+Inf"}': 1000 * round,
      'paxos_peer_answer_seconds_count{peer="2"}': 1000 * round,
    })
  })
  const slow = (await rows()).filter(({ text }) => text.includes('over 400 ms'))
  assert.equal(
    slow.map(({ id }) => id),
    ['node-1-2'],
  )
  rig.cluster.statuses.delete(urlsOf(1)[2])
  await poll(1)
  assert.not.match((await rows())[0].text, '400 ms', 'not once it is dead')
})

test('a dead group comes before a slow disk, without the figures that it last reported', async () => {
  const cluster = simulated(16, 2)
  cluster.statuses.delete(urlsOf(2)[2])
  cluster.metrics.set(urlsOf(2)[0], { disk_free_bytes: 900, disk_size_bytes: 1000 })
  cluster.metrics.set(urlsOf(1)[1], { wal_sync_median_seconds: 0.3 })
  await begin(cluster)
  for (const url of urlsOf(2)) cluster.statuses.delete(url)
  await poll()
  const found = (await rows()).slice(0, 4)
  assert.equal(
    found.map(({ id }) => id),
    ['node-2-0', 'node-2-1', 'node-2-2', 'node-1-1'],
  )
  assert.match(
    found[0].text,
    /not reachable, last seen 50 s ago by this dashboard quorum lost.* (– ){7}0\.1\.0/,
  )
  assert.match(found[2].text, 'never seen')
})

test('a shardmaster that never responded has the row that its finding links to', async () => {
  const cluster = simulated(16, 2)
  cluster.statuses.delete(MASTERS[1])
  await begin(cluster)
  await poll()
  assert.match(await html('/'), 'href="/nodes#node-0-1"')
  assert.is((await rows())[0].id, 'node-0-1')
})

test('restarts are counted', async () => {
  await begin()
  const { statuses } = rig.cluster
  statuses.set(MASTERS[0], { ...statuses.get(MASTERS[0]), uptimeSeconds: -8 })
  await poll(2)
  assert.match((await rows())[0].text, '12 s 1 restart ')
})

test('of 903 nodes those of a group in trouble are shown, and the other groups take a line each', async () => {
  const cluster = simulated(10_000, 300)
  cluster.statuses.delete(urlsOf(300)[2])
  await begin(cluster)
  const found = await rows()
  assert.equal([found.length, found[0].id], [3, 'node-300-2'])
  assert.match(await html('/nodes'), '300 other groups')
  assert.is(JSON.parse(await html('/nodes.json')).nodes.length, 200)
  assert.is((await rows('/nodes?gid=299')).length, 3)
  for (const gid of ['301', 'x'])
    assert.is((await rig.get(`/nodes?gid=${gid}`, { cookie })).status, 404)
})

test.run()
