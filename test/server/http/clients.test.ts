// What ordinary HTTP clients send, on each path through a node: it works, or the answer says what
// to do.

import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { KvNode, withServer } from '../../support/http/kv-node.ts'
import { type Answered, bothForms, eachWay, problemIn } from '../../support/http/request-paths.ts'

const test = suite('clients')

const PUT = { method: 'PUT', body: 'value' }
const BATCH = {
  method: 'POST',
  target: '/v1/batch',
  body: '{"ops":[{"op":"put","key":"a","value":"v"}]}',
}
const JSON_TYPE = { 'content-type': 'application/json' }

function refused(answered: Answered, code: string, detail: RegExp, name: string): void {
  const found = problemIn(answered)
  assert.is(found.code, code, name)
  assert.match(found.detail, detail, name)
}

test('a part of a value is never taken for the whole', async () => {
  await eachWay(async (ask, way, node) => {
    const before = node.backend.data.size
    const part = { 'content-range': 'bytes 6-10/11' }
    const targets = [...bothForms('/v1/kv', 'file')]
    for (const target of targets) {
      const found = await ask({ ...PUT, target, headers: part })
      refused(found, '400 bad-request', /Content-Range is not supported: send the whole/, way)
    }
    const hashed = await ask({ ...PUT, method: 'POST', target: '/v1/puthash/file', headers: part })
    refused(hashed, '400 bad-request', /Content-Range/, way)
    const batch = await ask({ ...BATCH, headers: { ...JSON_TYPE, ...part } })
    refused(batch, '400 bad-request', /Content-Range/, way)
    const zipped = { 'content-encoding': 'gzip' }
    const found = await ask({ ...PUT, target: '/v1/kv/file', headers: zipped })
    refused(found, '415 unsupported-media-type', /Content-Encoding/, way)
    assert.is(node.backend.data.size, before, way)
  })
})

test('misses and conflicts are counted for the client, alone and in a batch', async () => {
  await eachWay(async (ask, way, node) => {
    const totals = () => {
      const all = [...node.traffic.clients.byName.values()].map(client => client.totals)
      return ['reads', 'misses', 'writes', 'conflicts'].map(name =>
        all.reduce((sum, one) => sum + one[name], 0),
      )
    }
    const before = totals()
    const target = '/v1/kv/counted'
    for (const headers of [{}, { 'if-none-match': '*' }, { 'if-match': 'W/"1"' }])
      await ask({ ...PUT, target, headers })
    for (const one of [target, '/v1/kv/absent']) await ask({ method: 'GET', target: one })
    const ops = [
      { op: 'get', key: 'absent' },
      { op: 'cas', key: 'counted', value: 'v', version: 999_999 },
      { op: 'put', key: 'other', value: 'v' },
    ]
    await ask({ ...BATCH, headers: JSON_TYPE, body: JSON.stringify({ ops }) })
    assert.equal(
      totals().map((count, at) => count - before[at]),
      [3, 2, 5, 2],
      way,
    )
  })
})

/** What curl --http2 and Java's client send with their first request. */
const H2C = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABk' }

test('an Upgrade header is ignored, with or without a body, and the connection stays usable', async () => {
  const warnings: Error[] = []
  const onWarning = (warning: Error) => warnings.push(warning)
  process.on('warning', onWarning)
  await eachWay(async (ask, way) => {
    const chunked = { ...H2C, 'transfer-encoding': 'chunked' }
    for (let count = 0; count < 20; count++) {
      const body = `value ${count}`
      const headers = count % 2 === 0 ? H2C : chunked
      const [target = '', other = ''] = bothForms('/v1/kv', 'up')
      assert.is((await ask({ method: 'PUT', target, headers, body })).status, 204, way)
      const found = await ask({ method: 'GET', target: other, headers: H2C })
      assert.equal([found.status, found.body], [200, body], way)
      const { connection = 'keep-alive' } = found.headers
      assert.is(connection, 'keep-alive', way)
    }
    const status = await ask({ method: 'GET', target: '/v1/status', headers: H2C })
    assert.is(status.status, 200, way)
    const batch = await ask({ ...BATCH, headers: { ...JSON_TYPE, ...H2C } })
    assert.is(batch.status, 200, way)
  })
  await new Promise(setImmediate)
  process.off('warning', onWarning)
  assert.equal(warnings, [], 'nothing is left behind on the connections')
})

test('a compressed body is refused, and a chunked one is accepted', async () => {
  await eachWay(async (ask, way) => {
    if (way.includes('without a server')) return // no transfer
    const put = (coding: string) =>
      ask({ ...PUT, target: '/v1/kv/t', headers: { 'transfer-encoding': coding } })
    refused(await put('gzip, chunked'), '415 unsupported-media-type', /can only be chunked/, way)
    assert.is((await put('Chunked')).status, 204, way)
    assert.is((await ask({ method: 'GET', target: '/v1/kv/t' })).body, 'value', way)
  })
})

test('a Range request gets the whole value', async () => {
  await eachWay(async (ask, way) => {
    await ask({ ...PUT, target: '/v1/kv/a' })
    const headers = { range: 'bytes=2-', 'if-range': '"1"' }
    const found = await ask({ method: 'GET', target: '/v1/kv/a', headers })
    assert.equal([found.status, found.body], [200, 'value'], way)
  })
})

test('a + in ?key= is a space on every route that has it; in a path it is a plus', async () => {
  await eachWay(async (ask, way, node) => {
    const before = node.backend.data.size
    const query = new URLSearchParams({ key: 'my file' })
    for (const [method, base, status] of [
      ['PUT', '/v1/kv', 204],
      ['GET', '/v1/kv', 200],
      ['HEAD', '/v1/kv', 200],
      ['POST', '/v1/puthash', 200],
      ['DELETE', '/v1/kv', 204],
    ] as const) {
      const body = method === 'PUT' || method === 'POST' ? { body: 'v' } : {}
      const found = await ask({ method, target: `${base}?${query}`, ...body })
      assert.is(found.status, status, `${method} ${way}`)
      assert.is(node.backend.data.has('my file'), method !== 'DELETE', `${method} ${way}`)
    }
    for (const target of ['/v1/kv?key=a%2Bb', '/v1/kv?key=a%20b', '/v1/kv/c+d']) {
      assert.is((await ask({ ...PUT, target })).status, 204, way)
    }
    const keys = [...node.backend.data.keys()].slice(before)
    assert.equal(keys, ['a+b', 'a b', 'c+d'], way)
  })
})

test('a short Idempotency-Key names the same request with and without quotes', async () => {
  await eachWay(async (ask, way) => {
    const put = (name: string) =>
      ask({
        ...PUT,
        target: '/v1/kv/once',
        headers: { 'if-none-match': '*', 'idempotency-key': name },
      })
    const statuses = []
    for (const name of ['order-17', '"order-17"', 'order-18'])
      statuses.push((await put(name)).status)
    assert.equal(statuses, [204, 204, 412], way)
  })
})

test('a write holds its If-Match if one of the versions is there; 0 means absent', async () => {
  await eachWay(async (ask, way) => {
    for (const target of bothForms('/v1/kv', 'c')) {
      const put = async (match: string) => {
        const found = await ask({ ...PUT, target, headers: { 'if-match': match } })
        return found.status === 412 ? JSON.parse(found.body).version : found.headers.etag
      }
      const name = `${target}: ${way}`
      await ask({ method: 'DELETE', target })
      assert.is(await put('"987654"'), 0, name)
      const [one = ''] = [await put('"0"')].flat()
      assert.match(one, /^"\d+"$/, name)
      assert.is(await put('"0"'), Number(one.slice(1, -1)), name)
      const [two = ''] = [await put(`"0", "987654", ${one}`)].flat()
      assert.match(two, /^"\d+"$/, name)
      assert.is(await put(`${one}, "987654"`), Number(two.slice(1, -1)), name)
      const weak = await ask({ ...PUT, target, headers: { 'if-match': `W/${two}` } })
      refused(weak, '412 condition-failed', /weak ETag/, name)
      assert.is(JSON.parse(weak.body).version, Number(two.slice(1, -1)), name)
      const gone = await ask({ method: 'DELETE', target, headers: { 'if-match': '"0"' } })
      assert.is(gone.status, 412, name)
      assert.is((await ask({ method: 'DELETE', target, headers: { 'if-match': two } })).status, 204)
      const absent = await ask({ method: 'DELETE', target, headers: { 'if-match': '"0"' } })
      assert.equal([absent.status, JSON.parse(absent.body).version], [404, 0], name)
    }
  })
})

test('a read is 304 for a version that is known, weak or listed, and 412 for another', async () => {
  await eachWay(async (ask, way) => {
    const put = await ask({ ...PUT, target: '/v1/kv/r' })
    const etag = String(put.headers.etag)
    const statusFor = async (headers: Record<string, string>) => {
      const found = await Promise.all(
        bothForms('/v1/kv', 'r').map(target => ask({ method: 'GET', target, headers })),
      )
      assert.is(found[0]?.status, found[1]?.status, way)
      return found[0]?.status
    }
    for (const known of [etag, `W/${etag}`, `"x", ${etag}`, '*']) {
      assert.is(await statusFor({ 'if-none-match': known }), 304, `${known} ${way}`)
    }
    assert.is(await statusFor({ 'if-none-match': 'W/"987654"' }), 200, way)
    assert.is(await statusFor({ 'if-match': `"1234", ${etag}` }), 200, way)
    assert.is(await statusFor({ 'if-match': `W/${etag}` }), 412, way)
    const other = await ask({
      method: 'GET',
      target: '/v1/kv/r',
      headers: { 'if-match': '"9999"' },
    })
    const { version } = JSON.parse(other.body)
    assert.equal([other.status, `"${version}"`, other.headers.etag], [412, etag, etag], way)
    const late = { 'if-modified-since': new Date().toUTCString() }
    assert.is(await statusFor(late), 200, 'values have versions, and no dates')
  })
})

test('version 0 means absent in a batch, too, in requests and responses', async () => {
  await eachWay(async (ask, way) => {
    const run = async (...ops: readonly object[]) => {
      const body = JSON.stringify({ ops: ops.map(op => ({ key: 'b', ...op })) })
      const found = await ask({ ...BATCH, body, headers: JSON_TYPE })
      const { results } = JSON.parse(found.body) as Results
      return results.map(({ status, version }) => [status, version])
    }
    await run({ op: 'put', value: 'v' })
    const [deleted] = await run({ op: 'delete' })
    assert.equal(deleted, [204, 0], way)
    const absent = await run({ op: 'get' }, { op: 'delete', version: 0 })
    assert.equal(
      absent,
      [
        [404, 0],
        [404, 0],
      ],
      way,
    )
    const [again] = await run({ op: 'cas', value: 'w', version: deleted?.[1] })
    assert.is(again?.[0], 204, way)
    const refusals = await run({ op: 'put', value: 'x', version: 0 }, { op: 'delete', version: 0 })
    assert.equal(
      refusals,
      [
        [412, again?.[1]],
        [412, again?.[1]],
      ],
      way,
    )
  })
})

type Results = {
  readonly results: readonly { readonly status: number; readonly version: number }[]
}

test('a random Idempotency-Key makes any write happen once, whoever repeats it', async () => {
  await eachWay(async (ask, way, node) => {
    const headers = { 'idempotency-key': '"8e03978e-40d5-43e8-bc93-6894a57f9324"' }
    const bare = { 'idempotency-key': '8e03978e-40d5-43e8-bc93-6894a57f9324' }
    const hash = { method: 'POST', body: 'x', target: '/v1/puthash/h' }
    const before = node.backend.runs
    const first = await ask({ ...hash, headers })
    const second = await ask({ ...hash, target: '/v1/puthash?key=h', headers: bare })
    assert.equal([first.status, first.body], [200, ''], way)
    assert.equal([second.status, second.body, second.headers.etag], [200, '', first.headers.etag])
    assert.is(node.backend.runs, before + 1, way)
    const other = await ask({ ...hash, body: 'y', headers })
    refused(other, '422 request-mismatch', /Idempotency-Key was already used/, way)
    const ops = ['a', 'b', 'a'].map(key => ({ op: 'puthash', key, value: 'v' }))
    const batch = { ...BATCH, body: JSON.stringify({ ops }) }
    const drawn = { ...JSON_TYPE, 'idempotency-key': '"another one"' }
    const [one, two] = [
      await ask({ ...batch, headers: drawn }),
      await ask({ ...batch, headers: drawn }),
    ]
    assert.is(one.body, two.body, way)
    assert.is(node.backend.runs, before + 4, way)
  })
})

test('a numbered write over one of several versions is repeated to the same answer', async () => {
  await eachWay(async (ask, way, node) => {
    const target = '/v1/puthash/n'
    for (let count = 0; count < 3; count++) await ask({ method: 'POST', target, body: 'x' })
    let { etag } = (await ask({ method: 'GET', target: '/v1/kv/n' })).headers
    for (const name of ['c/12', '"8e03978e-40d5-43e8-bc93-6894a57f9324"']) {
      const match = `"9876", "0", ${etag}`
      const put = {
        ...PUT,
        target: `/v1/kv/n`,
        headers: { 'if-match': match, 'idempotency-key': name },
      }
      const before = node.backend.runs
      const [one, two] = [await ask(put), await ask(put)]
      assert.equal([one.status, two.status, one.headers.etag], [204, 204, two.headers.etag], way)
      assert.is(node.backend.runs, before + 1, way)
      etag = one.headers.etag
    }
  })
})

test('a refusal reaches a client that keeps sending and wants the connection closed', async () => {
  const node = new KvNode()
  await withServer(node.app, async ({ port }) => {
    const size = 4 * 1024 * 1024
    const head = `PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: ${size}\r\n\r\n`
    const received = await new Promise<string>(resolve => {
      let text = ''
      const socket = connect(port, '127.0.0.1').pause()
      socket.on('error', () => {}) // a reset, which would take the answer with it: `close` follows
      socket.on('close', () => resolve(text))
      // As most do: it reads when it has sent all.
      socket.write(head + 'v'.repeat(size), () => {
        socket.on('data', chunk => {
          text += chunk
        })
        socket.resume()
      })
    })
    assert.match(received, /^HTTP\/1.1 401 .*no bearer token/s)
  })
})

test('a traceparent of a later version is read as far as it is known, and tracestate is passed on', async () => {
  const ids = `${'a'.repeat(32)}-${'b'.repeat(16)}`
  await eachWay(async (ask, way) => {
    const trace = { traceparent: `01-${ids}-01-more`, tracestate: 'vendor=state' }
    const headers = { ...trace, ...JSON_TYPE }
    const all = [{ ...PUT, target: '/v1/kv/t' }, { ...PUT, target: '/v1/kv?key=t' }, BATCH]
    for (const asked of [...all, { method: 'GET', target: '/v1/kv/absent' }]) {
      const found = await ask({ ...asked, headers })
      const { traceparent, tracestate } = found.headers
      assert.equal(
        [traceparent, tracestate],
        [`00-${ids}-01`, 'vendor=state'],
        `${asked.target} ${way}`,
      )
    }
    const other = { ...PUT, target: '/v1/kv/t', headers: { ...trace, traceparent: 'x' } }
    assert.is((await ask(other)).headers.tracestate, undefined, way)
  })
})

const PAGE = 'https://app.example.org'
const FOREIGN = { origin: PAGE, 'sec-fetch-site': 'cross-site' }

test('a page of an allowed origin may send requests and read the responses', async () => {
  for (const [corsOrigins, shown, credentials] of [
    [[PAGE, 'http://localhost:3000'], PAGE, 'true'],
    [['*'], '*', undefined],
  ] as const) {
    await eachWay(
      async (ask, way) => {
        const wish = {
          'access-control-request-method': 'PUT',
          'access-control-request-headers': 'authorization,if-match',
        }
        for (const target of [...bothForms('/v1/kv', 'c'), '/v1/batch', '/v1/status']) {
          const before = await ask({ method: 'OPTIONS', target, headers: { ...FOREIGN, ...wish } })
          const { headers } = before
          assert.equal([before.status, headers['access-control-allow-origin']], [204, shown], way)
          assert.is(headers['access-control-allow-methods'], headers.allow, way)
          assert.is(headers['access-control-allow-headers'], 'authorization,if-match', way)
          assert.is(headers['access-control-allow-credentials'], credentials, way)
        }
        const put = { ...PUT, target: '/v1/kv/c' }
        const wrong = { ...put, headers: { ...FOREIGN, 'if-match': '"9999"' } }
        for (const asked of [{ ...put, headers: FOREIGN }, wrong]) {
          const { headers, status } = await ask(asked)
          assert.is(status, asked === wrong ? 412 : 204, way)
          assert.is(headers['access-control-allow-origin'], shown, way)
          assert.match(String(headers['access-control-expose-headers']), /ETag/, way)
          assert.is(headers['access-control-allow-credentials'], credentials, way)
        }
        assert.is((await ask(put)).headers['access-control-allow-origin'], undefined, way)
      },
      { corsOrigins },
    )
  }
})

test('a page of any other origin can neither read nor write', async () => {
  for (const corsOrigins of [undefined, ['https://other.example.org', 'http://app.example.org']]) {
    await eachWay(
      async (ask, way) => {
        const put = await ask({ ...PUT, target: '/v1/kv/c', headers: FOREIGN })
        refused(put, '403 forbidden', /--cors-origin/, way)
        const preflight = { ...FOREIGN, 'access-control-request-method': 'PUT' }
        const asked = await ask({ method: 'OPTIONS', target: '/v1/kv/c', headers: preflight })
        const read = await ask({ method: 'GET', target: '/v1/kv/c', headers: { origin: PAGE } })
        for (const { headers } of [put, asked, read]) {
          assert.not(
            Object.keys(headers).some(name => name.startsWith('access-control')),
            way,
          )
        }
      },
      corsOrigins === undefined ? {} : { corsOrigins },
    )
  }
})

test('every route knows HEAD and OPTIONS, and a slash too many is named', async () => {
  const targets = ['/v1/kv/a', '/v1/kv?key=a', '/v1/status', '/healthz', '/readyz', '/docs']
  await eachWay(async (ask, way) => {
    await ask({ ...PUT, target: '/v1/kv/a' })
    for (const target of targets) {
      const get = await ask({ method: 'GET', target })
      const head = await ask({ method: 'HEAD', target })
      assert.equal([head.status, head.body], [get.status, ''], `${target} ${way}`)
      const { status, headers } = await ask({ method: 'OPTIONS', target })
      assert.is(status, 204, `${target} ${way}`)
      assert.match(String(headers.allow), /GET.*HEAD.*OPTIONS/, target)
    }
    assert.is((await ask({ method: 'OPTIONS', target: '/' })).status, 204, 'as some ask for health')
    const slash = await ask({ method: 'GET', target: '/healthz/' })
    refused(slash, '404 not-found', /leave out the slash/, way)
    const config = await ask({ method: 'GET', target: '/v1/config' })
    refused(config, '404 not-found', /this node serves keys at/, way)
    const prefixed = await ask({ method: 'GET', target: '/v1/v1/kv/a' })
    refused(prefixed, '404 not-found', /an address without a path/, way)
    const key = await ask({ method: 'GET', target: '/v1/kv/?key=a' })
    refused(key, '400 bad-request', /without a slash before it/, way)
  })
})

test.run()
