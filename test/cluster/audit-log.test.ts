// Acts through shardctl, plain HTTP and the dashboard, as the dashboard's export lists them.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createDashboard } from '../../dashboard/assembly.ts'
import { openFront } from '../../ops/machine/dev/front.ts'
import { ACT_HEADER, newActTag } from '../../server/client/connection/act-tag.ts'
import { ActRecorder } from '../../server/http/acts/recorder.ts'
import { backupToken, createAuth, hashToken } from '../../server/http/gate/auth.ts'
import { linesIn } from '../../server/process/act-line.ts'
import { PERIOD_MS, RATION_LINES } from '../../server/process/act-ration.ts'
import { PEER_TOKEN, TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('audit log of a cluster')
const DASHBOARD = 'http://127.0.0.1:4400'
const faults: unknown[] = []
const seen = new Set<string>()
let cluster: TestCluster
let dashboard: ReturnType<typeof createDashboard>

function startDashboard(): void {
  const tokens = [{ name: 'Zoë "Z" <z@example.org>', role: 'admin', hash: hashToken(TOKEN) }]
  dashboard = createDashboard({
    auth: createAuth({ tokens, peerTokens: () => [] }),
    advertise: DASHBOARD,
    shardmasters: cluster.shardmasterUrls,
    nodes: [],
    archive: null,
    grafana: null,
    data: join(cluster.folder, 'dashboard'),
    nowMs: Date.now,
    peerTokens: () => [PEER_TOKEN],
    onFault: error => void faults.push(error),
    loginLink: null,
  })
}

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [2, 1], storage: 'disk' })
  startDashboard()
})
test.after(async () => {
  await dashboard?.close()
  await cluster?.stop()
})
test.after.each(() => assert.equal(faults, []))

const visit = (path: string, init: RequestInit) =>
  dashboard.app.hono.fetch(
    new Request(DASHBOARD + path, { ...init, headers: { host: '127.0.0.1', ...init.headers } }),
  )
const shardctl = (line: string) =>
  shardctlSays(['--timeout', '60', ...line.split(' ')], cluster.shardctlEnv)

async function post(node: string, path: string, json?: object, more: object = {}): Promise<number> {
  const type = json && { 'content-type': 'application/json' }
  const headers = { authorization: `Bearer ${TOKEN}`, ...type, ...more }
  const init = { method: 'POST', headers, body: json && JSON.stringify(json) }
  const response = await fetch(cluster.node(node).url + path, init)
  await response.arrayBuffer()
  return response.status
}

/** The entries since the last call, once there are at least `count`. */
async function newEntries(count: number) {
  let entries = []
  await until(
    `${count} entries`,
    async () => {
      const response = await visit('/audit-log.jsonl', {
        headers: { authorization: `Bearer ${TOKEN}` },
      })
      const text = await response.text()
      assert.not.match(text, 'hush')
      entries = linesIn(text).filter(({ id }) => !seen.has(id))
      return entries.length >= count && entries.every(({ result }) => result !== 'begun')
    },
    30_000,
  )
  for (const { id } of entries) seen.add(id)
  return entries.sort((one, other) => one.at - other.at)
}

async function assertNew(...expected: readonly string[]): Promise<void> {
  const texts = (await newEntries(expected.length)).map(({ what, result }) => `${what} → ${result}`)
  assert.equal(
    texts.map(text => text.replace(/ id=\d+| backupAt=\d+/g, '')),
    expected,
  )
}

test("the cluster's own traffic, reads and previews leave no entry", async () => {
  await cluster.clerk().put('hush/key', 'hush')
  await shardctl('token list')
  await shardctl('keyspace list')
  assert.is(await post('sm0', '/v1/config/move?dryRun=true', { shard: 0, gid: 1 }), 200)
  const scheduled = { authorization: `Bearer ${backupToken(PEER_TOKEN)}` }
  assert.is(await post('sm0', '/v1/tokens/export', {}, scheduled), 200)
  await post('sm0', '/v1/machines?preview=true', { op: 'pause' })
  await assertNew()
})

test('an entry says who did what, when, from where, and with what result', async () => {
  const before = Date.now()
  await shardctl('token create shop --role writer --prefix hush/')
  assert.is(await post('sm1', '/v1/config/leave', { gid: 9, reason: 'größer' }), 404)
  assert.is(await post('kv1-1', '/v1/trace-pause?seconds=0'), 200)
  const entries = await newEntries(3)
  const name = (await cluster.shardmasters().tokens.list()).find(one => one.role === 'admin').name
  assert.ok(entries.every(({ at }) => at >= before && at <= Date.now()))
  assert.equal(
    entries.map(({ who, address, what, result }) => [who, address, what, result]),
    [
      ['create a token: name=shop role=writer restricted=true', 'done'],
      ['let a group leave: gid=9 reason=größer', 'refused: not-found'],
      ['pause tracing: seconds=0 on=kv1-1', 'done'],
    ].map(rest => [name, '127.0.0.1', ...rest]),
  )
})

test('retries at several nodes make one entry, and the same act again makes another', async () => {
  const limits = { kind: 'prefix', name: 'hush/', quota: 1e9 }
  const tagged = { [ACT_HEADER]: newActTag() }
  for (const node of ['sm0', 'sm1', 'sm2']) await post(node, '/v1/limits', limits, tagged)
  const entry = 'change limits: kind=prefix quota=1000000000 → done'
  await assertNew(entry)
  for (const node of ['sm0', 'sm0']) await post(node, '/v1/limits', limits)
  await assertNew(entry, entry)
  const startedAt = Date.now()
  for (const node of ['sm0', 'sm1'])
    await post(node, '/v1/config/move', { shard: 0, gid: 1 }, { 'idempotency-key': 'once' })
  const periods = Math.trunc(Date.now() / PERIOD_MS) - Math.trunc(startedAt / PERIOD_MS) + 1
  assert.ok((await newEntries(1)).length <= periods)
})

test('a backup, a restore and a delete of many pages make one entry each', async () => {
  const file = join(cluster.folder, 'all.backup')
  const clerk = cluster.clerk()
  await Promise.all(Array.from({ length: 1_200 }, (_, index) => clerk.put(`hush/${index}`, 'hush')))
  await shardctl('keyspace create shop')
  await shardctl(`backup ${file} --job nightly`)
  await shardctl('del --prefix hush/ --yes')
  await shardctl(`restore ${file} --prefix hush/ --yes`)
  await shardctl(`restore ${file} --keyspace shop --yes`)
  await assertNew(
    'create a keyspace: name=shop → done',
    'back up the cluster; record a backup: job=nightly → done',
    'delete the keys with a prefix → accepted',
    'restore keys from a backup → accepted',
    'restore a keyspace: name=shop replaces=true; finish loading a keyspace: name=shop → done',
  )
})

test("an act through the dashboard has only the dashboard's entry", async () => {
  const login = await visit('/login', {
    method: 'POST',
    body: new URLSearchParams({ token: TOKEN }),
  })
  const headers = { cookie: login.headers.get('set-cookie').split(';')[0] }
  const [, csrf] = /name="csrf" value="([^"]+)"/.exec(
    await (await visit('/settings', { headers })).text(),
  )
  const body = new URLSearchParams({ csrf, name: 'web', role: 'reader' })
  assert.is((await visit('/settings/tokens', { method: 'POST', headers, body })).status, 200)
  await assertNew('log in → done', 'create the token web with the role reader → done')
  const { audit } = await (await visit('/settings.json?audit=web+zoË', { headers })).json()
  assert.equal(
    audit.map(({ who }) => who),
    ['Zoë "Z" <z@example.org>'],
  )
})

test('a known token that is refused has an entry, and cannot flood the log', async () => {
  const { tokens } = cluster.shardmasters()
  const bearer = async (name: string, role: string) => ({
    authorization: `Bearer ${(await tokens.create({ name, role })).token}`,
  })
  const reader = await bearer('reader', 'reader')
  const former = await bearer('former', 'admin')
  const job = await bearer('job', 'backup')
  await tokens.revoke('former')
  await newEntries(4)
  const startedAt = Date.now()
  for (let turn = 0; turn < 30; turn++) {
    assert.is(await post('sm0', '/v1/config/leave', { gid: 1 }, reader), 403)
    assert.is(await post('sm0', '/v1/drain', undefined, former), 401)
    await post('sm0', '/v1/tokens/export', {}, { ...job, [ACT_HEADER]: newActTag() })
  }
  assert.is(await post('sm0', '/v1/drain', undefined, { authorization: 'Bearer unknown' }), 401)
  const periods = Math.trunc(Date.now() / PERIOD_MS) - Math.trunc(startedAt / PERIOD_MS) + 1
  const found = Object.groupBy(
    await newEntries(2 + RATION_LINES),
    one => `${one.who}: ${one.what} → ${one.result}`,
  )
  const counts = Object.values(found).map(({ length }) => length)
  assert.equal(Object.keys(found), [
    'reader: let a group leave → refused: forbidden',
    'former: drain a replica: on=sm0 → refused: unauthorized',
    'job: back up the cluster → accepted',
  ])
  assert.ok(counts[0] <= periods && counts[1] <= periods && counts[2] === RATION_LINES, `${counts}`)
})

test('a schedule of backups is logged with its destination, and without a secret', async () => {
  const times = { cutEveryMs: 60_000, fullEveryMs: 3_600_000, alertAfterMs: 0 }
  for (const url of ['s3://bucket/daily', 's3://key:hush@bucket/daily'])
    await post('sm0', '/v1/machines', { op: 'scheduleBackups', schedule: { url, ...times } })
  const [{ what }] = await newEntries(2)
  assert.match(what, 'schedule backups: schedule={"url":"s3://bucket/daily"')
})

test('a delete of a prefix by plain HTTP is done with its last page', async () => {
  const init = { method: 'DELETE', headers: { authorization: `Bearer ${TOKEN}` } }
  assert.ok((await fetch(`${cluster.node('kv1-0').url}/v1/keys?prefix=hush/`, init)).ok)
  await assertNew('delete the keys with a prefix → done')
})

test('an admin cannot write a line', async () => {
  const line = { id: 'a', at: Date.now(), who: 'bob', what: 'hush', result: 'done' }
  assert.is(await post('sm0', '/v1/acts', line), 403)
  await assertNew('write the audit log → refused: forbidden')
})

test("a snapshot by etcd's protocol has an entry, also if it is denied", async () => {
  const shardmasters = cluster.shardmasterUrls
  const acts = new ActRecorder(null)
  acts.start({ shardmasters: () => shardmasters, credential: () => PEER_TOKEN, log: () => {} })
  const keyspaces = [{ name: 'default', id: 1 }]
  const byHash = new Map([
    [hashToken('root'), { name: 'root', keyspaces }],
    [hashToken('app'), { name: 'app', keyspaces, rights: { allows: () => false } }],
  ])
  const tokens = { byHash: hash => byHash.get(hash), onChange: () => () => {} }
  const access = { shardmasters, peerToken: PEER_TOKEN }
  const front = await openFront(access, { port: 0, log: () => {}, tokens, acts })
  try {
    for (const authorization of ['root', 'app']) {
      const init = { method: 'POST', headers: { authorization }, body: '{}' }
      await (await fetch(`${front.url}/v3/maintenance/snapshot`, init)).text()
    }
    const what = 'take a snapshot of a keyspace: name=default'
    await assertNew(`${what} → done`, `${what} → refused: forbidden`)
  } finally {
    acts.stop()
    await front.stop()
  }
})

test('an act outlasts its node and all shardmasters while no dashboard runs', async () => {
  await dashboard.close()
  assert.is(await post('kv1-0', '/v1/drain'), 200)
  const isHeld = async (url: string) => {
    const response = await fetch(`${url}/v1/acts`, {
      headers: { authorization: `Bearer ${TOKEN}` },
    })
    return (await response.text()).includes('on=kv1-0')
  }
  await until('a shardmaster has it', async () => isHeld(cluster.node('sm1').url))
  const stopped = ['kv1-0', 'sm0', 'sm1', 'sm2']
  for (const name of stopped) await cluster.kill(name)
  // This one has to wait for the shardmasters.
  assert.is(await post('kv1-1', '/v1/drain/undo'), 200)
  for (const name of ['sm1', 'sm2']) cluster.restart(name)
  startDashboard()
  await assertNew('drain a replica: on=kv1-0 → done', 'end the drain of a replica: on=kv1-1 → done')
})

test.run()
