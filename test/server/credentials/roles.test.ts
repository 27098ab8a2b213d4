// Every route of every process against every role, in a real cluster. The routes come from each
// process's own description, and one that is missing from the table must be for admins alone.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { PAGES } from '../../../dashboard/pages.ts'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { ROLES } from '../../../server/base/tokens.ts'
import { TestCluster, until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'

const test = suite('roles')

/** Roles beside admin → the paths that they open, for all methods unless one is named. */
const ACCESS = {
  'monitor reader writer backup': [
    ...['/healthz', '/readyz', '/docs', '/openapi.json'],
    ...['/v1/status', '/v1/members', '/v1/config'],
  ],
  'monitor reader writer': [
    ...['/metrics', '/v1/targets', '/v1/upgrade', '/v1/archive/status', '/v1/audit'],
    '/v1/copies',
    ...['/v1/config/{num}', '/v1/config/history', '/v1/config/watch', '/v1/config/handoffs'],
    'GET /v1/machines',
    '/v1/links',
    'POST /v1/host/reads',
    ...['/v1/clients', '/v1/clients/usage'],
  ],
  'reader writer': [
    ...['GET /v1/kv', 'GET /v1/kv/{key}', 'GET /v1/keys', '/v1/watch', '/v1/batch', '/v1/atomic'],
    ...['/v1/changes', '/v1/clients/locks', 'GET /v1/locks', 'GET /v1/locks/{key}', '/v1/sizes'],
    ...['/v1/top', '/v1/key-hash', '/v1/history', '/v1/instances', '/v1/instances/{slot}'],
    ...['/v1/traces/{traceId}', '/v1/requests/{traceId}', '/v1/instances/{gid}/{slot}'],
    ...['/v1/handoffs', '/v1/handoffs/{config}/{shard}', '/v1/timeline', '/v1/spans'],
    ...['/v1/slow-requests', '/v1/archive/spans'],
  ],
  writer: [
    ...['kv', 'puthash', 'touch', 'add', 'locks'].flatMap(op => [`/v1/${op}`, `/v1/${op}/{key}`]),
    'DELETE /v1/keys',
    '/v1/traces',
  ],
  backup: ['/v1/backup/step', '/v1/last-backup', '/v1/backup-jobs', '/v1/tokens/export'],
}
const MONITOR_PAGES =
  /^\/(overview|clients(\/keyspace)?|timeline|incidents.*|charts|machines.*|network|nodes|upgrade|runbook.*|configs(?!.*undo).*|groups(\/\{gid\})?)$/
const KEY = 'confidential-key'
const VALUE = 'confidential-value'

let cluster: TestCluster
let archive: string
let dashboard: string
const tokens: Record<string, string> = {}

const send = (url: string, role: string, init: RequestInit = {}) =>
  fetch(url, { ...init, headers: { authorization: `Bearer ${tokens[role]}`, ...init.headers } })
const ctl = (role: string, ...args: string[]) =>
  runShardctl(['--timeout', '60', ...args], {
    ...cluster.shardctlEnv,
    SHARDGLASS_TOKEN: tokens[role],
  })
const apis = () => [...cluster.nodes.map(({ url }) => url), archive]

async function statusOf(url: string, role: string, method = 'GET'): Promise<number> {
  const response = await send(url, role, { method })
  await response.body?.cancel()
  return response.status
}

test.before(async () => {
  const hosts = (await freePorts(2)).map(port => `127.0.0.1:${port}`)
  ;[archive, dashboard] = hosts.map(host => `http://${host}`)
  cluster = await TestCluster.start({ shardmasters: 1, groups: [1], flags: ['--archive', archive] })
  await cluster.startArchive(hosts[0], ['--shardmasters', cluster.shardmasterUrls.join()])
  await cluster.startDashboard(hosts[1], [
    ...['--peer-token-file', join(cluster.folder, 'peer.token'), '--archive', archive],
  ])
  await cluster.clerk().put(KEY, VALUE)
  for (const role of ROLES) {
    tokens[role] = (await cluster.shardmasters().tokens.create({ name: role, role })).token
  }
  for (const url of [...apis(), dashboard]) {
    await until('tokens arrive', async () => (await statusOf(`${url}/metrics`, 'admin')) === 200)
  }
})
test.after(() => cluster.stop())

async function routesOf(url: string) {
  const { paths } = await (await fetch(`${url}/openapi.json`)).json()
  return Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).map(([method, { 'x-roles': described }]) => {
      return { path, method: method.toUpperCase(), described }
    }),
  )
}

function expectedRoles(method: string, path: string): string[] {
  const names = [`${method === 'HEAD' ? 'GET' : method} ${path}`, path]
  const row = Object.entries(ACCESS).find(([, paths]) => names.some(one => paths.includes(one)))
  return [...(row?.[0].split(' ') ?? []), 'admin']
}

test('each route of the nodes and the archive admits exactly the roles of the table', async () => {
  const wrong: string[] = []
  const unused = new Set(Object.values(ACCESS).flat())
  for (const url of apis()) {
    for (const { method, path, described } of await routesOf(url)) {
      // An unknown parameter is refused after the role is checked, so no handler runs.
      const target = `${url}${path.replace(/\{\w+\}/g, '1')}?unknown=1`
      const statuses = await Promise.all(ROLES.map(role => statusOf(target, role, method)))
      const admitted = ROLES.filter((_, index) => ![401, 403].includes(statuses[index])).join()
      const expected = expectedRoles(method, path).join()
      if (admitted !== expected || described.join() !== expected) {
        wrong.push(`${method} ${path} admits ${admitted} and describes ${described}`)
      }
      for (const name of [path, `${method} ${path}`]) unused.delete(name)
    }
  }
  assert.equal({ wrong, unused: [...unused] }, { wrong: [], unused: [] })
})

test('a monitor token finds no key and no value on any route or page', async () => {
  for (const url of apis()) {
    for (const { method, path } of await routesOf(url)) {
      if (method !== 'GET' || path === '/v1/config/watch') continue
      const target = path.replace('{key}', KEY).replace(/\{\w+\}/g, '1')
      assert.not.match(await (await send(url + target, 'monitor')).text(), 'confidential', path)
    }
  }
  const headers = { cookie: (await logIn('monitor')).headers.get('set-cookie').split(';')[0] }
  for (const { path } of PAGES) {
    const target = path.replace('{pair}', '0..1').replace(/\{\w+\}/g, '1')
    const response = await fetch(dashboard + target, { headers })
    assert.not.match(await response.text(), 'confidential', path)
    assert.is(response.status === 403, !MONITOR_PAGES.test(path), path)
  }
})

async function logIn(role: string): Promise<Response> {
  const body = new URLSearchParams({ token: tokens[role] })
  const response = await fetch(`${dashboard}/login`, { method: 'POST', body, redirect: 'manual' })
  await response.body?.cancel()
  return response
}

test('the dashboard serves its metrics to a monitor token, and nothing to a backup token', async () => {
  const metrics = role => statusOf(`${dashboard}/metrics`, role)
  const statuses = [await metrics('monitor'), await metrics('backup')]
  assert.equal([...statuses, (await logIn('backup')).status], [200, 403, 403])
})

test('shardctl does the job of each role, and refuses an export', async () => {
  const backup = await ctl('backup', 'backup', join(cluster.folder, 'nightly.backup'))
  assert.is(backup.code, 0, backup.err)
  assert.not.match(backup.err, /forbidden|role/)
  for (const command of ['status', 'health']) {
    const { out, err } = await ctl('monitor', command, '--archive', archive)
    assert.not.match(`${out}${err}`, /forbidden|rejected|\b403\b|needs a token/, out + err)
    assert.ok(out.length > 0, err)
  }
  for (const role of ['monitor', 'backup']) {
    const { code, out, err } = await ctl(role, 'export')
    assert.equal([code, out.length], [4, 0])
    assert.match(err, `the role reader, not ${role}`)
  }
})

test.run()
