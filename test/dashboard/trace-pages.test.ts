import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { Names } from '../../ops/cluster-state/names.ts'
import { replicaNames } from '../../ops/cluster-state/replica-names.ts'
import { ATTR, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { tabTo } from '../support/dashboard/browser.ts'
import { type DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { serving, statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { rigWithTraces, traceIdOf } from '../support/dashboard/simulated-traces.ts'

const test = suite('pages of traces and moves')
const [REPLAY, HANDOFF, TRACE] = [
  '/groups/1/instances/7',
  '/handoffs/2/1',
  `/traces/${traceIdOf(1)}`,
]
const APPLICATION = `/traces/${traceIdOf(20)}`
let rig: DashboardRig
let cookie = ''

test.before.each(async () => {
  rig = rigWithTraces()
  cookie = (await rig.login(TOKEN.admin)).cookie
  await rig.poll()
})

test.after.each(async () => {
  await rig.stop()
  assert.deepEqual(rig.faults, [])
})

async function textOf(path: string): Promise<string> {
  const page = await (await rig.get(path, { cookie })).text()
  return page
    .slice(page.indexOf('<main'))
    .replace(/<title>.*?<\/title>|<[^>]+>/g, ' ')
    .replace(/\s+/g, ' ')
}

function reconfigure(cause: object, more: object = {}): void {
  const { config, earlier } = rig.cluster
  rig.cluster.earlier = [config, ...earlier]
  rig.cluster.config = { ...config, num: config.num + 1, at: rig.nowMs, cause, ...more }
}

/** Sets the shards that group 1 reports, and polls after `ms`. */
async function hold(shards: object[], ms = 1_000): Promise<void> {
  for (const [id, url] of urlsOf(1).entries())
    rig.cluster.statuses.set(url, statusOf(1, id, shards))
  rig.nowMs += ms
  await rig.poll()
}

const COPYING = { ...serving(0), config: 3, peer: 3 }
const FROZEN = { ...serving(2), config: 3, peer: 3, phase: 'leaving' }

async function moveToDeadGroup(): Promise<void> {
  const { shards, groups } = rig.cluster.config
  reconfigure(
    { op: 'join', gid: 3 },
    { shards: shards.with(0, 3).with(2, 3), groups: { ...groups, 3: urlsOf(3) } },
  )
  await hold([COPYING, FROZEN], 60_000)
}

test("the overview leads to the replay of a group's latest slot", async () => {
  for (const url of urlsOf(1)) {
    const status = rig.cluster.statuses.get(url)
    rig.cluster.statuses.set(url, { ...status, slots: { ...status.slots, decided: 7 } })
  }
  await rig.poll()
  const [, path] = /href="([^"]+)">Replay/.exec(await (await rig.get('/', { cookie })).text())
  assert.equal(await textOf(path), await textOf(REPLAY))
  assert.equal((await rig.get('/groups/9/instances/latest', { cookie })).status, 404)
})

test('the latest instance is one with commands, and a slot without any says what it holds', async () => {
  const { archive } = rig.dashboard.services.clients.of(TOKEN.admin)
  const [line] = (await archive.instances()).value.instances
  const [span] = (await archive.instance(1, 7)).value.spans
  const found = (value: object) => async () => ({ type: 'found', value })
  archive.instances = found({ instances: [{ ...line, slot: 8, commands: 0 }, line] })
  assert.match(await textOf('/groups/1/instances/latest'), /Slot 7 of group 1/)
  for (const [origin, words] of Object.entries({
    noop: /proposed a no-op, .* A no-op changes no key/,
    inherited: /proposed a value inherited from an earlier leader/,
    own: /proposed a record of the group/,
  })) {
    const attributes = { ...span.attributes, [ATTR.commands]: 0, [ATTR.origin]: origin }
    archive.instance = found({ spans: [{ ...span, attributes }] })
    assert.match(await textOf(REPLAY), words)
    assert.doesNotMatch(await textOf(REPLAY), /0 commands/)
  }
})

test('an election is replayed whether it was won or lost, and names stay text', async () => {
  const { archive } = rig.dashboard.services.clients.of(TOKEN.admin)
  const path = `/elections/${traceIdOf(100)}`
  assert.equal((await rig.get(path, { cookie })).status, 404)
  assert.equal((await rig.get('/elections/1', { cookie })).status, 400)
  const [span] = (await archive.instance(1, 7)).value.spans
  const event = (name: string, ms: number, attributes = {}) => {
    return { name, atMicros: span.startMicros + 1000 * ms, attributes }
  }
  const shows = async (outcome: string, events: object[]) => {
    const attributes = { [ATTR.ballot]: '4.0', [ATTR.outcome]: outcome }
    const election = { ...span, name: SPAN.election, node: '<b>\u202e', attributes, events }
    archive.trace = async () => ({ type: 'found', value: { spans: [election] } })
    return textOf(path)
  }
  const asked = [event('prepare', 2), event('promise', 2, { [ATTR.acceptor]: 0 })]
  const promised = event('promise', 82, { [ATTR.acceptor]: 2, [ATTR.entries]: 1 })
  const won = await shows('won', [...asked, promised, event('won', 82)])
  assert.match(won, /Won in 82.00 ms. &lt;b&gt;\\u\{202e\} became the leader/)
  assert.match(won, /≈ 42.00 ms kv1c received .* kv1c promised .* 1 accepted value: quorum reached/)
  assert.doesNotMatch(won, /\u202e/)
  const lost = await shows('timeout', [...asked, event('lost', 82)])
  assert.match(lost, /Not won.*no majority responded in time/)
  assert.doesNotMatch(lost, /quorum reached/)
})

test('the replay names nodes, and has an axis and a legend', async () => {
  const text = await textOf(REPLAY)
  assert.match(text, /Decided in 56.00 ms. kv1a proposed 1 command, and kv1b completed the quorum/)
  assert.match(text, /0 ms 20 ms 40 ms 60 ms 80 ms kv1a leader .* kv1c acceptor .* syncing to disk/)
  assert.doesNotMatch(text, /acceptor \d/i)
})

test('each page of a trace has one unit, and no plural after 1', async () => {
  for (const path of [REPLAY, HANDOFF, TRACE, '/requests', '/traces?name=paxos.instance']) {
    const text = await textOf(path)
    assert.deepEqual([...new Set(text.match(/(?<=\d )(?:µs|ms|s)\b/g))], ['ms'], path)
    assert.doesNotMatch(text, / 1 (?:command|key|span|request|acceptor|shard|step)s/, path)
  }
})

test('a replica that has moved is named by where it was at the time', () => {
  const at = (ms: number, url: string) => ({ ...rig.cluster.config, at: ms, groups: { 1: [url] } })
  const recent = [at(20, 'http://new:1'), at(10, 'http://old:1')]
  const namesOf = replicaNames({ recent, nodes: [] }, new Names([]))
  assert.deepEqual(
    [15_000, 25_000].map(micros => namesOf(1, micros).get(0)),
    ['old:1', 'new:1'],
  )
})

test('a handoff has labelled phases, and its configuration sums it up', async () => {
  const text = await textOf(HANDOFF)
  for (const phase of [
    'clients wait 22.0 ms',
    'serving and copying 240.0 ms',
    'frozen, sending the rest 30.0 ms',
    'receiving 247.0 ms',
  ])
    assert.ok(text.includes(phase), phase)
  assert.match(await textOf('/configs'), /group 2 joins .* 1 shard 400 ms 22 ms .* 16 shards – –/)
  assert.match(await textOf('/configs/2'), /Finished handoffs .* 400 ms 22 ms 9,000/)
})

test('requests are grouped by cause, failures first, with their tokens', async () => {
  assert.match(
    await textOf('/requests'),
    /The shard was moving 1 request · 1 failed .* Group 1 had no leader 6 requests · billing, checkout .* 2 more requests/,
  )
})

test("a request's trace has its phases, and its Paxos instance even without a link", async () => {
  const text = await textOf(TRACE)
  assert.match(text, /210 of 290 ms: group 1 had no leader. Sent by billing to kv2a/)
  assert.match(text, /no leader 210.0 ms waiting for the leader of group 1 80.0 ms Paxos slot 7/)
  assert.match(text, /waiting for a quorum 44.0 ms .* syncing to disk kv1b 31.0 ms/)
})

test('a wait names the holder of its lock, and a slot is below each of its writes, from their start', async () => {
  const text = await textOf(APPLICATION)
  assert.match(text, /210 of 290 ms: it waited for a lock held by shop\./)
  assert.deepEqual(text.match(/(?:put|delete|get|slot 7 of group 1) kv1a [\d.]+/g), [
    'put kv1a 290.0',
    'slot 7 of group 1 kv1a 82.0',
    'delete kv1a 65.0',
    'slot 7 of group 1 kv1a 72.0',
    'get kv1a 5.0',
  ])
})

test('Traces opens on what is notable in the time range, and its JSON form stays a search', async () => {
  const { archive } = rig.dashboard.services.clients.of(TOKEN.admin)
  const { instances, handoffs } = archive
  const starts = []
  archive.handoffs = query => {
    starts.push(query.from)
    return handoffs(query)
  }
  archive.instances = async query => {
    const found = await instances(query)
    found.value.instances.unshift({ ...found.value.instances[0], slot: 8, commands: 0 })
    return found
  }
  const text = await textOf('/traces')
  for (const line of [
    /kv1a became leader of group 1 120 ms/,
    /kv2a did not become leader of group 2: its log is too far behind/,
    /Shard 1 from group 1 to 2: 9,000 keys, 3.8 MiB 400 ms/,
    /put by billing: group 1 had no leader \(and 5 more like it\)/,
    /get failed: its shard was moving/,
    /Leader 1 7 11-14 22:11:40.215 .* new commands 1 /,
  ])
    assert.match(text, line)
  assert.deepEqual(starts, [rig.nowMs - 3_600_000])
  assert.doesNotMatch(await textOf('/traces?name='), /became leader/)
  const json = await (await rig.get('/traces.json', { cookie })).json()
  assert.deepEqual(Object.keys(json), 'fields instances said id ignored retention'.split(' '))
  assert.deepEqual([json.fields, json.said.value.spans.length], [{}, 2])
})

test('a stuck move shows its age, and its cancellation shows the result', async () => {
  await moveToDeadGroup()
  assert.doesNotMatch(await textOf('/configs'), /stuck/i)
  await hold([COPYING, FROZEN], 30_000)
  assert.match(
    await textOf('/configs'),
    /2 shards to group 3 began 90 s ago Cancel this move… Stuck: group 3 has no leader/,
  )
  reconfigure({ op: 'cancel', gid: 3, shards: [], force: false })
  await hold([COPYING, FROZEN])
  assert.match(await textOf('/configs/4'), /Cancelling: waiting for the source of shard 0\./)
  reconfigure({ op: 'cancelled', gid: 1, handoffs: [{ shard: 0, config: 3, to: 3 }] })
  await hold([serving(0), FROZEN])
  const text = await textOf('/configs/4')
  assert.match(
    text,
    /Cancelled: group 1 kept shard 0, in configuration 5 .* Not cancelled: .* frozen shard 2\./,
  )
  assert.doesNotMatch(text, /Cancelling/)
})

test('the pages pass axe on a desktop and a dark phone, and work by keyboard', async () => {
  await moveToDeadGroup()
  await hold([COPYING, FROZEN], 30_000)
  await checkPages(rig, [
    REPLAY,
    HANDOFF,
    TRACE,
    APPLICATION,
    '/requests',
    '/configs',
    '/traces',
    '/traces?name=paxos.instance',
  ])
  await inBrowser(rig, async open => {
    await tabTo(await open('/configs'), 'a[href$="op=cancel&gid=3"]')
    const spans = await open('/traces')
    assert.ok(await spans.locator('main [name=gid]').isHidden())
    await tabTo(spans, '.search summary')
    await spans.keyboard.press('Enter')
    await tabTo(spans, 'main [name=gid]')
    await Promise.all([spans.waitForURL(/gid=1/), spans.keyboard.type('1\n')])
    assert.ok(await spans.locator('main [name=gid]').isVisible())
    const page = await open(TRACE)
    await tabTo(page, '.waterfall a')
    await Promise.all([page.waitForURL(`**${REPLAY}`), page.keyboard.press('Enter')])
  })
})

test.run()
