import '../support/steady-clock.ts'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { serving, simulated, statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { sized } from '../support/size.ts'

const test = suite('pages of the dashboard')
const HANDOFFS = '/configs?show=handoffs'
const INSTANCES = '/traces?name=paxos.instance'
let rig: DashboardRig
let cookie = ''

test.before.each(async () => {
  rig = new DashboardRig()
  cookie = (await rig.login(TOKEN.admin)).cookie
})

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
})

const html = async (path: string) => (await rig.get(path, { cookie })).text()
const json = async (path: string) => JSON.parse(await html(path)) as Record<string, unknown>

/** What a reader sees: no markup. */
const textOf = (page: string) => page.replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')

async function later(): Promise<void> {
  rig.nowMs += 2_000
  await rig.poll()
}

test('the overview says in words that all is well, and its JSON form says the same', async () => {
  const page = textOf(await html('/'))
  assert.match(
    page,
    /The shardmasters and 2 groups are serving, and all replicas are up\. Each group can lose any one replica/,
  )
  const twin = await json('/overview.json')
  assert.is((twin.findings as { text: string }[])[0]?.text.slice(0, 16), 'The shardmasters')
  assert.is((twin.config as { num: number }).num, 2)
  assert.is((twin.groups as unknown[]).length, 3)
})

test('every shard is a cell with its group in words', async () => {
  const page = await html('/shards/-/map')
  for (let shard = 0; shard < 16; shard++) {
    assert.match(page, new RegExp(`<b>${shard}</b><i>g${(shard % 2) + 1}</i>`))
  }
})

test('a replica that is away, a lost majority and a silent shardmaster are reported', async () => {
  const [first = '', second = ''] = urlsOf(1)
  await html('/')
  rig.cluster.statuses.delete(first)
  await later()
  const margin =
    /Group 1: 127\.0\.1\.1:4000 does not respond, leaving no margin: one more failure stops it/
  assert.match(textOf(await html('/')), margin)
  assert.match(textOf(await html('/groups/1')), /not reachable, last seen 2 s ago/)
  await later()
  assert.match(
    textOf(await html('/')),
    /127\.0\.1\.1:4000 \(last seen as leader of group 1\) did not respond: not reachable/,
    'an event',
  )
  rig.cluster.statuses.delete(second)
  await later()
  assert.match(
    textOf(await html('/')),
    /Group 1 has lost quorum: 1 of 3 replicas are up, and its 8 shards cannot be served/,
  )
  rig.cluster.isMasterAway = true
  await later()
  const page = textOf(await html('/'))
  assert.match(
    page,
    /Cannot read the configuration from any shardmaster \(none answers\); configuration 2 is shown/,
  )
  assert.match(page, /Configuration 2 ?: group 2 added .* 16 shards/)
})

test('a node that hangs holds up no page', async () => {
  await html('/')
  const answer = rig.cluster.source.status
  let release = (): void => undefined
  const hanging = new Promise<void>(done => {
    release = done
  })
  const [slow = ''] = urlsOf(1)
  Object.assign(rig.cluster.source, {
    status: async (url: string, token: string) => {
      if (url === slow) await hanging
      return answer(url, token)
    },
  })
  rig.nowMs += 2_000
  const startedAt = performance.now()
  assert.match(await html('/'), /Shards/)
  assert.ok(performance.now() - startedAt < 500)
  release()
})

test("a group's page shows the disk of each replica, as its metrics have it", async () => {
  const [url = ''] = urlsOf(1)
  assert.match(await html('/groups/1'), /<th scope="col" class="num">Disk</)
  assert.not.match(textOf(await html('/groups/1')), /free of/, 'nobody has told yet')
  const disk = { disk_free_bytes: 3 * 2 ** 30, disk_size_bytes: 4 * 2 ** 30 }
  rig.cluster.metrics.set(url, { ...disk, wal_bytes: 2 ** 20, store_bytes: 2 ** 20 })
  rig.nowMs += 5_000
  await later()
  assert.match(textOf(await html('/groups/1')), /2 MiB 3 GiB free of 4 GiB/)
  const { disks } = await json('/groups/1.json')
  assert.equal(disks[url], { used: 2 ** 21, free: 3 * 2 ** 30, size: 4 * 2 ** 30 })
})

test('without the archive every filter and order still holds, or the page says that it does not', async () => {
  const line = (slot: number, durationMicros: number, origin = 'own') => ({
    ...{ traceId: 't', spanId: 's', gid: 1, slot, startMicros: 1_000_000 + slot, durationMicros },
    ...{ node: 'n', replica: 0, ballot: '1.0', origin, path: 'full', outcome: 'ok', commands: 1 },
    ...{ bytes: 1, quorum: 2, members: 3, proposedMicros: 1, decidedMicros: 2, appliedMicros: 3 },
    acceptors: [],
  })
  const instances = [line(4, 900), line(3, 2_000_000), line(2, 5_000_000), line(1, 7e6, 'noop')]
  const node = createServer((_, response) => response.end(JSON.stringify({ instances })))
  await new Promise<void>(done => node.listen(0, '127.0.0.1', done))
  const url = `http://127.0.0.1:${(node.address() as AddressInfo).port}`
  const { config } = rig.cluster
  rig.cluster.config = { ...config, num: 3, groups: { ...config.groups, 1: [url] } }
  rig.cluster.statuses.set(url, statusOf(1, 0, []))
  await later()
  const slots = async (query: string) => {
    const page = await html(`/traces?name=paxos.instance&gid=1${query}`)
    return [...page.matchAll(/\/groups\/1\/instances\/(\d+)"/g)].map(match => Number(match[1]))
  }
  assert.equal(await slots(''), [4, 3, 2, 1])
  assert.equal(await slots('&order=slowest&minMs=1000'), [1, 2, 3])
  assert.equal(await slots('&order=slowest&minMs=1000&origin=own'), [2, 3])
  assert.equal(await slots('&from=1h'), [], 'they are of 1970')
  const page = textOf(await html('/traces?name=paxos.instance&gid=1&order=slowest'))
  assert.match(page, /Slowest first, by duration .*Only the newest instances .* searched: 4/)
  assert.match(page, /Duration .* 7\.000 s/)
  for (const path of [INSTANCES, '/traces?name=', HANDOFFS]) {
    const odd = textOf(await html(`${path}&gid=one&minMs=1s&from=yesterday`))
    assert.match(odd, /Ignored filters: group “one”.*from “yesterday”.*min\. duration “1s”/, path)
  }
  node.close()
  node.closeAllConnections()
})

test('an archive that hangs holds up one page once, for any user', async () => {
  const hanging = createServer(() => undefined)
  await new Promise<void>(done => hanging.listen(0, '127.0.0.1', done))
  const url = `http://127.0.0.1:${(hanging.address() as AddressInfo).port}`
  const other = new DashboardRig(simulated(16, 2), url)
  const cookies = [await other.login(TOKEN.admin), await other.login(TOKEN.reader)]
  const lookAt = async (path: string, headers: { readonly cookie: string }) => {
    const startedAt = performance.now()
    const text = await (await other.get(path, { cookie: headers.cookie })).text()
    assert.match(text, /The archive did not respond in time/, path)
    return performance.now() - startedAt
  }
  await lookAt(HANDOFFS, cookies[0]!)
  for (const path of [HANDOFFS, '/groups/1', '/groups/1/-/events', INSTANCES]) {
    for (const headers of cookies) {
      const took = await lookAt(path, headers)
      assert.ok(took < 1_000, `${path}: ${took} ms`)
    }
  }
  assert.equal(other.faults, [])
  await other.stop()
  hanging.close()
  hanging.closeAllConnections()
})

test('the last events begin with what the shardmasters remember', async () => {
  const events = async () => textOf(await html('/overview/-/events'))
  const made = /11-14 22:13:20 Configuration 2: group 2 added by admin/
  assert.match(await events(), made)
  await later()
  assert.is((await events()).split('Configuration 2').length, 2, 'once')
  rig.cluster.config = { ...rig.cluster.config, num: 3, cause: { op: 'leave', gid: 1 } }
  await later()
  assert.match(await events(), /Configuration 3: group 1 removed\..*Configuration 2: group 2 added/)
})

test('a new leader is an event', async () => {
  await html('/')
  const [first = '', second = ''] = urlsOf(2)
  const held = rig.cluster.statuses.get(first)?.machine.shards ?? []
  rig.cluster.statuses.set(first, { ...statusOf(2, 0, held), role: 'follower' })
  rig.cluster.statuses.set(second, { ...statusOf(2, 1, held), role: 'leader', ballot: '2.1' })
  await later()
  assert.match(
    textOf(await html('/')),
    /127\.0\.2\.2:4000 became leader of group 2, replacing 127\.0\.2\.1:4000/,
  )
})

test('a shard on its way is shown with what was sent, and arrives', async () => {
  await html('/')
  const giver = { ...serving(0), phase: 'leaving', config: 3, peer: 2, keys: 100, bytes: 1_000 }
  const taker = { ...serving(0), phase: 'awaited', config: 3, peer: 1, keys: 40, bytes: 400 }
  const others = (gid: number) =>
    rig.cluster.config.shards.flatMap((owner, shard) =>
      owner === gid && shard > 0 ? [serving(shard)] : [],
    )
  const shards = rig.cluster.config.shards.with(0, 2)
  rig.cluster.config = {
    ...rig.cluster.config,
    num: 3,
    shards,
    cause: { op: 'move', shard: 0, gid: 2, actor: 'boss' },
  }
  const transfer = {
    shard: 0,
    config: 3,
    to: 2,
    keys: 100,
    bytes: 1_000,
    sentKeys: 50,
    sentBytes: 500,
  }
  const put = (gid: number, held: ReturnType<typeof serving>[]) => {
    for (const [replica, url] of urlsOf(gid).entries()) {
      const status = statusOf(gid, replica, held)
      const handoffs = gid === 1 && held.includes(giver) ? [transfer] : []
      rig.cluster.statuses.set(url, {
        ...status,
        machine: { ...status.machine, config: 3, handoffs },
      })
    }
  }
  put(1, [giver, ...others(1)])
  put(2, [taker, ...others(2)])
  await later()
  assert.match(
    await html('/overview/-/map'),
    /id="group-1".*id="shard-0".*id="group-2".*id="arriving-0"/,
  )
  assert.match(textOf(await html(HANDOFFS)), /being copied 500 B of 1000 B, 100 keys/)
  put(1, [{ ...giver, bytes: 400 }, ...others(1)])
  put(2, [{ ...taker, bytes: 100 }, ...others(2)])
  await later()
  assert.match(textOf(await html(HANDOFFS)), /500 B of 1000 B/, 'a new leader may know less')
  put(1, others(1))
  put(2, [serving(0), ...others(2)])
  await later()
  assert.match(await html('/overview/-/map'), /id="group-2".*id="shard-0"/)
  assert.match(textOf(await html(HANDOFFS)), /No handoffs in progress/)
  const [moved] = rig.dashboard.services.reader.handoffs.list(3)
  assert.is(moved?.phase, 'arrived')
  assert.is(moved?.sentBytes, 1_000)
})

test('handoffs that ended between two polls count as arrived', async () => {
  const { config, statuses } = rig.cluster
  await html('/')
  const moved = config.shards.flatMap((owner, shard) => (owner === 1 ? shard : []))
  const cause = { op: 'leave', gid: 1 }
  rig.cluster.config = { ...config, num: 3, shards: config.shards.map(() => 2), cause }
  rig.cluster.earlier = [config]
  const progress = async (awaited: number) => {
    const held = moved
      .slice(0, awaited)
      .map(shard => ({ ...serving(shard), phase: 'awaited', config: 3, peer: 1 }))
    for (const [replica, url] of urlsOf(2).entries()) {
      const status = statusOf(2, replica, held)
      statuses.set(url, { ...status, machine: { ...status.machine, config: 3 } })
    }
    await later()
    return /\d+ of \d+ arrived/.exec(textOf(await html('/configs/3')))?.[0]
  }
  assert.is(await progress(2), `${moved.length - 2} of ${moved.length} arrived`)
  assert.is(await progress(0), `${moved.length} of ${moved.length} arrived`)
})

test('untrusted input is rendered as text on every page that shows it', async () => {
  const evil = `"><img src=x onerror=alert(1)></script><script>alert(2)</script>`
  const hidden = 'a\u202eb\u0000c\u200dd'
  rig.cluster.config = {
    ...rig.cluster.config,
    num: 3,
    cause: { op: 'join', gid: 2, actor: evil, reason: evil + hidden },
  }
  for (const [url, status] of rig.cluster.statuses) {
    rig.cluster.statuses.set(url, {
      ...status,
      cluster: evil,
      role: evil,
      ballot: evil,
      incarnation: evil,
    })
  }
  await later()
  const paths = [
    '/',
    '/nodes',
    '/groups/1',
    '/groups/0',
    '/reconfigure',
    HANDOFFS,
    INSTANCES,
    '/settings',
    `/keys?key=${encodeURIComponent(evil)}`,
    `/reconfigure/plan?op=${encodeURIComponent(evil)}&gid=1`,
  ]
  for (const path of paths) {
    const page = await html(path)
    assert.not.match(page, /<img src=x/, path)
    assert.not.match(page, /<script>alert/, path)
    for (const sign of hidden.replace(/\w/g, '')) assert.not.ok(page.includes(sign), path)
  }
  assert.match(await html('/'), /a\\u\{202e\}b\\u\{0\}c\\u\{200d\}d/)
})

test('a missing item is reported in a sentence, as a page, as JSON and as a fragment', async () => {
  for (const [path, status] of [
    ['/nothing', 404],
    ['/groups/77', 404],
    ['/groups/x', 404],
    ['/traces/zz', 400],
    ['/overview/-/nothing', 404],
    ['/assets/x.js', 404],
  ] as const) {
    const response = await rig.get(path, { cookie })
    assert.is(response.status, status, path)
    assert.match(await response.text(), /role="alert"/)
  }
  assert.is((await rig.get('/groups/77.json', { cookie })).status, 404)
  assert.match(await html('/groups/77.json'), /^\{"error":"No group with that number/)
})

test('ten thousand shards and many groups stay a page, below a megabyte', async () => {
  await rig.stop()
  rig = new DashboardRig(simulated(10_000, sized(30, 300)))
  cookie = (await rig.login(TOKEN.admin)).cookie
  await html('/')
  for (const path of ['/', '/nodes', '/reconfigure', '/groups/5', '/overview/-/map']) {
    const page = await html(path)
    assert.ok(page.length < 1_000_000, `${path}: ${page.length} bytes`)
  }
  assert.match(await html('/shards'), /10,000 shards by group, 0 in transit/)
})

test('at 64 shards the overview is small', async () => {
  await rig.stop()
  rig = new DashboardRig(simulated(64, 3))
  cookie = (await rig.login(TOKEN.admin)).cookie
  let size = Buffer.byteLength(await html('/'))
  for (const [, path = ''] of (await html('/')).matchAll(/(?:src|href)="(\/assets\/[^"]+)"/g)) {
    const response = await rig.get(path, { cookie, 'accept-encoding': 'gzip' })
    size += (await response.arrayBuffer()).byteLength
    assert.match(response.headers.get('cache-control') ?? '', /immutable/)
  }
  assert.ok(size < 100_000, `${size} bytes over the wire`)
})

test.run()
