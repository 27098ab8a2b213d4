// Requests for every route of the first release's OpenAPI documents, with the statuses, headers and
// fields that they promised. What is new may be there besides; what is here stays.

import assert from 'node:assert/strict'

export type Site = { readonly url: string; readonly token: string }

type Asked = {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array
  readonly token?: string | null
}

type Got = { readonly status: number; readonly headers: Headers; readonly body: Buffer }

export async function asked(site: Site, path: string, how: Asked = {}): Promise<Got> {
  const { method = 'GET', headers = {}, body, token = site.token } = how
  const bearer = token === null ? {} : { authorization: `Bearer ${token}` }
  const init = { method, headers: { ...bearer, ...headers } }
  const answer = await fetch(site.url + path, body === undefined ? init : { ...init, body })
  const { status } = answer
  return { status, headers: answer.headers, body: Buffer.from(await answer.arrayBuffer()) }
}

const jsonOf = ({ body }: Got) => JSON.parse(body.toString())

/** All that a problem promises. */
function isProblem(got: Got, status: number, code: string, outcome?: string): void {
  assert.equal(got.status, status, got.body.toString())
  assert.match(got.headers.get('content-type') ?? '', /^application\/problem\+json/)
  const problem = jsonOf(got)
  assert.deepEqual([problem.type, problem.status], [`urn:shardglass:${code}`, status])
  for (const name of ['title', 'detail', 'instance']) assert.equal(typeof problem[name], 'string')
  if (outcome !== undefined) assert.equal(problem.outcome, outcome)
}

const PLACE = ['shardglass-config', 'shardglass-shard', 'shardglass-group', 'shardglass-slot']

const tagOf = ({ headers }: Got): string => headers.get('etag') ?? ''

function isUnmet(got: Got): void {
  isProblem(got, 412, 'condition-failed', 'not_applied')
}

function hasPlace({ headers }: Got): void {
  for (const name of PLACE) assert.match(headers.get(name) ?? '', /^\d+$/, name)
}

export async function keyRequests(site: Site): Promise<void> {
  const call = (path: string, how?: Asked) => asked(site, path, how)
  const headers = { 'content-type': 'text/plain' }
  const written = await call('/v1/kv/http/a%20b?', { method: 'PUT', body: 'hello', headers })
  assert.deepEqual([written.status, written.body.length], [204, 0])
  assert.match(tagOf(written), /^"\d+"$/)
  hasPlace(written)
  const got = await call('/v1/kv?key=http%2Fa%20b')
  assert.deepEqual([got.status, got.body.toString(), tagOf(got)], [200, 'hello', tagOf(written)])
  assert.equal(got.headers.get('content-type'), 'application/octet-stream')
  hasPlace(got)
  const head = await call('/v1/kv/http/a%20b', { method: 'HEAD' })
  assert.deepEqual([head.status, head.headers.get('content-length')], [200, '5'])
  const same = await call('/v1/kv/http/a%20b', { headers: { 'if-none-match': tagOf(written) } })
  assert.equal(same.status, 304)
  assert.equal((await call('/v1/kv/http/a%20b?consistency=stale')).status, 200)
  isProblem(await call('/v1/kv/http/none'), 404, 'no-such-key')
  await writeRequests(site)
  await batchRequests(site)
  await refusedRequests(site)
}

async function writeRequests(site: Site): Promise<void> {
  const ask =
    (method: string, body?: string) =>
    (path: string, headers: object = {}) =>
      asked(site, path, {
        method,
        headers: { ...headers },
        ...(body === undefined ? {} : { body }),
      })
  const [put, hash, remove] = [ask('PUT', 'hello'), ask('POST', 'x'), ask('DELETE')]
  const made = await put('/v1/kv?key=http%2Fc', { 'if-none-match': '*' })
  assert.equal(made.status, 204)
  isUnmet(await put('/v1/kv/http/c', { 'if-none-match': '*' }))
  assert.equal((await put('/v1/kv/http/c', { 'if-match': tagOf(made) })).status, 204)
  const last = await put('/v1/kv/http/c', { 'if-match': '*' })
  assert.equal(last.status, 204)
  isUnmet(await put('/v1/kv/http/c', { 'if-match': '"9999"' }))
  assert.equal((await remove('/v1/kv/http/c', { 'if-match': tagOf(last) })).status, 204)
  isProblem(await remove('/v1/kv?key=http%2Fc'), 404, 'no-such-key')

  const once = { 'idempotency-key': `${'c'.repeat(32)}/1`, 'shardglass-acked': '0' }
  const terms = { 'shardglass-direct': '0', 'shardglass-timeout-ms': '20000' }
  for (const _ of [1, 2]) {
    const hashed = await hash('/v1/puthash/http/h', { ...once, ...terms })
    assert.deepEqual([hashed.status, hashed.body.length], [200, 0], 'it ran once')
  }
  assert.ok((await hash('/v1/puthash?key=http%2Fh')).body.length > 0)
  const traced = { traceparent: `00-${'12'.repeat(16)}-${'34'.repeat(8)}-01` }
  const answer = (await put('/v1/kv/http/t', traced)).headers.get('traceparent')
  assert.match(answer ?? '', /^00-(?:12){16}-[0-9a-f]{16}-01$/)
}

async function batchRequests(site: Site): Promise<void> {
  const ops = [
    { op: 'put', key: 'http/1', value: 'one' },
    { op: 'put', key: 'http/2', value: { base64: 'AP8=' }, version: 0 },
    { op: 'cas', key: 'http/3', value: 'new', version: 0 },
    { op: 'puthash', key: 'http/4', value: 'x' },
    { op: 'get', key: 'http/t' },
    { op: 'delete', key: 'http/none' },
  ]
  const headers = { 'content-type': 'application/json', 'idempotency-key': `${'d'.repeat(32)}/1` }
  const body = JSON.stringify({ ops })
  const got = await asked(site, '/v1/batch', { method: 'POST', headers, body })
  assert.equal(got.status, 200, got.body.toString())
  const { results } = jsonOf(got)
  assert.deepEqual(
    results.map(({ status }: { status: number }) => status),
    [204, 204, 204, 200, 200, 404],
  )
  assert.deepEqual(
    [results[0].outcome, typeof results[0].version, typeof results[0].slot],
    ['applied', 'number', 'number'],
  )
  assert.equal(results[4].value, 'hello')
  assert.equal(results[5].type, 'urn:shardglass:no-such-key')
  const values = JSON.stringify({ ops: [{ op: 'get', key: 'http/2' }] })
  const bytes = await asked(site, '/v1/batch', { method: 'POST', headers, body: values })
  assert.deepEqual(jsonOf(bytes).results[0].value, { base64: 'AP8=' })
}

async function refusedRequests(site: Site): Promise<void> {
  const put = { method: 'PUT', body: 'x' }
  const anonymous = await asked(site, '/v1/kv/http/a', { ...put, token: null })
  isProblem(anonymous, 401, 'unauthorized', 'not_applied')
  assert.match(anonymous.headers.get('www-authenticate') ?? '', /^Bearer/)
  isProblem(await asked(site, '/v1/kv/'), 400, 'bad-request')
  isProblem(await asked(site, '/v1/nothing'), 404, 'not-found')
  const wrong = await asked(site, '/v1/kv/http/a', { method: 'PATCH' })
  isProblem(wrong, 405, 'method-not-allowed')
  assert.match(wrong.headers.get('allow') ?? '', /GET.*PUT|PUT.*GET/)
  const large = { method: 'PUT', body: Buffer.alloc(1024 * 1024 + 1) }
  isProblem(await asked(site, '/v1/kv/http/large', large), 413, 'too-large', 'not_applied')
}

/** What replicas of shardmasters and groups have alike. */
export async function nodeRequests(site: Site): Promise<void> {
  for (const path of ['/healthz', '/readyz', '/openapi.json', '/docs']) {
    assert.equal((await asked(site, path, { token: null })).status, 200, path)
    assert.equal((await asked(site, path, { token: null, method: 'HEAD' })).status, 200, path)
  }
  const status = jsonOf(await asked(site, '/v1/status'))
  for (const name of STATUS) assert.ok(name in status, `status has ${name}`)
  const list = jsonOf(await asked(site, '/v1/instances?limit=2'))
  assert.ok(Array.isArray(list.instances))
  const [newest] = list.instances
  if (newest !== undefined) {
    const one = await asked(site, `/v1/instances/${newest.slot}`)
    assert.equal(one.status, 200)
  }
  isProblem(await asked(site, '/v1/instances/999999999'), 404, 'not-found')
  for (const path of ['/v1/deep-trace?seconds=1', '/v1/trace-pause?seconds=0']) {
    const switched = await asked(site, path, { method: 'POST' })
    assert.deepEqual([switched.status, typeof jsonOf(switched).until], [200, 'string'], path)
  }
}

const STATUS = [
  'kind',
  'gid',
  'replica',
  'role',
  'isReady',
  'leader',
  'slots',
  'machine',
  'cluster',
]

export async function configRequests(site: Site): Promise<void> {
  const latest = await asked(site, '/v1/config')
  const config = jsonOf(latest)
  assert.deepEqual([latest.status, latest.headers.get('etag')], [200, `"config-${config.num}"`])
  for (const name of ['num', 'shards', 'groups', 'partitioner', 'cause', 'at']) {
    assert.ok(name in config, name)
  }
  const headers = { 'if-none-match': `"config-${config.num}"` }
  assert.equal((await asked(site, '/v1/config', { headers })).status, 304)
  const first = await asked(site, '/v1/config/1')
  assert.deepEqual([first.status, first.headers.get('etag')], [200, '"config-1"'])
  assert.equal(jsonOf(await asked(site, '/v1/config/history?limit=1')).configs.length, 1)
  const watch = await fetch(`${site.url}/v1/config/watch?after=0`, {
    headers: { authorization: `Bearer ${site.token}` },
  })
  assert.match(watch.headers.get('content-type') ?? '', /^text\/event-stream/)
  let streamed = ''
  for await (const chunk of watch.body ?? []) {
    streamed += Buffer.from(chunk).toString()
    if (/\ndata:.*\n/.test(streamed)) break // which ends the stream
  }
  assert.match(streamed, /\ndata: ?\{"num":1,/)

  const change = (path: string, body: object, more = {}) => {
    const type = { 'content-type': 'application/json' }
    const asking = { method: 'POST', headers: { ...type, ...more }, body: JSON.stringify(body) }
    return asked(site, path, asking)
  }
  const shard = config.shards.indexOf(1)
  const plan = jsonOf(await change('/v1/config/move?dryRun=true', { shard, gid: 2 }))
  assert.deepEqual([plan.base, plan.moves.length], [config.num, 1])
  assert.ok(Array.isArray(plan.groups) && Array.isArray(plan.warnings))
  const stale = { 'if-match': '"config-0"' }
  isProblem(
    await change('/v1/config/leave', { gid: 1 }, stale),
    412,
    'condition-failed',
    'not_applied',
  )
  isProblem(await change('/v1/config/leave', { gid: 99 }), 404, 'not-found', 'not_applied')
  const servers = config.groups['1']
  const there = await change('/v1/config/join', { gid: 1, servers, reason: 'again' })
  assert.equal(jsonOf(there).num, config.num)
  const targets = jsonOf(await asked(site, '/v1/targets'))
  assert.ok(Array.isArray(targets[0].targets))
  for (const label of ['cluster', 'role', 'group', 'replica']) assert.ok(label in targets[0].labels)
}

export async function archiveRequests(site: Site): Promise<void> {
  const got = async (path: string) => {
    const answer = await asked(site, path)
    assert.equal(answer.status, 200, `${path}: ${answer.body}`)
    return jsonOf(answer)
  }
  const interval = 'from=1h&to=2100-01-01T00:00:00Z&limit=5'
  const { instances } = await got(`/v1/instances?gid=1&order=slowest&minMicros=1&${interval}`)
  const [instance] = instances
  for (const name of ['traceId', 'slot', 'ballot', 'durationMicros', 'acceptors']) {
    assert.ok(name in instance, name)
  }
  assert.equal((await got(`/v1/instances/1/${instance.slot}`)).slot, instance.slot)
  assert.ok((await got(`/v1/traces/${instance.traceId}`)).spans.length > 0)
  assert.ok((await got(`/v1/timeline?${interval}`)).entries.length > 0)
  const { spans } = await got(`/v1/spans?name=shardkv.request&${interval}`)
  if (spans.length > 0) assert.ok((await got(`/v1/requests/${spans[0].traceId}`)).spans.length > 0)
  const { handoffs } = await got(`/v1/handoffs?${interval}`)
  const [move] = handoffs
  for (const name of ['shard', 'config', 'from', 'to', 'pauseMicros', 'keys', 'bytes', 'outcome']) {
    assert.ok(name in move, name)
  }
  assert.ok((await got(`/v1/handoffs/${move.config}/${move.shard}`)).spans.length > 0)
  const status = await got('/v1/archive/status')
  assert.ok(status.spans > 0 && status.bounds.bytesMax > 0)
  const headers = { 'content-type': 'application/json' }
  const sent = { method: 'POST', headers, body: '{"resourceSpans":[]}' }
  assert.equal((await asked(site, '/v1/traces', sent)).status, 200)
  for (const path of ['/healthz', '/readyz', '/openapi.json', '/docs']) {
    assert.equal((await asked(site, path, { token: null })).status, 200, path)
  }
}
