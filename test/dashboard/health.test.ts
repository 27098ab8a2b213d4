import '../support/steady-clock.ts'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Alarms } from '../../dashboard/model/alarms.ts'
import type { NodeView } from '../../dashboard/model/node-status.ts'
import { scrapeOf } from '../../dashboard/model/scrape.ts'
import { until } from '../support/cluster.ts'
import { DashboardRig, TOKEN } from '../support/dashboard-rig.ts'
import { MASTERS, simulated, statusOf, urlsOf } from '../support/simulated-asker.ts'

const test = suite('health on the dashboard')
let rig: DashboardRig
let cookie = ''
let archive: Server | null = null

async function begin(archive: string | null = null): Promise<void> {
  rig = new DashboardRig(simulated(16, 2), archive)
  cookie = (await rig.login(TOKEN.admin)).cookie
}

test.before.each(() => begin())

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
  archive?.close()
  archive?.closeAllConnections()
  archive = null
})

async function later(ms = 2_000): Promise<void> {
  rig.nowMs += ms
  await rig.dashboard.services.reader.refresh()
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
  const pages = ['/', '/groups', '/groups/1', '/reconfigure', '/groups/0']
  for (const path of pages) {
    const page = await textOf(path)
    assert.not.match(page, /has left|a spare|as a spare|No shards assigned|safe to stop|Good/, path)
  }
  assert.match(await told(), /Critical Cannot read the configuration from any shardmaster/)
  assert.match(await textOf('/groups'), /g1 not known yet .* 3\/3 – /)
  rig.cluster.isMasterAway = false
  await later()
  assert.match(await told(), /Good The shardmasters and 2 groups are serving/)
})

test('what an alert is about is never called good', async () => {
  const [leader = '', follower = ''] = urlsOf(1)
  const good = rig.cluster.statuses.get(follower)!
  const head = rig.cluster.statuses.get(leader)!
  const put = (url: string, change: Partial<typeof good>) =>
    void rig.cluster.statuses.set(url, { ...(url === leader ? head : good), ...change })
  const silent = head.members.map(member => ({ ...member, silentMicros: 11_000_000 }))
  const cases: [string, Partial<typeof good>, RegExp][] = [
    [follower, { isReady: false }, /is up but not ready/],
    [follower, { role: 'leader' }, /each claim to be the leader/],
    [follower, { role: 'stranger' }, /lost its disk/],
    [follower, { slots: { ...good.slots, decided: 0, applied: 0 } }, /is up|slots behind/],
    [leader, { members: silent }, /responds to the dashboard but not to its leader/],
    [leader, { slots: { ...head.slots, applied: 900_000, decided: 900_000 } }, /store on disk/],
  ]
  for (const [url, change, text] of cases) {
    if (text.source.includes('behind')) put(leader, { slots: { ...head.slots, decided: 5_000 } })
    put(url, change)
    await later()
    const words = await told()
    assert.match(words, text)
    assert.not.match(words, /Good/)
    put(leader, {})
    put(follower, {})
  }
  await later()
  assert.match(await told(), /^ Good/)
  const { config } = rig.cluster
  rig.cluster.config = {
    ...config,
    num: 3,
    shards: config.shards.with(0, 2).with(2, 2),
    at: rig.nowMs,
  }
  await later()
  assert.match(await told(), /^ Note The shardmasters.* unbalanced, with 6 to 10 shards/)
  await later(130_000)
  assert.match(await told(), /Critical Group 1 is still at configuration 1, and 3 is the latest/)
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

test('a long move shows how much is left, and is trouble only when nothing arrives', async () => {
  const { config } = rig.cluster
  rig.cluster.config = { ...config, num: 4, at: rig.nowMs }
  for (const bytes of [100, 200, 300, 400]) {
    copy(bytes, bytes)
    await later(50_000)
    assert.not.match(await told(), /Critical/)
  }
  const page = await textOf('/handoffs')
  assert.match(page, /0 g1 g2 being copied 400 B of 1000 B, 10 keys/)
  assert.match(page, /2 g1 g2 waiting 0 B of 1000 B, 10 keys/)
  copy(400, 900)
  await later(70_000)
  assert.match(await told(), /Critical 2 shards \(0, 2\) in transit with no progress/)
  assert.match(await told(), /Critical Group 1 is still at configuration 3, and 4 is the latest/)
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

test('a majority, and what can be lost, is counted among those who vote', async () => {
  const [leader = '', follower = ''] = urlsOf(1)
  const { statuses } = rig.cluster
  statuses.set(follower, { ...statusOf(1, 1, []), role: 'stranger' })
  await later()
  assert.not.match(await told(), /can lose/)
  const alone = statusOf(1, 0, [])
  statuses.set(leader, { ...alone, members: alone.members.slice(0, 1) })
  for (const added of urlsOf(1).slice(1)) statuses.delete(added)
  await later()
  assert.match(await told(), /^ Warning Group 1: \S+ \S+ do not respond, leaving no margin/)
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
  test(`a replica of group ${gid} that is to go is shown and counted until its vote ends`, async () => {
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

test('one that was to go before anybody looked is found by an earlier configuration', async () => {
  await rig.stop()
  rig = new DashboardRig(simulated(16, 2), null)
  replaceLeader(1, urlsOf(1))
  cookie = (await rig.login(TOKEN.admin)).cookie
  await later()
  await later()
  assert.match(await textOf('/groups/1'), /3 of 4 up.*; pending removal/)
})

test('a replica that stands still again and again is told, also while it answers', async () => {
  const [, url = ''] = urlsOf(1)
  const status = rig.cluster.statuses.get(url)!
  await later()
  for (let times = 0; times < 2; times++) {
    rig.cluster.statuses.delete(url)
    await later()
    rig.cluster.statuses.set(url, status)
    await later()
    if (times === 0) assert.match(await told(), /^ Good/, 'one restart is none')
  }
  assert.match(await told(), /Warning 127\.0\.1\.2:4000 is flapping: 2 outages/)
  assert.match(
    await told(),
    /Note The shardmasters and 2 groups are serving, and all replicas are up/,
  )
  await later(310_000)
  assert.not.match(await told(), /is flapping/)
})

test('an archive that is away, full or silent is told, and one that hangs holds nothing up', async () => {
  await rig.stop()
  let answer: Record<string, unknown> | null = null
  const server = createServer((_request, response) => {
    if (answer !== null) response.end(JSON.stringify(answer))
  })
  archive = server
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  await begin(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const startedAt = performance.now()
  assert.match(await told(), /^ Good.* Note The trace archive has not responded yet/)
  assert.ok(performance.now() - startedAt < 1_500)
  await later(30_000)
  assert.match(await told(), /Warning The trace archive has not responded yet/)
  await rig.stop()
  const fates = { stored: 5, duplicate: 0, rejected: 0, expired: 0 }
  const status = {
    ...{ version: '1', schemaVersion: 1, spans: 5, bytes: 9, oldestMicros: 1, newestMicros: 2 },
    ...{ segments: 1, fates, bounds: { bytesMax: 9, ageMsMax: 9 }, refusing: null },
  }
  answer = status
  await begin(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  assert.match(await told(), /^ Good/)
  const tells = (text: RegExp) => {
    return until(String(text), async () => {
      await later(5_001)
      return text.test(await told())
    })
  }
  answer = { ...status, refusing: 'the disk is full' }
  await tells(/Warning The trace archive is rejecting all spans \(the disk is full\)/)
  answer = { ...status, fates: { ...fates, rejected: 3 } }
  await tells(/rejected spans: 3 spans so far/)
  server.close()
  server.closeAllConnections()
  await tells(/Warning The trace archive is unavailable/)
})

test('metrics are judged by the limits of the alerts', () => {
  const node: NodeView = {
    ...{ url: 'u', name: 'kv1a', seenAt: 0, error: null, status: statusOf(1, 0, []) },
  }
  const judged = (before: string, now: string) => {
    const alarms = new Alarms()
    const read = (text: string) => new Map([['u', scrapeOf(text)]])
    alarms.note(0, read(before))
    alarms.note(60_000, read(now))
    return alarms.findings([node]).map(({ text }) => text)
  }
  const cases: [string, string, RegExp][] = [
    ['shardglass_wal_is_full 0', 'shardglass_wal_is_full 1', /no space left/],
    [
      'shardglass_store_full_rounds_total 1',
      'shardglass_store_full_rounds_total 2',
      /no space left/,
    ],
    ['', 'shardglass_disk_free_bytes 5\nshardglass_disk_size_bytes 100', /5 % of its disk free/],
    ['', 'shardglass_config_poll_age_seconds 12', /not reached a shardmaster for 12 s/],
    ['', 'process_open_fds 90\nprocess_max_fds 100', /running out of file descriptors/],
    [
      'shardglass_event_loop_utilization_ratio 0.97',
      'shardglass_event_loop_utilization_ratio 0.99',
      /busy 97 % of its time/,
    ],
    ['', 'shardglass_trace_spans_total{result="dropped"} 4', /lost 4 spans/],
    ['', 'shardglass_paxos_rejections_total{phase="accept"} 400', /competing for leadership/],
    [
      '',
      'shardglass_requests_total{op="put",code="overloaded"} 90',
      /overloaded and rejecting requests/,
    ],
    [
      '',
      'shardglass_requests_total{op="put",code="ok"} 99\nshardglass_requests_total{op="put",code="timeout"} 1',
      /1 % of recent requests failed/,
    ],
    ['', histogram('wal_sync_duration_seconds', ''), /has a p99 fsync latency of/],
    [
      '',
      histogram('paxos_peer_answer_seconds', 'peer="2",'),
      /p99 accept latency of .* from replica 2/,
    ],
    ['', histogram('request_duration_seconds', 'op="put",'), /The p99 request latency is/],
  ]
  for (const [before, now, text] of cases) assert.match(judged(before, now).join(' '), text)
  const calm = [
    'shardglass_wal_is_full 0\nshardglass_trace_spans_total{result="stored"} 9',
    'shardglass_paxos_rejections_total{phase="heartbeat"} 900',
    'shardglass_requests_total{op="other",code="timeout"} 50',
    'shardglass_disk_free_bytes 50\nshardglass_disk_size_bytes 100',
  ]
  for (const text of calm) assert.equal(judged('', text), [], text)
})

/** A hundred that took between 0.2 and 0.4 s. */
function histogram(name: string, labels: string): string {
  return [
    ['0.2', 0],
    ['0.4', 100],
    ['+Inf', 100],
  ]
    .map(([le, count]) => `shardglass_${name}_bucket{${labels}le="${le}"} ${count}`)
    .join('\n')
}

test.run()
