import '../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { MASTERS, simulated, statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('health on the dashboard')
let rig: DashboardRig
let cookie = ''

async function begin(): Promise<void> {
  rig = new DashboardRig(simulated(16, 2))
  cookie = (await rig.login(TOKEN.admin)).cookie
}

test.before.each(() => begin())

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
})

async function later(ms = 2_000): Promise<void> {
  rig.nowMs += ms
  await rig.poll()
}

/** The first findings are the worst. */
async function told(): Promise<string> {
  const page = await (await rig.get('/overview/-/health', { cookie })).text()
  return page.replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
}

const textOf = async (path: string) => {
  const page = await (await rig.get(path, { cookie })).text()
  return page.replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
}

test('nothing is said about membership before a configuration was seen', async () => {
  await rig.stop()
  const cluster = simulated(16, 2)
  cluster.isMasterAway = true
  rig = new DashboardRig(
    cluster,
    null,
    [1, 2].flatMap(gid => urlsOf(gid)).map(url => ({ name: url, url })),
  )
  cookie = (await rig.login(TOKEN.admin)).cookie
  const pages = ['/', '/nodes', '/groups/1', '/reconfigure', '/groups/0']
  for (const path of pages) {
    const page = await textOf(path)
    assert.not.match(page, /has left|a spare|as a spare|No shards assigned|safe to stop|Good/, path)
  }
  assert.match(
    await told(),
    /^ Critical The shardmasters are down.* Note Cannot read the configuration from any shardmaster/,
  )
  assert.match(await textOf('/nodes'), /g1 not known yet 3\/3 856 keys/)
  rig.cluster.isMasterAway = false
  await later()
  assert.match(await told(), /Good The shardmasters and 2 groups are serving/)
})

test('a restarted dashboard never says Good about trouble that began before', async () => {
  rig.cluster.statuses.get(urlsOf(1)[1])!.isReady = false
  await rig.restart()
  cookie = (await rig.login(TOKEN.admin)).cookie
  for (let looks = 0; looks < 5; looks++) {
    assert.match(await told(), /^ Unknown Checking whether this lasts: .* is up but not ready/)
    await later()
  }
  assert.match(await told(), /^ Warning Group 1: 127.0.1.2:4000 is up but not ready/)
})

test('a verdict that is not renewed becomes unknown', async () => {
  assert.match(await told(), /^ Good/)
  rig.nowMs += 50_000
  const { status, headline } = rig.dashboard.services.reader.health.verdict()
  assert.equal([status, headline], ['unknown', 'The last check was 50 s ago.'])
})

test('a scrape that waits for frozen nodes leaves no Good above groups without a leader', async () => {
  await later()
  const { health } = rig.dashboard.services.reader
  const { source, statuses } = rig.cluster
  assert.is(health.verdict().status, 'good')
  const { metrics } = source
  let thaw = () => {}
  const frozen = new Promise(resolve => (thaw = resolve))
  source.metrics = (...args) => frozen.then(() => metrics(...args))
  for (const url of urlsOf(2)) statuses.delete(url)
  for (let poll = 0; poll < 2; poll++) {
    rig.nowMs += 2_000
    await rig.dashboard.services.reader.poll()
  }
  assert.match(health.verdict().headline, '1 group without a leader: checking why.')
  thaw()
  await later()
  assert.is(health.verdict().status, 'critical')
})

test('a cause comes with its action, links and folded symptoms, also on the page of its group', async () => {
  for (const url of urlsOf(2)) rig.cluster.statuses.delete(url)
  await later()
  const cause =
    /Critical Group 2 is down.* Start .* details recovery runbook (since \S+ UTC )?2 symptoms.* Replica down: [^,]+, [^,]+, [^,]+\./
  assert.match(await told(), cause)
  assert.match(await textOf('/groups/2'), cause)
  assert.not.match(await textOf('/groups/1/-/findings'), 'Critical')
})

/** Shards 0 and 2 are to go from group 1 to group 2, which has so many bytes of the first; the giver has sent more. */
function copy(takenBytes: number, sentBytes: number): void {
  const of = { config: 3, keys: 10, bytes: 1_000 }
  for (const gid of [1, 2]) {
    const held = [0, 2].map(shard => {
      if (gid === 1) return { ...of, shard, phase: 'serving', peer: 2 }
      const bytes = shard === 0 ? takenBytes : 0
      return { ...of, shard, phase: 'awaited', peer: 1, keys: bytes / 100, bytes }
    })
    const handoffs = gid === 1 ? [{ ...of, shard: 0, to: 2, sentKeys: 1, sentBytes }] : []
    for (const [replica, url] of urlsOf(gid).entries()) {
      const status = statusOf(gid, replica, held)
      const machine = { ...status.machine, config: 3, handoffs }
      rig.cluster.statuses.set(url, { ...status, machine })
    }
  }
}

test('a long move shows how much is left', async () => {
  const { config } = rig.cluster
  rig.cluster.config = { ...config, num: 4, at: rig.nowMs }
  for (const bytes of [100, 200, 300, 400]) {
    copy(bytes, bytes)
    await later(50_000)
  }
  const page = await textOf('/configs?show=handoffs')
  assert.match(page, /0 g1 g2 being copied 400 B of 1000 B, 10 keys/)
  assert.match(page, /2 g1 g2 waiting 0 B of 1000 B, 10 keys/)
})

test('a group that left before anybody looked is found while its shards are awaited', async () => {
  await rig.stop()
  const cluster = simulated(16, 2)
  const { config } = cluster
  const cause = { op: 'leave', gid: 1, actor: 'admin' } as const
  const shards = config.shards.map(() => 2)
  cluster.earlier = [config]
  cluster.config = { ...config, num: 3, shards, groups: { 2: urlsOf(2) }, cause }
  rig = new DashboardRig(cluster, null)
  copy(100, 100)
  cookie = (await rig.login(TOKEN.admin)).cookie
  await later()
  await later()
  assert.match(await told(), /Group 1 has left and still holds 2 shards: do not stop it yet/)
})

test('the majority and the tolerated failures are counted among the voters', async () => {
  const [leader = '', follower = ''] = urlsOf(1)
  const { statuses } = rig.cluster
  statuses.set(follower, { ...statusOf(1, 1, []), role: 'stranger' })
  await later()
  assert.not.match(await told(), /can lose/)
  const alone = statusOf(1, 0, [])
  statuses.set(leader, { ...alone, members: alone.members.slice(0, 1) })
  for (const added of urlsOf(1).slice(1)) statuses.delete(added)
  await later()
  assert.match(await told(), /^ Warning Group 1: \S+ does not respond, and has no vote/)
  assert.match(await textOf('/groups/1'), 'quorum is 1')
})

/** Its leader is to make way for a replica that does not run yet. */
function replaceLeader(gid: number, urls: readonly string[]): void {
  const { config } = rig.cluster
  const places = ['', ...urls.slice(1), 'http://127.0.0.1:9']
  const groups = gid === 0 ? config.groups : { ...config.groups, [gid]: places.slice(1) }
  rig.cluster.earlier = [config]
  rig.cluster.config = { ...config, num: config.num + 1, groups, addresses: { [gid]: places } }
}

for (const [gid, urls] of [MASTERS, urlsOf(1)].entries()) {
  test(`a replica of group ${gid} pending removal is shown and counted until its vote ends`, async () => {
    await later()
    replaceLeader(gid, urls)
    for (let looks = 0; looks < 2; looks++) {
      await later()
      assert.match(await textOf(`/groups/${gid}`), /3 of 4 up; quorum is 2.*; pending removal/)
      assert.not.match(await told(), /no margin|no leader/)
    }
    const next = statusOf(gid, 1, [])
    const newer = { members: next.members.slice(1), slots: { ...next.slots, applied: 600 } }
    rig.cluster.statuses.set(urls[1]!, { ...next, ...newer })
    await later()
    assert.match(await textOf(`/groups/${gid}`), '2 of 3 up')
  })
}

test('a removal that began before the dashboard looked is found in an earlier configuration', async () => {
  await rig.stop()
  rig = new DashboardRig(simulated(16, 2), null)
  replaceLeader(1, urlsOf(1))
  cookie = (await rig.login(TOKEN.admin)).cookie
  await later()
  await later()
  assert.match(await textOf('/groups/1'), /3 of 4 up.*; pending removal/)
})

test.run()
