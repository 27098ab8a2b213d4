import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { Names } from '../../ops/cluster-state/names.ts'
import { replicaNames } from '../../ops/cluster-state/replica-names.ts'
import { KEY_BYTES_MAX } from '../../server/base/limits.ts'
import { ATTR, electionTraceId, SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { tabTo } from '../support/dashboard/browser.ts'
import { type DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { fleetOf } from '../support/dashboard/simulated-fleet.ts'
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

const archiveOf = () => rig.dashboard.services.clients.of(TOKEN.admin).archive
const htmlOf = async (path: string) => (await rig.get(path, { cookie })).text()
const codeOf = async (path: string) => (await rig.get(path, { cookie })).status
const answer = (value: object) => async () => ({ type: 'found', value: { next: null, ...value } })

/** The target of the first link with this text. */
async function linkOn(path: string, text: string): Promise<string | undefined> {
  const href = new RegExp(`href="([^"]+)"[^>]*>${text}`).exec(await htmlOf(path))?.[1]
  return href?.replaceAll('&amp;', '&')
}

/** The text of all pages of a list. */
async function readToEnd(path: string, name: string): Promise<string> {
  const next = await linkOn(path, `Next ${name}`)
  return (await textOf(path)) + (next === undefined ? '' : await readToEnd(next, name))
}

function setArchive(result: object): void {
  const methods = 'spans trace request instance instances handoff handoffs slowRequests timeline'
  for (const method of methods.split(' ')) archiveOf()[method] = async () => result
}

const FROZEN_ARCHIVE = { type: 'failed', code: 'timeout', reason: 'the archive did not respond' }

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
  assert.match(won, /Won in 82.00 ms, at [^<]+ UTC \. &lt;b&gt;\\u\{202e\} became the leader/)
  assert.match(won, /≈ 42.00 ms kv1c received .* kv1c promised .* 1 accepted value: quorum reached/)
  assert.doesNotMatch(won, /\u202e/)
  const lost = await shows('timeout', [...asked, event('lost', 82)])
  assert.match(lost, /Lost.*no majority responded in time/)
  assert.doesNotMatch(lost, /quorum reached|not asked/)
  assert.doesNotMatch(await shows('timeout', [event('lost', 82)]), /no response within/)
})

test('a lost election replays as lost, though its candidate later won with the same ballot', async () => {
  const [span] = (await archiveOf().instance(1, 7)).value.spans
  const spans = ['leader', 'won'].map((outcome, index) => ({
    ...span,
    name: SPAN.election,
    spanId: `${index}`.repeat(16),
    startMicros: span.startMicros + index * 60e6,
    attributes: { [ATTR.ballot]: '4.0', [ATTR.outcome]: outcome },
    events: ['prepare', 'lost'].map(name => ({ name, atMicros: span.startMicros, attributes: {} })),
  }))
  const lines = spans.map(one => ({ ...one, outcome: one.attributes[ATTR.outcome], text: 'ran' }))
  Object.assign(archiveOf(), {
    trace: answer({ spans }),
    spans: answer({ spans: lines }),
    timeline: answer({ entries: lines.slice(0, 1) }),
  })
  for (const [page, text] of [
    ['/traces', 'kv1a lost'],
    ['/traces?name=paxos.election', 'election'],
    [`/traces/${span.traceId}`, 'Replay it'],
    ['/groups/1', 'ran'],
  ]) {
    const replay = await linkOn(page, `${text}(?!s)`)
    for (const path of [replay, await linkOn(replay, '← Back')])
      assert.match(await textOf(path), /Lost at 2023-11-14 22:11:40.* already leads/, page)
  }
  assert.match(await textOf(`/elections/${span.traceId}`), /Won in .* at 2023-11-14 22:12:40/)
  assert.equal(await codeOf(`/elections/${span.traceId}?span=${'f'.repeat(16)}`), 404)
  const lost = await textOf('/traces?outcome=lost')
  assert.match(lost, /lost: another replica already leads/)
  assert.doesNotMatch(lost, / won /)
})

test('an election on the Timeline links to its replay', async () => {
  for (const [id, url] of urlsOf(1).entries()) {
    const role = id === 1 ? 'leader' : 'follower'
    const elected = { role, leader: 1, ballot: '2.1', formation: 'f' }
    rig.cluster.statuses.set(url, { ...rig.cluster.statuses.get(url), ...elected })
  }
  await rig.poll()
  const id = electionTraceId({ cluster: 'simulated', gid: 1, formation: 'f' }, '2.1')
  assert.ok((await htmlOf('/timeline?kind=election')).includes(`href="/elections/${id}"`))
})

test('what never was is not found, and what a frozen archive hides is unknown', async () => {
  // Only the destination has reported this handoff, and it does not know the shard's size.
  const awaited = { ...serving(1), phase: 'awaited', config: 2, peer: 1, keys: 0, bytes: 0 }
  for (const shards of [[awaited], [serving(1)]]) {
    for (const [id, url] of urlsOf(2).entries()) {
      const status = statusOf(2, id, shards)
      rig.cluster.statuses.set(url, { ...status, machine: { ...status.machine, config: 2 } })
    }
    await rig.poll()
  }
  rig.dashboard.services.clients.of(TOKEN.admin).shardmasters.query = async () => rig.cluster.config
  const never =
    '/handoffs/2/2 /handoffs/2/16 /handoffs/9/1 /handoffs/0/1 /handoffs/1/1 /handoffs/latest/16 ' +
    '/groups/1/instances/501 /groups/1/instances/0 /groups/9 /shards/16 /configs/9 /configs/1..9'
  for (const result of [{ type: 'absent' }, FROZEN_ARCHIVE]) {
    setArchive(result)
    for (const path of never.split(' ')) assert.equal(await codeOf(path), 404, path)
    const id = traceIdOf(999)
    for (const path of [REPLAY, '/groups/9/instances/1', `/traces/${id}`, `/elections/${id}`])
      assert.equal(await codeOf(path), result.type === 'absent' ? 404 : 503, path)
    assert.match(await textOf(HANDOFF), /size unknown/)
    assert.doesNotMatch(await textOf(HANDOFF), /0 keys|0 B/)
  }
  assert.match(await textOf('/configs'), /The archive did not respond/)
  assert.match(await textOf('/handoffs/latest/3'), /The archive did not respond/)
  assert.doesNotMatch(await textOf('/traces'), /No write was traced/)
  assert.doesNotMatch(await textOf('/traces?name=paxos.instance'), /No matches/)
})

test('while a group is silent, its shards and handoffs are unknown', async () => {
  for (const url of urlsOf(2)) rig.cluster.statuses.delete(url)
  await rig.poll()
  assert.match(await textOf('/groups/2'), /8 assigned, – held Unknown: no replica responds/)
  assert.match(await textOf('/configs'), /No handoff is reported, but group 2 does not respond/)
})

test('all moves of a shard are listed after a past range, and an empty list names its range', async () => {
  const past = await rig.get('/timeline?from=2023-11-14+10:00&to=2023-11-14+11:00', { cookie })
  cookie += `; ${past.headers.get('set-cookie').split(';')[0]}`
  const { handoffs } = archiveOf()
  archiveOf().handoffs = query =>
    query.to === undefined ? handoffs(query) : answer({ handoffs: [] })()
  for (const path of [await linkOn(HANDOFF, 'All moves'), await linkOn('/shards/1', 'Past moves')])
    assert.match(await textOf(path), /400 ms 22 ms 9,000/)
  const none = { spans: [], instances: [], handoffs: [], requests: [] }
  setArchive(await answer(none)())
  for (const path of [
    '/traces',
    '/traces?gid=1',
    '/traces?name=paxos.instance',
    '/configs?show=handoffs',
    '/timeline',
  ]) {
    const lists = (await htmlOf(path)).match(/<p class="empty">.*?<\/p>/g)
    for (const list of lists)
      assert.match(list.replace(/<[^>]+>/g, ''), /from 11-14 10:00:00 to 11-14 11:00:00/, path)
  }
  setArchive(await answer({ ...none, next: 'cursor' })())
  for (const path of ['/traces', '/traces?gid=1', '/configs?show=handoffs'])
    assert.doesNotMatch(
      await textOf(path),
      /from 11-14 10:00:00 to/,
      `${path} has not searched all`,
    )
})

test('a preview gives the pauses that recent handoffs had, or says that it knows none', async () => {
  const moves = [{ shard: 1, from: 2, to: 1, keys: 10, bytes: 100 }]
  const plan = { base: 2, moves, groups: [], warnings: [], forecast: { seconds: 1, pauseMs: 30 } }
  rig.dashboard.services.clients.of(TOKEN.admin).shardmasters.plan = async () => plan
  const path = '/reconfigure/plan?op=move&gid=1&shard=1'
  const handoffs = [200_000, null, 700_000].map(pauseMicros => ({ pauseMicros }))
  archiveOf().handoffs = answer({ handoffs })
  assert.match(await textOf(path), /waited 200 ms to 700 ms in the last 2 handoffs/)
  archiveOf().handoffs = answer({ handoffs: [] })
  assert.match(await textOf(path), /an estimated 30 ms: the archive has no recent handoff/)
  setArchive(FROZEN_ARCHIVE)
  assert.match(await textOf(path), /an estimated 30 ms: the archive is unavailable/)
})

test('every list that is cut can be read to its end', async () => {
  const shards = Array.from({ length: 330 }, (_, shard) => shard)
  const [span] = (await archiveOf().instance(1, 7)).value.spans
  const links = shards.map(id => ({ traceId: traceIdOf(id), spanId: span.spanId }))
  const spans = shards.map(id => ({ ...span, name: `step ${id}`, spanId: `${id}`, events: [] }))
  archiveOf().trace = answer({ spans: spans.with(0, { ...spans[0], links }) })
  archiveOf().instance = answer({ spans: [{ ...span, links }] })
  for (const path of [TRACE, REPLAY]) assert.ok((await htmlOf(path)).includes(traceIdOf(329)), path)
  assert.match(await readToEnd(TRACE, 'rows'), /step 329 kv1a 82/)
  assert.match(await readToEnd(TRACE, 'spans'), /step 329 82/)
  const moves = shards.map(shard => ({ shard, from: 2, to: 1, keys: 7, bytes: 100 }))
  const { shardmasters } = rig.dashboard.services.clients.of(TOKEN.admin)
  shardmasters.plan = async () => ({ base: 2, moves, groups: [], warnings: [] })
  assert.match(await readToEnd('/reconfigure/plan?op=leave&gid=2', 'moves'), / 329 g2 g1 7 /)
  reconfigure({ op: 'join', gid: 2 })
  await hold(shards.map(shard => ({ ...serving(shard), config: 3, peer: 2 })))
  assert.match(await readToEnd('/groups/1', 'shards'), / 329 serving, being copied/)
  const all = await linkOn('/configs', 'and 324 more shards')
  assert.match(await readToEnd(all.split('#')[0], 'handoffs'), / 329 g1 g2 waiting/)
  archiveOf().timeline = ({ before }) =>
    answer({ entries: [{ ...span, text: before ?? 'newest' }], next: 'oldest' })()
  assert.match(await textOf(await linkOn('/groups/1', 'Older')), /kv1a: oldest/)
})

test('every GET form that is refused keeps what was typed, and names the cause', async () => {
  rig.cluster.fleet = fleetOf(4)
  rig.nowMs += 60_000
  await rig.poll()
  // It is too long even for a key.
  const typed = `wrong <entry>${'x'.repeat(KEY_BYTES_MAX)}`
  const pages =
    '/timeline /requests /traces /traces?name=paxos.instance /configs /shards /reconfigure ' +
    '/machines /machines/m1 /nodes?gid=1 /clients /settings /keys?key=%25&keyAs=url /keys/delete'
  const refused = new Set<string>()
  for (const page of pages.split(' ')) {
    const forms = (await htmlOf(page)).matchAll(
      /<form[^>]* method="get" action="([^"]+)".*?<\/form>/gs,
    )
    for (const [form, action] of forms) {
      const inputs = [...form.matchAll(/<input[^>]* name="(\w+)"[^>]*>/g)]
      const selects = form.matchAll(/<select name="(\w+)"[^>]*><option value="([^"]*)"/g)
      const sent = [
        ...inputs
          .filter(([tag]) => !tag.includes('checkbox'))
          .map(([tag, name]) => [name, /value="([^"]*)"/.exec(tag)?.[1] ?? '']),
        ...selects.map(([, name, value]) => [name, value]),
      ]
      for (const [, name] of inputs.filter(([tag]) => !/hidden|checkbox|range/.test(tag))) {
        const path = `${action}?${new URLSearchParams({ ...Object.fromEntries(sent), [name]: typed })}`
        const html = await htmlOf(path)
        if (!/role="alert"|Ignored filters/.test(html)) continue
        const input = new RegExp(`<input name="${name}"[^>]* value="wrong &lt;entry&gt;x+"`)
        assert.ok(input.test(html), `${action} ${name}`)
        refused.add(`${action} ${name}`)
      }
    }
  }
  for (const field of [
    '/timeline from',
    '/requests shard',
    '/traces shard',
    '/traces minMs',
    '/traces/find id',
    '/configs shard',
    '/configs/compare a',
    '/shards/find shard',
    '/reconfigure/plan shards',
    '/reconfigure/machines for',
    '/nodes gid',
    '/keys key',
  ])
    assert.ok(refused.has(field), field)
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
    /kv2a lost an election in group 2: its log is too far behind/,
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
    for (const [path, end] of [
      [`${REPLAY}?step=0`, /step=1\d$/],
      ['/configs/0', /num=3$/],
    ] as const) {
      const dragged = await open(path)
      const slider = dragged.locator('[type=range]')
      await slider.scrollIntoViewIfNeeded()
      const { x, y, width, height } = await slider.boundingBox()
      const loads = []
      dragged.on('request', request => request.isNavigationRequest() && loads.push(request.url()))
      await dragged.mouse.move(x + 5, y + height / 2)
      await dragged.mouse.down()
      await dragged.mouse.move(x + width - 2, y + height / 2, { steps: 20 })
      await dragged.mouse.up()
      await dragged.waitForURL(url => !url.href.endsWith(path))
      assert.equal(loads.length, 1)
      assert.match(loads[0], end)
    }
    const page = await open(TRACE)
    await tabTo(page, '.waterfall a')
    await Promise.all([page.waitForURL(`**${REPLAY}`), page.keyboard.press('Enter')])
  })
})

test.run()
