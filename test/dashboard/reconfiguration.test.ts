import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterView } from '../../dashboard/model/cluster-view.ts'
import { HandoffTracker } from '../../dashboard/model/handoff-tracker.ts'
import { previewOf } from '../../dashboard/model/preview.ts'
import type { HeldShard } from '../../ops/cluster-state/node-status.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import { pinnedBalance } from '../../server/shardmaster/changes/pinned-balance.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { serving, simulated, statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'

const test = suite('reconfiguration on the dashboard')
let rig: DashboardRig
let session: { readonly cookie: string; readonly csrf: string }

test.before.each(async () => {
  rig = new DashboardRig()
  session = await rig.login(TOKEN.admin)
})

test.after.each(async () => {
  assert.equal(rig.faults, [])
  await rig.stop()
})

const get = (path: string) => rig.get(path, { cookie: session.cookie })

async function later(): Promise<void> {
  rig.nowMs += 2_000
  await rig.poll()
}

/** The shardmasters as this session asks them. */
function master(stubs: object): void {
  Object.assign(rig.dashboard.services.clients.of(TOKEN.admin).shardmasters, stubs)
}

test('a configuration that is not there is not shown as the latest', async () => {
  const { config } = rig.cluster
  master({ query: async (num: number) => ({ ...config, num: Math.min(num, config.num) }) })
  for (const [path, status] of [
    ['/configs/2', 200],
    ['/configs/2.json', 200],
    ['/configs/3', 404],
    ['/configs/3.json', 404],
    ['/configs/4', 404],
    ['/configs/at?num=3', 404],
    ['/configs/2..3', 404],
  ] as const)
    assert.is((await get(path)).status, status, path)
})

test('a group that has left is polled until it stops responding', async () => {
  await later()
  const { config } = rig.cluster
  const cause = { op: 'leave', gid: 1, actor: 'boss' }
  const groups = { 2: urlsOf(2) }
  rig.cluster.config = { ...config, num: 3, groups, cause, shards: config.shards.map(() => 2) }
  for (const [replica, url] of urlsOf(1).entries()) {
    const status = statusOf(1, replica, [])
    const machine = { ...status.machine, isSafeToStop: true }
    rig.cluster.statuses.set(url, { ...status, machine })
  }
  const known = () => rig.dashboard.services.reader.view.nodes.filter(n => n.status?.gid === 1)
  for (let looks = 0; looks < 4; looks++) {
    await later()
    assert.is(known().length, 3, `look ${looks}`)
  }
  const [late = ''] = urlsOf(1)
  const answer = rig.cluster.statuses.get(late)!
  rig.cluster.statuses.delete(late)
  await later()
  await later()
  rig.cluster.statuses.set(late, answer)
  await later()
  assert.is(known().filter(({ error }) => error === null).length, 3, 'one was late')
  for (const url of urlsOf(1)) rig.cluster.statuses.delete(url)
  for (let looks = 0; looks < 17; looks++) await later()
  assert.is(known().length, 0)
})

test('several shards are one change, and the log tells what became of it', async () => {
  const made: unknown[] = []
  master({
    plan: async () => ({ base: 2, moves: [], groups: [], movesMin: 0, warnings: [] }),
    change: async (change: unknown) => {
      made.push(change)
      if (made.length === 1) return { ...rig.cluster.config, num: 3 }
      const detail = 'no such shard'
      throw new ShardglassError({ code: 'conflict', detail, outcome: 'not_applied' })
    },
  })
  const { csrf, cookie } = session
  const form = { csrf, op: 'move', gid: '2', shards: '0 2 4', pin: 'yes', base: '2' }
  await rig.post('/reconfigure/apply', form, { cookie })
  await rig.post('/reconfigure/apply', { ...form, shards: '4', pin: '' }, { cookie })
  const moves = [0, 2, 4].map(shard => ({ shard, gid: 2 }))
  assert.equal(made, [
    { op: 'moves', moves, pin: true },
    { op: 'move', shard: 4, gid: 2 },
  ])
  const entries = rig.dashboard.services.audit.newest(2).map(({ what, result }) => [what, result])
  assert.equal(entries, [
    ['move shard 4 to group 2', 'refused: no such shard'],
    ['move shards 0, 2, 4 to group 2, and pin', 'configuration 3'],
  ])
})

test('a rebalance is planned once, and applied as it was shown', async () => {
  const moves = [{ shard: 1, from: 2, to: 1, keys: 10, bytes: 100 }]
  const weights = [{ gid: 2, before: 900, after: 450 }]
  const groups = [{ gid: 2, before: 8, after: 7 }]
  const change = { op: 'moves', moves: [{ shard: 1, gid: 1 }], pin: null }
  const plan = {
    base: 2,
    change,
    moves,
    groups,
    weights,
    movesMin: 0,
    warnings: [],
    forecast: { seconds: 7, pauseMs: 20 },
    heavy: [{ shard: 3, gid: 2 }],
    explanation: ['shard 3 is hot'],
  }
  master({
    planBalance: async (_, { pin }) => ({ ...plan, ...(pin && pinnedBalance(change.moves, plan)) }),
  })
  const pinned = await (await get('/reconfigure/plan?op=balance&by=load&pin=yes')).text()
  assert.match(pinned, /Shard 3 is hot\..*name="moves" value="1:1 3:2".*name="pin" value="yes"/s)
  const page = await (await get('/reconfigure/plan?op=balance&by=load')).text()
  const text = page.replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')
  assert.match(text, /Plan: move shard 1 to group 1/)
  assert.match(text, /900 → 450/)
  assert.match(text, /about 7 seconds, .* wait for an estimated 20 ms/)
  assert.match(page, /name="moves" value="1:1"/)
  const { csrf, cookie } = session
  const asked = { csrf, op: 'balance', by: 'load', base: '2' }
  assert.is((await rig.post('/reconfigure/apply', asked, { cookie })).status, 400)
})

test("a group's replicas come and go by its list of addresses", async () => {
  const page = await (await get('/groups/1')).text()
  const [first = '', ...others] = urlsOf(1)
  assert.match(page, `${first}\n${others.join('\n')}</textarea>`)
  const made: unknown[] = []
  const warnings = ['it survives the failure of 1 now, and of 0 afterwards']
  master({
    plan: async () => ({ base: 2, moves: [], groups: [], movesMin: 0, warnings }),
    change: async (change: unknown) => made.push(change),
  })
  const servers = `-\r\n${others.join('\r\n')}\r\n`
  const asked = `/reconfigure/plan?op=address&gid=1&servers=${encodeURIComponent(servers)}`
  assert.match(await (await get(asked)).text(), 'now 1, during the change 0, afterwards 0.')
  rig.cluster.statuses.delete(others[1] ?? '')
  for (let looks = 0; looks < 3; looks++) await later()
  const weak = await (await get(asked)).text()
  assert.match(weak, 'now 0, during the change no majority, afterwards no majority; 1/2 does not')
  assert.not.match(weak, 'the failure of 1 now')
  const { csrf, cookie } = session
  const form = { csrf, op: 'address', gid: '1', servers, base: '2' }
  assert.match(weak, 'Group 1 may stop serving')
  assert.is((await rig.post('/reconfigure/apply', form, { cookie })).status, 400)
  await rig.post('/reconfigure/apply', { ...form, confirm: 'group 1' }, { cookie })
  assert.equal(made, [{ op: 'address', gid: 1, servers: ['', ...others] }])
})

/** Serves `next` as the latest configuration, and returns the changes that are made from then on. */
async function reconfigured(next: object, moves: readonly object[] = []): Promise<unknown[]> {
  await later()
  const before = rig.cluster.config
  rig.cluster.config = { ...before, num: 3, ...next }
  const history = [rig.cluster.config, before]
  const made: unknown[] = []
  master({
    query: async (num: number) => history.find(config => config.num === num),
    plan: async () => ({ base: 3, moves, groups: [], movesMin: 0, warnings: [] }),
    change: async (change: unknown) => made.push(change),
  })
  await later()
  rig.dashboard.services.reader.view.recent = history
  return made
}

function apply(fields: Record<string, string>): Promise<Response> {
  const { csrf, cookie } = session
  return rig.post('/reconfigure/apply', { csrf, base: '3', ...fields }, { cookie })
}

test('after wrong addresses the page says what changed, and not that all is well', async () => {
  const servers = [urlsOf(1)[0], 'http://127.0.0.1:1', 'http://127.0.0.1:2']
  await reconfigured({ addresses: { 1: servers }, cause: { op: 'address', gid: 1, servers } })
  const page = await (await get('/configs/3')).text()
  assert.match(page, 'No majority of group 1 responds')
  assert.match(page, 'replica 1 of group 1 moved from 127.0.1.2:4000 to 127.0.0.1:1')
  assert.not.match(page, 'Settled')
})

test('a group that never came can be removed, and the moves to it cancelled', async () => {
  const { shards, groups } = rig.cluster.config
  const staying = shards.flatMap((gid, shard) => (gid === 1 && shard > 0 ? serving(shard) : []))
  for (const [replica, url] of urlsOf(1).entries()) {
    rig.cluster.statuses.set(url, statusOf(1, replica, [{ ...serving(0), peer: 3 }, ...staying]))
  }
  const next = { shards: shards.with(0, 3), groups: { ...groups, 3: urlsOf(3) } }
  const made = await reconfigured(next, [{ shard: 0, from: 3, to: 1, keys: 1, bytes: 1 }])
  for (let polls = 0; polls < 5; polls++) await later()
  assert.match(await (await get('/')).text(), 'its 1 shard is stuck; other groups still serve')
  assert.match(await (await get('/reconfigure')).text(), 'Plan the cancellation')
  assert.is((await apply({ op: 'cancel', gid: 'three' })).status, 400)
  assert.is((await apply({ op: 'cancel', gid: '3', force: 'yes' })).status, 400)
  await apply({ op: 'cancel', gid: '3', shards: '0-1' })
  await apply({ op: 'leave', gid: '3', confirm: 'group 3' })
  assert.equal(made, [
    { op: 'cancel', gid: 3, shards: [0, 1], force: false },
    { op: 'leave', gid: 3 },
  ])
})

test('deleting the line of a mistyped replacement keeps the replica that it was to replace', async () => {
  const [old, ...others] = urlsOf(1)
  await reconfigured({ addresses: { 1: ['', ...others, 'http://127.0.0.1:1'] } })
  const { reader, clients } = rig.dashboard.services
  const probe = async (url: string) => rig.cluster.statuses.get(url) ?? null
  const parts = { view: reader.view, shardmasters: clients.of(TOKEN.admin).shardmasters, probe }
  const { wish } = await previewOf({ op: 'address', gid: 1, servers: ['', ...others, ''] }, parts)
  assert.equal(wish.servers, [old, ...others, ''])
  const blockers = async (first: string) => {
    const servers = [first, ...others, 'http://127.0.0.1:1']
    return (await previewOf({ op: 'address', gid: 1, servers }, parts)).obstacles
  }
  assert.equal(await blockers(old), [])
  assert.match((await blockers('http://127.0.0.1:2')).join(), '1/0 still votes')
})

/** Two groups of one replica each, at a configuration, with what they hold. */
function viewOf(at: number, num: number, held: Readonly<Record<number, readonly HeldShard[]>>) {
  const { config } = simulated(2, 2)
  const nodes = Object.entries(held).map(([gid, shards]) => {
    const status = statusOf(Number(gid), 0, shards)
    const url = urlsOf(Number(gid))[0] ?? ''
    const machine = { ...status.machine, config: num }
    return { url, name: url, seenAt: at, error: null, status: { ...status, machine } }
  })
  const view: ClusterView = { version: at, at, config, configError: null, recent: [], nodes }
  return view
}

const leaving = (shard: number, config: number): HeldShard => {
  return { ...serving(shard), phase: 'leaving', config, peer: 2 }
}

test('a shard that moved on between two polls has arrived all the same', () => {
  const tracker = new HandoffTracker()
  const look = (view: ClusterView) => tracker.note(view, view)
  look(
    viewOf(1_000, 3, { 1: [leaving(0, 3)], 2: [{ ...leaving(0, 3), phase: 'awaited', peer: 1 }] }),
  )
  look(viewOf(2_000, 2, { 1: [], 2: [] }))
  assert.is(tracker.list()[0]?.phase, 'copying', 'the taker does not know of it yet')
  look(viewOf(3_000, 4, { 1: [], 2: [] }))
  assert.is(tracker.list()[0]?.phase, 'arrived')
})

test('a cancelled handoff is not shown as arrived', () => {
  const tracker = new HandoffTracker()
  const first = viewOf(1_000, 3, { 1: [leaving(0, 3)] })
  tracker.note(first, first)
  const cause = { op: 'cancelled', gid: 1, handoffs: [{ shard: 0, config: 3, to: 2 }] }
  const recent = [{ ...first.config, num: 5, cause }]
  tracker.note(first, { ...viewOf(2_000, 5, { 1: [serving(0)], 2: [] }), recent })
  assert.equal(tracker.list(), [])
})

test('a handoff that no node reports any more is forgotten', () => {
  const tracker = new HandoffTracker()
  const look = (view: ClusterView) => tracker.note(view, view)
  look(viewOf(1_000, 3, { 1: [leaving(0, 3)] }))
  look(viewOf(600_000, 3, { 1: [] }))
  assert.is(tracker.list().length, 1)
  look(viewOf(602_000, 3, { 1: [] }))
  assert.equal(tracker.list(), [])
})

test('handoffs are bounded also where many come at once', () => {
  const tracker = new HandoffTracker()
  const view = viewOf(1_000, 3, {
    1: Array.from({ length: 20_010 }, (_, shard) => leaving(shard, 3)),
  })
  tracker.note(view, view)
  assert.is(tracker.list().length, 20_000)
})

test.run()
