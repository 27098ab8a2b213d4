// The catalog of administrative acts against the routers of all processes.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createArchiveApp } from '../../../../ops/archive/archive-app.ts'
import { Participant } from '../../../../ops/machine/agent/founding/participant.ts'
import { refoundingRoutes } from '../../../../ops/machine/agent/refounding.ts'
import { secretRoute } from '../../../../ops/machine/agent/served/secret-routes.ts'
import { routesOf } from '../../../../ops/machine/agent/start.ts'
import { apiPortRoutes } from '../../../../ops/machine/host/api-routes.ts'
import { METHODS } from '../../../../server/etcd/methods.ts'
import {
  CATALOG,
  isAdministrative,
  rowOf,
  withFields,
} from '../../../../server/http/acts/catalog.ts'
import { Entries } from '../../../../server/http/entries.ts'
import { ResponseBudget } from '../../../../server/http/responses/budget.ts'
import { shardkvTable, shardmasterTable } from '../../../../server/runtime/node-routes.ts'
import { ROOT } from '../../../support/cluster/child.ts'

const test = suite('catalog of acts')

/** The files that make a router → its routes. No handler runs, so they need no real parts. */
const ROUTERS = {
  'server/runtime/node-routes.ts': () => [
    ...shardkvTable(new Entries(), new ResponseBudget()).routes,
    ...shardmasterTable().routes,
  ],
  'ops/archive/archive-app.ts': () => createArchiveApp({ archive: {} }).routes,
  'ops/machine/agent/start.ts': () => [
    ...routesOf({}),
    ...refoundingRoutes({}, {}),
    secretRoute({}),
  ],
  'ops/machine/agent/founding/waiting-ports.ts': () => new Participant({}).routes,
  'ops/machine/host/api-port.ts': () => apiPortRoutes([], async () => true),
}
/** These serve only probes, metrics and a status, or pass requests on. */
const WITHOUT_ACTS = [
  'ops/machine/agent/forwarder.ts',
  'server/runtime/store-copy/startup-server.ts',
  'server/telemetry/metrics/scrape-listener.ts',
]
/** An admin's reads. None hands out a key or a value. */
const READS = [
  '/v1/acts',
  '/v1/agent/shardmasters',
  '/v1/archive/feed',
  '/v1/archive/writes',
  '/v1/config/balance',
  '/v1/limits',
  '/v1/rebuild',
  '/v1/tokens',
]

const routes = Object.values(ROUTERS).flatMap(list => list())
const sorted = (names: readonly string[]): string[] => [...new Set(names)].sort()

test('the list of routers is complete', () => {
  const found = ['server', 'ops']
    .flatMap(top => readdirSync(join(ROOT, top), { recursive: true }).map(path => `${top}/${path}`))
    .filter(path => path.endsWith('.ts'))
    .filter(path =>
      /(?<!function |private |\.)\b(?:createApp|nodeTable)\(/.test(
        readFileSync(join(ROOT, path), 'utf8'),
      ),
    )
  assert.equal(sorted(found), sorted([...Object.keys(ROUTERS), ...WITHOUT_ACTS]))
})

test('the catalog has a row for each route that needs the role admin or backup, and no other', () => {
  const names = routes.filter(isAdministrative).map(({ method, path }) => `${method} ${path}`)
  assert.equal(sorted(Object.keys(CATALOG)), sorted(names))
  const reads = routes.filter(one => one.method === 'GET' && ['admin', 'backup'].includes(one.role))
  assert.equal(sorted(reads.map(({ path }) => path)), READS)
})

test("of etcd's methods for administration, only the snapshot hands out data", async () => {
  const served: string[] = []
  for (const method of METHODS.filter(({ path }) => /\.(Maintenance|Cluster|Auth)\//.test(path))) {
    const error = await Promise.try(() => method.run({}, {})).catch(error => error)
    if (!/is not supported/.test(error?.message)) served.push(method.op)
  }
  // Alarm and Defragment only wait for a sweep that runs anyway.
  const harmless = ['Alarm', 'AuthStatus', 'Authenticate', 'Defragment', 'MemberList', 'Status']
  assert.equal(served.sort(), [...harmless, 'Snapshot'].sort())
})

test('a route that the catalog lacks is logged by its path', () => {
  assert.equal(rowOf({ method: 'PUT', path: '/v1/new', role: 'admin' }), { what: 'PUT /v1/new' })
})

test('an entry has no secret of a URL, no prefix, no hash, and no value of unbounded length', () => {
  const textOf = (name: string, input: object): string =>
    withFields(CATALOG[name].what, CATALOG[name].fields(input))
  for (const to of [
    's3://AKIA:hush/hush@bucket/path',
    's3://bucket/path?secret=hush',
    's3://bucket/path#hush',
    's3://AKIA:hush@hush@bucket/path?hush',
  ])
    assert.is(
      textOf('POST /v1/machines', { op: 'a', plan: { to } }),
      'change machines, groups or scheduled backups: op=a plan={"to":"s3://bucket/path"}',
    )
  assert.not.match(textOf('POST /v1/machines', { to: 's3://a:hush?hush@b/c?hush@hush' }), 'hush')
  assert.is(
    textOf('POST /v1/tokens', { name: 'a', role: 'reader', prefix: 'hush', hash: 'hush' }),
    'create a token: name=a role=reader restricted=true',
  )
  assert.is(
    textOf('POST /v1/limits', { kind: 'prefix', name: 'hush', quota: 5 }),
    'change limits: kind=prefix quota=5',
  )
  assert.is(withFields('a', { reason: 'two\nlines' }), 'a: reason="two\\nlines"')
  assert.ok(withFields('a', { shards: new Array(9_999).fill(1) }).length < 400)
})

test.run()
