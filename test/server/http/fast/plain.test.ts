// Requests on the fast path, which bypasses Node's parser, get the same responses and have the same
// effects as on a server without it.

import { connect } from 'node:net'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { problem, problemResponse } from '../../../../server/http/gate/problem.ts'
import type { Route } from '../../../../server/http/route.ts'
import type { HttpServer } from '../../../../server/http/server.ts'
import { KvNode, TOKENS, withServer } from '../../../support/http/kv-node.ts'
import { AUTH, GET, HEAD, moment, PUT } from '../../../support/http/plain-requests.ts'
import { WebExchange } from '../../../support/http/web-exchange.ts'
import * as fc from '../../../support/property.ts'

const test = suite('plain requests')

/** Sends the parts, each when the one before is dealt with, then the end; gives what came back. */
function exchange(port: number, parts: readonly string[]): Promise<string> {
  return new Promise(resolve => {
    let received = ''
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }, async () => {
      for (const part of parts) {
        // A closed side answers with a reset, which may overtake what it said before.
        if (socket.readableEnded || socket.destroyed) break
        socket.write(part, 'latin1')
        await moment()
      }
      socket.end()
    })
    socket.setEncoding('latin1').on('data', (chunk: string) => {
      received += chunk
    })
    socket.on('error', () => {}) // a reset after an answer: `close` follows
    socket.on('close', () => resolve(received))
  })
}

/** Without what differs from one moment, or process-wide number, to the next. */
function comparable(received: string): string {
  return received.replace(/^Date: .*$/gim, 'Date').replace(/error:[0-9a-f]+-\d+/g, 'error')
}

/** Problems are numbered: from here on with the same number of digits. */
for (let count = 0; count < 10_000; count++) problemResponse(problem('internal', ''), false)

/** Hot as well; its path is whole, and its answer comes in a later turn, as that of metrics. */
const LATER: Route = {
  ...{
    method: 'GET',
    path: '/later',
    role: 'reader',
    isHot: true,
  },
  doc: { summary: 'an answer that takes a while' },
  handle: async () => {
    await new Promise(setImmediate)
    return { status: 200, headers: ['Content-Type', 'text/plain'], body: 'later\n'.repeat(5_000) }
  },
}

/** Two nodes of which one sends everything to Node's parser. */
async function withBoth(work: (compare: Compare) => Promise<void>): Promise<void> {
  const options = { moreRoutes: [LATER] }
  const nodes = [new KvNode(options), new KvNode(options)] as const
  const compare = (servers: readonly HttpServer[]): Compare => {
    return async parts => {
      const received = await Promise.all(servers.map(({ port }) => exchange(port, parts)))
      await moment()
      const [plain = '', parsed = ''] = received.map(comparable)
      const shown = `${JSON.stringify(parts)}\n${plain}\ninstead of\n${parsed}`
      assert.ok(isSame(plain, parsed), shown)
      const [one, other] = nodes.map(effects)
      assert.equal(one, other, shown)
    }
  }
  await withServer(nodes[0].app, plain =>
    withServer(nodes[1].app, parsed => work(compare([plain, parsed])), { isPlainServed: false }),
  )
}

type Compare = (parts: readonly string[]) => Promise<void>

/**
 * Where rubbish follows the last request of a connection, it may take that request's answer along: this
 * depends on which of them is ready first.
 */
function isSame(one: string, other: string): boolean {
  const [short = '', long = ''] = [one, other].sort((a, b) => a.length - b.length)
  return long === short || (long.startsWith(short) && LAST.test(long.slice(short.length)))
}

/** One answer, after which the connection is closed. */
const LAST =
  /^HTTP\/1\.1 (?:(?!HTTP\/1\.1 )[\s\S])*\r\nConnection: close\r\n(?:(?!HTTP\/1\.1 )[\s\S])*$/

function effects({ app, backend, faults }: KvNode) {
  const data = [...backend.data].map(([key, held]) => [key, held.version, String(held.value)])
  const { begun, ended, bytesIn } = app.shared.traffic
  const held = [app.shared.bodies.bytes, begun - ended]
  return { seen: backend.seen.length, data, bytesIn, held, faults }
}

const OPS = '{"ops":[{"op":"put","key":"a","value":"v"},{"op":"get","key":"b"}]}'
const JSON_HEAD = `${HEAD}Content-Type: application/json\r\nContent-Length: ${OPS.length}\r\n\r\n`
const BATCH = `POST /v1/batch ${JSON_HEAD}${OPS}`
const LONG = 'k'.repeat(1024)
const REQUESTS: Readonly<Record<string, string>> = {
  'no host': `GET /v1/kv/a HTTP/1.1\r\n${AUTH}\r\n\r\n`,
  'two hosts': `GET /v1/kv/a ${HEAD}Host: other\r\n\r\n`,
  'bad host': `GET /v1/kv/a HTTP/1.1\r\nHost: a b\r\n${AUTH}\r\n\r\n`,
  'empty host': `GET /v1/kv/a HTTP/1.1\r\nHost:\r\n${AUTH}\r\n\r\n`,
  'HTTP/1.0': GET.replace('HTTP/1.1', 'HTTP/1.0'),
  'HTTP/1.2': GET.replace('HTTP/1.1', 'HTTP/1.2'),
  'lower-case method': GET.replace('GET', 'get'),
  'unknown method': GET.replace('GET', 'GETS'),
  HEAD: `${PUT}${GET.replace('GET', 'HEAD')}`,
  'no such method here': GET.replace('GET', 'POST'),
  'two spaces': GET.replace(' HTTP', '  HTTP'),
  'space before it all': ` ${GET}`,
  'empty line before it all': `\r\n${GET}`,
  'bare line feeds': GET.replaceAll('\r\n', '\n'),
  'bare line feed in a header': `PUT /v1/kv/a ${HEAD}X: a\nIf-Match: "1"\r\n\r\n`,
  'one bare line feed': GET.replace('\r\nAuth', '\nAuth'),
  'bare carriage return': GET.replace('\r\nAuth', '\rAuth'),
  'space before a colon': GET.replace('Host:', 'Host :'),
  'no colon': `GET /v1/kv/a ${HEAD}Nothing\r\n\r\n`,
  'no name': `GET /v1/kv/a ${HEAD}: x\r\n\r\n`,
  'folded header': `GET /v1/kv/a ${HEAD}X: a\r\n b\r\n\r\n`,
  'folded length': `PUT /v1/kv/a ${HEAD}Content-Length:\r\n 5\r\n\r\nvalue`,
  'NUL in a header': `GET /v1/kv/a ${HEAD}X: a\0b\r\n\r\n`,
  'NUL in the target': GET.replace('/a', '/a\0'),
  'bytes above ASCII': `GET /v1/kv/\xe9 ${HEAD}X: \xe9\r\n\r\n`,
  'tab in a header': `GET /v1/kv/a ${HEAD}If-Match:\t"1"\t\r\n\r\n`,
  'spaces around a value': `PUT /v1/kv/a ${HEAD}If-None-Match:   *  \r\n\r\n`,
  'names in capitals': `PUT /v1/kv/a ${HEAD}CONTENT-LENGTH: 5\r\nIF-NONE-MATCH: *\r\n\r\nvalue`,
  'two lengths': PUT.replace('\r\n\r\n', '\r\nContent-Length: 5\r\n\r\n'),
  'two different lengths': PUT.replace('\r\n\r\n', '\r\nContent-Length: 4\r\n\r\n'),
  'length in list': PUT.replace('Length: 5', 'Length: 5, 5'),
  'signed length': PUT.replace('Length: 5', 'Length: +5'),
  'hexadecimal length': PUT.replace('Length: 5', 'Length: 0x5'),
  'length with a zero': PUT.replace('Length: 5', 'Length: 05'),
  'empty length': PUT.replace('Length: 5', 'Length:'),
  'length too short': PUT.replace('Length: 5', 'Length: 4'),
  'length too long': PUT.replace('Length: 5', 'Length: 6'),
  'no length': PUT.replace('Content-Length: 5\r\n', ''),
  'length zero': PUT.replace('5\r\n\r\nvalue', '0\r\n\r\n'),
  chunked: `PUT /v1/kv/a ${HEAD}Transfer-Encoding: chunked\r\n\r\n5\r\nvalue\r\n0\r\n\r\n`,
  'chunked and length': PUT.replace('Content', 'Transfer-Encoding: chunked\r\nContent'),
  'other transfer': PUT.replace('Content', 'Transfer-Encoding: identity\r\nContent'),
  'expected to go on': PUT.replace('Content', 'Expect: 100-continue\r\nContent'),
  'other expectation': PUT.replace('Content', 'Expect: more\r\nContent'),
  upgrade: GET.replace('Host', 'Connection: Upgrade\r\nUpgrade: h2c\r\nHost'),
  'upgrade that nobody means': GET.replace('Host', 'Upgrade: h2c\r\nHost'),
  close: `${GET.replace('Host', 'Connection: close\r\nHost')}${GET}`,
  'keep-alive': GET.replace('Host', 'Connection: Keep-Alive\r\nHost'),
  'proxy says close': `${GET.replace('Host', 'Proxy-Connection: close\r\nHost')}${GET}`,
  '100 headers': GET.replace('Host', `${headers(98)}Host`),
  '101 headers': GET.replace('Host', `${headers(99)}Host`),
  'huge header': GET.replace('Host', `X: ${'x'.repeat(17_000)}\r\nHost`),
  'large header': GET.replace('Host', `X: ${'x'.repeat(9_000)}\r\nHost`),
  'longest key': GET.replace('/a', `/${LONG}`),
  'longer key': GET.replace('/a', `/${LONG}k`),
  'bad escape': GET.replace('/a', '/%4'),
  'escaped key': GET.replace('/a', '/%61'),
  'no key': GET.replace('/a', '/'),
  'dot segments': GET.replace('/a', '/../a'),
  fragment: GET.replace('/a', '/a#b'),
  'unknown query': GET.replace('/a', '/a?b=c'),
  'stale read': `${PUT}${GET.replace('/a', '/a?consistency=stale')}`,
  'absolute target': GET.replace('/v1', 'http://127.0.0.1/v1'),
  'foreign target': GET.replace('/v1', 'http://example.com/v1'),
  'no token': GET.replace(`${AUTH}\r\n`, ''),
  'reader writes': PUT.replace(TOKENS.admin, TOKENS.reader),
  'two tokens': GET.replace(AUTH, `${AUTH}\r\nAuthorization: Bearer x`),
  'other site': PUT.replace('Host', 'Sec-Fetch-Site: cross-site\r\nHost'),
  'known version': `${PUT}${GET.replace('Host', 'If-None-Match: *\r\nHost')}`,
  'read with a body': GET.replace('\r\n\r\n', '\r\nContent-Length: 5\r\n\r\nvalue'),
  'delete with a body': PUT.replace('PUT', 'DELETE'),
  'encoded body': PUT.replace('Host', 'Content-Encoding: gzip\r\nHost'),
  puthash: `${PUT}${PUT.replace('PUT /v1/kv', 'POST /v1/puthash')}`,
  'value over the limit': `PUT /v1/kv/a ${HEAD}Content-Length: 1048577\r\n\r\n${'v'.repeat(1048577)}`,
  'long value': `PUT /v1/kv/a ${HEAD}Content-Length: 30000\r\n\r\n${'v'.repeat(30_000)}`,
  'long value read': GET,
  batch: `${BATCH}${BATCH}`,
  'batch of another path': BATCH.replace('batch', 'batches'),
  'batch with a query': BATCH.replace('batch', 'batch?a=b'),
  'batch by another method': BATCH.replace('POST', 'PUT'),
  'batch that is none': BATCH.replace('"get"', '"got"'),
  'batch by a reader': BATCH.replace(TOKENS.admin, TOKENS.reader),
  deleted: PUT.replace('PUT', 'DELETE').replace(/Content.*$/s, '\r\n'),
  'answered later': GET.replace('/v1/kv/a', '/later'),
  'answered later, to a query': GET.replace('/v1/kv/a', '/later?a=b'),
  'begins like a whole path': GET.replace('/v1/kv/a', '/later/a'),
  'other route': `GET /healthz ${HEAD}\r\n`,
  'other route first': `GET /healthz ${HEAD}\r\n${PUT}${GET}`,
  garbage: 'garbage\r\n\r\n',
  'garbage behind it': `${GET}garbage\r\n\r\n`,
  nothing: '',
}

function headers(count: number): string {
  return Array.from({ length: count }, (_, index) => `X-${index}: x\r\n`).join('')
}

test('every kind of request is answered as by the parser, alone and after a plain one', async () => {
  await withBoth(async compare => {
    for (const bytes of Object.values(REQUESTS)) {
      await compare([bytes])
      await compare([PUT, bytes])
      await compare([PUT, GET, bytes, GET])
      await compare([bytes, bytes, bytes])
    }
  })
})

test('an exact route matches only its path, with or without a query', () => {
  const { router } = new KvNode({ moreRoutes: [LATER] }).app
  const found = ['/later', '/later?a=b', '/later/', '/laters'].map(path =>
    router?.find(new WebExchange(new Request(`http://localhost${path}`))),
  )
  assert.equal(found, [LATER, LATER, null, null])
})

test('requests may be split at any byte', async () => {
  await withBoth(async compare => {
    const bytes = `${PUT}${GET}`
    for (let cut = 0; cut < bytes.length; cut++) {
      await compare([bytes.slice(0, cut), bytes.slice(cut)])
    }
  })
})

/** What requests are made of: mostly what is right, so that the rest is not hidden behind it. */
const PIECES = {
  method: ['PUT', 'PUT', 'GET', 'GET', 'DELETE', 'POST', 'HEAD', 'put', 'PUT '],
  target: ['/v1/kv/a', '/v1/kv/a', '/v1/kv/b', '/v1/kv/%zz', '/v1/puthash/a', '/v1/kv?key=a', '*'],
  version: ['HTTP/1.1', 'HTTP/1.1', 'HTTP/1.1', 'HTTP/1.0', 'HTTP/1.1 ', 'http/1.1'],
  end: ['\r\n', '\r\n', '\r\n', '\r\n', '\r\n', '\n', '\r', '\r\n ', ' \r\n'],
  body: ['', 'value', 'v', PUT],
  header: [
    ...['Host: x', 'Host: x', AUTH, AUTH, 'Content-Length: 5', 'Content-Length: 5', 'X: y'],
    ...['Content-Length: 1', 'content-length:5', 'Content-Length : 5', 'Content-Length: 05'],
    ...['Transfer-Encoding: chunked', 'Connection: close', 'Connection: keep-alive, X'],
    ...['Connection:', 'Expect: 100-continue', 'Upgrade: x', 'If-Match: "1"', 'If-None-Match: *'],
    ...['Idempotency-Key: c/7', 'Idempotency-Key: c/8', 'traceparent: 0', ': x', '', 'X', 'X:\0'],
  ],
}

const END = fc.constantFrom(...PIECES.end)
const REQUEST = fc
  .record({
    line: fc.tuple(
      fc.constantFrom(...PIECES.method),
      fc.constantFrom(...PIECES.target),
      fc.constantFrom(...PIECES.version),
    ),
    headers: fc.array(fc.tuple(fc.constantFrom(...PIECES.header), END), { maxLength: 5 }),
    ends: fc.tuple(END, END),
    body: fc.constantFrom(...PIECES.body),
  })
  .map(({ line, headers: found, ends, body }) => {
    return `${line.join(' ')}${ends[0]}Host: x\r\n${AUTH}\r\n${found.flat().join('')}${ends[1]}${body}`
  })

/** A right request of which single characters are others. */
const DAMAGED = fc
  .tuple(
    fc.constantFrom(PUT, GET),
    fc.array(fc.tuple(fc.nat(PUT.length), fc.nat(255)), { minLength: 1, maxLength: 3 }),
  )
  .map(([request, changes]) => {
    const characters = [...request]
    for (const [at, code] of changes) characters[at % request.length] = String.fromCharCode(code)
    return characters.join('')
  })

test("any input gets the same response as from Node's parser", async () => {
  const parts = fc.array(fc.oneof(REQUEST, DAMAGED, fc.constantFrom(PUT, GET)), { maxLength: 3 })
  await withBoth(async compare => {
    const same = fc.asyncProperty(parts, async sent => {
      await compare(sent)
    })
    await fc.assert(same, { numRuns: RUNS, endOnFailure: true, includeErrorInReport: true })
  })
})

const RUNS = Number(process.env.RUNS ?? 400)

test.run()
