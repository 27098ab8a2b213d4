// The page of a keyspace as a tenant, on a real cluster with a front.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { TENANT_PAGE, tenantUrl } from '../../dashboard/model/tenant-reader.ts'
import { rowsOf } from '../../dashboard/recorder/sample.ts'
import { CREDENTIALS_PATH } from '../../dashboard/views/tenant-forms.tsx'
import { readClients } from '../../ops/cluster-state/clients.ts'
import { openFront } from '../../ops/machine/dev/front.ts'
import { ShardmasterClient } from '../../server/client/clerk.ts'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { startKeyRig } from '../support/dashboard/key-rig.ts'
import { checkPages } from '../support/dashboard/rig-browser.ts'
import { GrpcClient } from '../support/etcd/grpc-client.ts'
import { until } from '../support/until.ts'

const test = suite('the page of a keyspace')
const { rig, cluster, stop } = await startKeyRig({ groups: 1 })
const { services } = rig.dashboard
const masters = new ShardmasterClient({
  shardmasters: cluster.access.shardmasters,
  token: TOKEN.admin,
})
const logins = {}

test.before(async () => {
  const { shardmasters } = services.clients.of(TOKEN.admin)
  shardmasters.query = (...call) => masters.query(...call)
  Object.assign(shardmasters, { tokens: masters.tokens })
  for (const role of ['admin', 'reader']) logins[role] = await rig.login(TOKEN[role])
})
test.after.each(() => assert.deepEqual(rig.faults, []))
test.after(() => masters.close().then(stop))

const get = async (path, role = 'admin') =>
  (await rig.get(path, { cookie: logins[role].cookie })).text()
const post = (path, fields, role = 'admin') =>
  rig.post(path, { ...fields, csrf: logins[role].csrf }, { cookie: logins[role].cookie })

test('an admin creates a keyspace, and changes only what is filled in', async () => {
  const created = await post(TENANT_PAGE, { creates: 'true', name: 'shop', quota: '8GB' })
  assert.equal(created.headers.get('location'), tenantUrl('shop'))
  await post(TENANT_PAGE, { name: 'shop', quota: '', retention: '2h', watchers: '50' })
  const html = await get(tenantUrl('shop'))
  for (const label of [/Quota: 8 GiB/, /Retention: 2 ?h/, /Watchers: 50/, /Connections: none/])
    assert.match(html, label)
  assert.match(services.audit.newest(1)[0].what, /change the limits of the keyspace shop/)
})

test('a mistake changes nothing, and the form keeps what was typed', async () => {
  const refused = await post(TENANT_PAGE, { name: 'shop', quota: '1GB', watchers: '<many>' })
  assert.equal(refused.status, 400)
  const html = await refused.text()
  for (const part of [/Watchers must be a whole number/, /value="&lt;many&gt;"/, /Quota: 8 GiB/])
    assert.match(html, part)
  const misnamed = await post(TENANT_PAGE, { creates: 'true', name: 'Shop!' })
  assert.match(await misnamed.text(), /name must be 1 to 63 .*value="Shop!"/s)
})

test('credentials get their permissions, and their password is shown once', async () => {
  const fields = { name: 'shop', user: 'dns', days: '30', read: '*', readwrite: ' a/\r\n\r\nb/' }
  const [, password] = /--user dns:([\w-]+)/.exec(
    await (await post(CREDENTIALS_PATH, fields)).text(),
  )
  const token = (await masters.tokens.list()).find(({ name }) => name === 'dns')
  assert.deepEqual(
    [token.keyspaces[0].name, ...token.permissions.map(one => `${one.access}:${one.prefix}`)],
    ['shop', 'readwrite:a/', 'readwrite:b/', 'read:'],
  )
  const html = await get(tenantUrl('shop'))
  assert.ok(html.includes('>dns<') && !html.includes(password))
  assert.match(await (await post(CREDENTIALS_PATH, fields)).text(), /dns already exists/)
})

test('a blank prefix and a pattern are refused, and issue nothing', async () => {
  for (const [read, cause] of Object.entries({ '  ': /only spaces/, 'a/*': /no pattern/ }))
    assert.match(
      await (await post(CREDENTIALS_PATH, { name: 'shop', user: 'x', read })).text(),
      cause,
    )
  assert.ok((await masters.tokens.list()).every(({ name }) => name !== 'x'))
})

test('only an admin sees the forms, and may send them', async () => {
  assert.doesNotMatch(await get(tenantUrl('shop'), 'reader'), /Settings and limits|dns/)
  for (const path of [TENANT_PAGE, CREDENTIALS_PATH])
    assert.equal((await post(path, { name: 'shop', user: 'x' }, 'reader')).status, 403)
})

test('calls, errors and leases arrive by method, now and in the history', async () => {
  const front = await openFront({ ...cluster.access, ...cluster.credentials }, { port: 0 })
  const etcd = new GrpcClient(front.url)
  try {
    await etcd.call('LeaseGrant', { TTL: 600 })
    await etcd.put('a', '1')
    await etcd.call('Range', { key: '' }).catch(() => null)
    await until('the report', async () => (await get(tenantUrl('default'))).includes('>Range<'))
  } finally {
    etcd.close()
    await front.stop()
  }
  const call = { connections: services.connections, token: TOKEN.admin, timeoutMs: 10_000 }
  const read = of => readClients([cluster.access.url], { of, sort: 'name', limit: 10 }, call)
  const at = services.nowMs()
  const { keyspaces, store } = services.recorder
  keyspaces.note({ keyspaces: await read('keyspaces'), methods: await read('methods') }, at)
  const { rows } = keyspaces.latest
  assert.deepEqual([rows.get('default').leases, rows.get('default/Put').failed], [1, 0])
  assert.ok(rows.get('default/Range').failed > 0 && rows.get('default/Put').p99 > 0)
  store.add({ since: at - 1e4, at, groups: {}, shards: {}, keyspaces: rowsOf(rows) })
  const html = await get(tenantUrl('default'))
  for (const plot of ['Leases', 'Put: calls', 'Put: p99', 'Range: errors'])
    assert.ok(html.includes(`${plot}<small>peak`), plot)
  await checkPages(rig, [TENANT_PAGE, tenantUrl('default'), tenantUrl('shop')])
})

test.run()
