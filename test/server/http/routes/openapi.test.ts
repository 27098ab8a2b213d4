// openapi.json against what the routes do: programs are generated from it.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as z from 'zod'
import { anyList } from '../../../../server/base/lenient-schema.ts'
import { object } from '../../../../server/base/schema.ts'
import { nodeStatus } from '../../../../server/base/status.ts'
import { listedToken } from '../../../../server/base/tokens.ts'
import { counted } from '../../../../server/client/bulk/list.ts'
import { sizes } from '../../../../server/client/bulk/sizes.ts'
import type { HttpApp } from '../../../../server/http/app.ts'
import { clientsReport, usageReport } from '../../../../server/http/clients/client-report.ts'
import { lockQueue } from '../../../../server/http/locks/lock-docs.ts'
import { tokenExport } from '../../../../server/http/tokens/token-docs.ts'
import { networkReport } from '../../../../server/network/links/report.ts'
import { membersReport } from '../../../../server/runtime/discovery/addresses.ts'
import { restoreStatus } from '../../../../server/shardkv/restore/batch.ts'
import { configFields, fromJson } from '../../../../server/shardmaster/config/schema.ts'
import { fleetView } from '../../../../server/shardmaster/fleet/view.ts'
import { plan } from '../../../../server/shardmaster/operation.ts'
import { rebuildPlan } from '../../../../server/shardmaster/rebuild/messages.ts'
import { upgradeState } from '../../../../server/shardmaster/upgrade-view.ts'
import { locksReport } from '../../../../server/telemetry/clients/lock-report.ts'
import { keyReport } from '../../../../server/telemetry/keys/key-report.ts'
import { TestCluster, TOKEN } from '../../../support/cluster/cluster.ts'
import { ApiContract } from '../../../support/http/api-contract.ts'
import { KvNode, TOKENS, withServer } from '../../../support/http/kv-node.ts'
import { ShardmasterNode } from '../../../support/http/shardmaster-node.ts'
import { ask } from '../../../support/http/web-exchange.ts'

const test = suite('openapi')
const run = promisify(execFile)

type Json = { readonly [name: string]: Json }
type Operation = {
  readonly operationId: string
  readonly 'x-codeSamples': readonly { readonly source: string }[]
  readonly responses: Readonly<Record<string, { readonly content?: Json }>>
}
type Document = {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Json }
}

async function documentOf(app: HttpApp): Promise<Document> {
  return (await (await ask(app, '/openapi.json')).json()) as Document
}

const closed = (schema: object, document: Document) => new ApiContract(document).validatorOf(schema)

function check(document: Document, operation: Operation, status: number, body: string): void {
  const { content = {} } = operation.responses[status] ?? operation.responses.default ?? {}
  const [type, media] = Object.entries(content)[0] ?? []
  if (type === undefined || !type.includes('json')) return
  const found = closed(media?.schema, document).safeParse(JSON.parse(body))
  const name = `${operation.operationId}: ${status} ${body}`
  assert.ok(found.success, `${name}: ${found.error && z.prettifyError(found.error)}`)
}

/** Runs what the description shows, as typed. */
async function tryAll(node: KvNode | ShardmasterNode): Promise<readonly string[]> {
  const document = await documentOf(node.app)
  const operations = Object.values(document.paths).flatMap(Object.entries)
  const tried: string[] = []
  await withServer(node.app, async ({ port }) => {
    const env = { ...process.env, TOKEN: TOKENS.admin, NODE: `http://127.0.0.1:${port}` }
    for (const [method, operation] of operations as [string, Operation][]) {
      if (method === 'head' || /^(resume-)?watch-/.test(String(operation.operationId))) continue
      const source = operation['x-codeSamples'][0]?.source ?? ''
      const command = source.replace('curl ', "curl -s -w '\\n%{http_code}' ")
      const { stdout } = await run('sh', ['-c', command], { env })
      const end = stdout.lastIndexOf('\n')
      const status = Number(stdout.slice(end + 1))
      const body = stdout.slice(0, end)
      assert.not([0, 400, 401, 403, 405, 413, 415, 500].includes(status), `${source}: ${stdout}`)
      check(document, operation, status, body)
      tried.push(`${operation.operationId} ${status}`)
    }
  })
  return tried
}

if (await run('curl', ['--version']).catch(() => null)) {
  test('each operation has an example that works as typed, and answers as described', async () => {
    const tried = [...(await tryAll(new KvNode())), ...(await tryAll(new ShardmasterNode()))]
    for (const one of [
      'put-by-query 204',
      'batch 200',
      'status 200',
      'join 200',
      'latest-config 200',
    ]) {
      assert.ok(tried.includes(one), `${one} in ${tried}`)
    }
  })
} else console.log('SKIPPED: examples of the API: curl is not installed')

test('problems and results of a batch have all their members described', async () => {
  const node = new KvNode()
  const document = await documentOf(node.app)
  const problem = closed(document.components.schemas.Problem, document)
  const ask = async (method: string, headers: Record<string, string> = {}) => {
    const body = method === 'GET' ? {} : { body: 'v' }
    const response = await node.request(method, '/v1/kv/a', { headers, ...body })
    const found = problem.safeParse(await response.json())
    assert.ok(found.success, `${response.status}: ${found.error}`)
  }
  await ask('GET')
  await ask('PUT', { 'if-match': '"7"' })
  node.backend.script = () => ({ type: 'notLeader', leader: 2 })
  await ask('PUT', { 'shardglass-direct': '1' })
  node.backend.script = () => 'run'
  const ops = [
    { op: 'put', key: 'a', value: { base64: '/w==' } },
    { op: 'get', key: 'a' },
    { op: 'cas', key: 'a', value: '', version: 7 },
    { op: 'get', key: 'b' },
    { op: 'delete', key: 'a' },
  ]
  const headers = { 'content-type': 'application/json' }
  const batch = await node.request('POST', '/v1/batch', { headers, body: JSON.stringify({ ops }) })
  const results = closed(document.components.schemas.BatchResults, document)
  const found = results.safeParse(await batch.json())
  assert.ok(found.success, String(found.error))
})

test('counts, plans and the configuration of a prefix token match their schemas', async () => {
  const master = new ShardmasterNode()
  const json = { gid: 1, servers: ['http://127.0.0.1:1'] }
  // Each request is validated on its way: web-exchange.ts.
  const responses = [
    await new KvNode().request('GET', '/v1/keys?count=true'),
    await master.request('POST', '/v1/config/join?dryRun=true', { json }),
    await master.request('GET', '/v1/config', { token: TOKENS.prefixed }),
  ]
  assert.equal(
    responses.map(({ status }) => status),
    [200, 200, 200],
  )
})

/** Request → the declaration of its response, for a shardkv node and for a shardmaster. */
const OF_ALL = {
  'GET /v1/status': nodeStatus,
  'GET /v1/links': networkReport,
  'GET /v1/members': membersReport,
  'GET /v1/clients': clientsReport,
  'GET /v1/clients/usage': usageReport,
}
const OF_KEYS = {
  ...OF_ALL,
  'GET /v1/top': keyReport,
  'GET /v1/sizes': sizes,
  'GET /v1/keys?count=true': counted,
  'GET /v1/locks?key=job': lockQueue,
  'GET /v1/clients/locks': locksReport,
  'POST /v1/restore': restoreStatus,
}
const OF_SHARDMASTERS = {
  ...OF_ALL,
  'GET /v1/config': object(configFields),
  'POST /v1/config/join?dryRun=true {"gid":2,"servers":["http://127.0.0.1:1"]}': plan,
  'GET /v1/upgrade': upgradeState,
  'GET /v1/rebuild': rebuildPlan,
  'GET /v1/machines': fleetView,
  'GET /v1/tokens': object({ tokens: anyList(listedToken) }),
  'POST /v1/tokens/export': tokenExport,
}

test('real nodes send what is declared: it is described, and decodes without loss', async () => {
  const cluster = await TestCluster.start({ shardmasters: 1, groups: [3] })
  try {
    const [clerk, { tokens }] = [cluster.clerk(), cluster.shardmasters()]
    await clerk.put('folder/key', 'value')
    await clerk.lock('job', { ttlMs: 60_000 })
    await tokens.create({ name: 'app', role: 'writer', prefix: 'folder/', ttlMs: 60_000 })
    await tokens.revoke('app')
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
    for (const [gid, declared] of [OF_SHARDMASTERS, OF_KEYS].entries()) {
      const { url } = await cluster.leader(gid)
      const contract = new ApiContract(await (await fetch(`${url}/openapi.json`)).json())
      const send = async (line: string) => {
        const [method, target, body] = line.split(' ')
        const response = await fetch(url + target, { method, headers, body })
        await contract.check(method, target.split('?')[0], response)
        const json = await response.json()
        assert.is(response.status, 200, `${line}: ${json.detail}`)
        return json
      }
      await send('GET /v1/targets')
      await send('POST /v1/defrag')
      for (const [line, schema] of Object.entries(declared)) {
        const json = await send(line)
        assert.equal(fromJson(schema, structuredClone(json)), json, line)
      }
    }
  } finally {
    await cluster.stop()
  }
})

test('a response that breaks the description fails the test that gets it', async () => {
  const node = new KvNode({ status: () => ({ gid: 'one' }) })
  assert.match(await node.request('GET', '/v1/status').catch(String), 'breaks openapi.json')
})

test('the names of operations and schemas, which generated clients use, stay the same', async () => {
  const names = async (app: HttpApp) => {
    const { paths, components } = await documentOf(app)
    const operations = Object.values(paths).flatMap(path => Object.values(path))
    return [...operations.map(({ operationId }) => operationId), ...Object.keys(components.schemas)]
  }
  const kv = await names(new KvNode().app)
  for (const name of ['get', 'put', 'delete', 'puthash', 'batch', 'get-by-query', 'get-head']) {
    assert.ok(kv.includes(name), name)
  }
  for (const name of ['status', 'healthz', 'readyz', 'Problem', 'Batch', 'BatchResults']) {
    assert.ok(kv.includes(name), name)
  }
  const masters = await names(new ShardmasterNode().app)
  for (const name of ['join', 'leave', 'move', 'latest-config', 'config', 'config-history']) {
    assert.ok(masters.includes(name), name)
  }
  for (const name of ['watch-config', 'Join', 'Leave', 'Move', 'Config', 'History']) {
    assert.ok(masters.includes(name), name)
  }
})

test.run()
