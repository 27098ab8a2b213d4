// The dashboard's upkeep against real nodes: the balancer, a defragmentation, a backup job and the
// support report.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { gunzipSync } from 'node:zlib'
import { suite } from 'uvu'
import { createAuth, hashToken } from '../../server/http/gate/auth.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { DashboardRig } from '../support/dashboard/dashboard-rig.ts'
import { prepare } from '../support/prepare.ts'
import { ClusterArchive } from '../support/traces/cluster-archive.ts'

const test = suite('upkeep of a real cluster from the dashboard')
const KEY = 'patients-ada-lovelace'
const VALUE = 'diagnosis-confidential'
const archive = await ClusterArchive.plan()
let cluster: TestCluster
let rig: DashboardRig
let session = null

prepare(test, async () => {
  const flags = ['--archive', archive.url]
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1], flags })
  archive.start(cluster.folder)
  await cluster.clerk().put(KEY, VALUE)
  await until('the archive', async () => (await archive.client.status()).type === 'found')
  const tokens = [{ name: 'boss', role: 'admin', hash: hashToken(TOKEN) }]
  rig = new DashboardRig(undefined, archive.url, [], undefined, {
    auth: createAuth({ tokens, peerTokens: () => [] }),
    shardmasters: cluster.shardmasterUrls,
    source: undefined,
    ownToken: () => TOKEN,
    nowMs: Date.now,
  })
  session = await rig.login(TOKEN)
  await rig.poll()
})

test.after(async () => {
  await rig.stop()
  await archive.stop()
  await cluster.stop()
  assert.deepEqual(rig.faults, [])
})

const htmlOf = async (path: string) => (await rig.get(path, { cookie: session.cookie })).text()
const post = (path: string, fields) =>
  rig.post(path, { csrf: session.csrf, ...fields }, { cookie: session.cookie })
const lastAudited = () => rig.dashboard.services.audit.newest(1)[0]

function shows(path: string, text: RegExp) {
  return until(`${path} shows ${text}`, async () => {
    await rig.poll()
    return text.test(await htmlOf(path))
  })
}

test('the balancer is turned on and off', async () => {
  const turn = fields => post('/reconfigure/machines/apply', { op: 'balancer', ...fields })
  assert.equal((await turn({ sure: 'yes', to: 'on', for: '6h' })).status, 303)
  await shows('/shards', />On, .*Turn off….*stays there for 6 h/s)
  assert.match(await (await turn({ sure: 'yes', to: 'on', for: '8d' })).text(), /at most 7 days/)
  await turn({ sure: 'yes', to: 'off' })
  await shows('/shards', />Off:.*Turn on…/s)
})

test('the replicas are defragmented, and keep their keys', async () => {
  const start = () => post('/defragment/start', { sure: 'yes', replicas: '0/0 1/0' })
  // It is refused while a poll misses a replica.
  await until('the start of the run', async () => (await start()).status === 303)
  await until('the end of the run', () => lastAudited().result !== 'begun')
  assert.match(lastAudited().result, /^freed .* on 2 replicas$/)
  assert.equal((await cluster.status('kv1-0')).disk.defrag.state, 'done')
  assert.equal((await cluster.clerk().get(KEY)).value.toString(), VALUE)
})

test('a backup job is retired after a confirmation', async () => {
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
  const body = JSON.stringify({ job: 'nightly', alertAfterMs: 3_600_000 })
  await fetch(`${cluster.shardmasterUrls[0]}/v1/backup-jobs`, { method: 'POST', headers, body })
  await shows('/settings', /Retire nightly/)
  const retire = fields => post('/settings/retire-backup-job', fields)
  assert.match(await (await retire({ job: 'nightly' })).text(), /Its files stay/)
  assert.equal((await retire({ job: '<other>', sure: 'yes' })).status, 404)
  assert.match(await htmlOf('/settings'), /Retire nightly/)
  assert.equal((await retire({ job: 'nightly', sure: 'yes' })).status, 303)
  await shows('/settings', /No job is recorded.*retire the backup job nightly/s)
})

test('a report has every part and no key, value or token, and comes one at a time', async () => {
  assert.equal((await post('/settings/report', { since: '9y' })).status, 400)
  const both = await Promise.all([1, 2].map(() => post('/settings/report', { since: '1h' })))
  assert.deepEqual(both.map(({ status }) => status).sort(), [200, 429])
  const report = both.find(({ ok }) => ok)
  assert.match(report.headers.get('content-disposition'), /^attachment; .*-report-\w+\.tar\.gz"$/)
  const input = Buffer.from(await report.arrayBuffer())
  const names = String(execFileSync('tar', ['-tz'], { input }))
  for (const name of ['health.txt', 'configurations.json', '/metrics.txt', 'traces.db'])
    assert.ok(names.includes(name), `${name} in ${names}`)
  for (const secret of [KEY, VALUE, TOKEN]) assert.ok(!gunzipSync(input).includes(secret), secret)
  const { what, result } = lastAudited()
  assert.deepEqual([what, result], ['download a support report', 'done'])
})

test.run()
