// Sends the same plain HTTP requests, gRPC metadata and deadlines to etcd 3.5 and to a front, both
// with a password, and compares what a program can tell. KNOWN has each difference that stays.

import { once } from 'node:events'
import { connect as connectHttp2 } from 'node:http2'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { startGuardedFront } from '../../support/etcd/programs.ts'
import { hasEtcd, startRealEtcd } from '../../support/etcd/real-etcd.ts'

const test = suite('the HTTP and metadata of etcd and of a front')

type Server = { readonly url: string; readonly token: string }

/** etcd's outcome depends on its patch release or on a race, so only the front's is checked. */
const ANY = null
/** The first pattern that a case matches gives its outcomes at etcd and at the front. */
const KNOWN: readonly (readonly [RegExp, etcd: string | null, front: string])[] = [
  // The front follows the latest etcd.
  [/: Bearer TOKEN/, ANY, '200 "header"'],
  [/"Bearer TOKEN/, ANY, '0'],
  [/non_learner/, ANY, '200 ok'],
  // The front serves more.
  [/HEAD \/(health|version|livez|readyz)/, '405', '200'],
  [/"OPTIONS \/health (?!HTTP\/1.1"\])/, '200', '200 "health":"true"'],
  [/OPTIONS \/(livez|readyz)/, '200', '200 ok'],
  [/Timeout: 99999999H/, '504 "code":4', '200 "header"'],
  [/timeout":"(-1|1\.5)S|snappy/, ANY, '0'],
  // The front protects its keyspaces.
  [/GET \/metrics HTTP\/1.1","Host: HOST"\]/, '200 metrics', '401'],
  [/Origin/, '200 "header"', '403 "code":7'],
  [/Cookie/, '200 "header"', '431'],
  [/debug\/vars/, '200', '404'],
  // A mistake gets another error.
  [/(GET|PUT) \/v3\/kv\/range/, '501 "code":12', '405'],
  [/HEAD \/v3\/kv\/range/, '501', '405'],
  [/(POST|PUT) \/metrics/, '200 metrics', '405'],
  [/ \/\/health/, '301', '404'],
  [/Host: a.test:"/, '200 "health":"true"', '400'],
  [/"Authorization: "/, '401 "code":16', '400 "code":3'],
  [/"token":""/, '16', '3'],
  [/Timeout: -1S/, ANY, '400 "code":3'],
  // A deadline passes.
  [/Timeout: 1n/, ANY, '504 "code":4'],
  [/watch.*Timeout: 1S/, ANY, '504 "grpc_code":4'],
  [/timeout":"(1n|0S|1S)/, ANY, '4'],
]

const BODY = '{"key":"YQ=="}'
const RANGE = 'POST /v3/kv/range HTTP/1.1'
const HOST = 'Host: HOST'
const LOGIN = 'Authorization: TOKEN'
const PATHS = [
  ...['/health', '/version', '/livez', '/readyz', '/metrics', '/v3/kv/range', '/', '/unknown'],
]
const GETS = [
  ...['/health?serializable=true', '/health?exclude=NOSPACE&exclude=CORRUPT', '/health?a=%zz'],
  ...['/health/', '/HEALTH', '//health', '/%68ealth', '/version?a=b', 'http://HOST/health'],
  ...['/livez?verbose', '/livez/serializable_read', '/livez/linearizable_read'],
  ...['/livez?verbose&exclude=serializable_read', '/readyz?exclude=unknown', '/readyz/unknown'],
  ...['/readyz/data_corruption', '/readyz/serializable_read', '/readyz/non_learner'],
  ...['/readyz/linearizable_read?verbose=false', '/v2/keys', '/v2/members', '/debug/vars'],
]
const POSTS = [
  ...['/v3beta/kv/range', '/v3alpha/kv/range', '/v3/kv/range?a=b', '/v3/kv/range/', '/v3/kv/none'],
  ...['/v3/auth/status', '/v3/maintenance/status', '/v3/cluster/member/list', '/v3/lease/leases'],
]
const CREDENTIALS = [
  ...[[], [LOGIN], ['Authorization: Bearer TOKEN'], ['Authorization: wrong'], ['Authorization: ']],
  ...[['Grpc-Metadata-Token: TOKEN'], ['Grpc-Metadata-Authorization: TOKEN'], ['Token: TOKEN']],
  ...[['Grpc-Metadata-Token: TOKEN', 'Authorization: wrong'], ['Authorization: Basic YTpi']],
  ['Grpc-Metadata-Token: wrong', LOGIN],
]
const TIMEOUTS = ['60S', '1H', '99999999H', '60000m', '1n', '0S', '-1S', '60', 'S', '60s', '1.5S']
const HEADERS = [
  ...TIMEOUTS.map(timeout => `Grpc-Timeout: ${timeout}`),
  ...['Grpc-Metadata-Hasleader: true', 'Grpc-Metadata-Other: a', 'Traceparent: malformed'],
  ...['Content-Type: application/x-www-form-urlencoded', 'Content-Type: application/grpc'],
  ...['Accept: text/html', 'Accept-Encoding: gzip', 'Expect: 100-continue', 'TE: trailers'],
  ...['Origin: http://other.test', 'X-Forwarded-For: 192.0.2.1', `Cookie: ${'a'.repeat(20_000)}`],
]

/** The lines of each request's head. */
const REQUESTS: readonly (readonly string[])[] = [
  ...['GET', 'HEAD', 'OPTIONS', 'POST', 'PUT'].flatMap(method =>
    PATHS.map(path => [`${method} ${path} HTTP/1.1`, HOST, LOGIN]),
  ),
  ...['GET /health', 'OPTIONS /health', 'OPTIONS /', 'OPTIONS *', 'GET /version'].flatMap(start => [
    [`${start} HTTP/1.0`],
    [`${start} HTTP/1.1`],
  ]),
  ...['', 'etcd_upstream', 'UPPER.test:2379', '[::1]:1', 'a.test.', 'a.test:'].map(host => [
    'GET /health HTTP/1.1',
    `Host: ${host}`,
  ]),
  ...GETS.map(path => [`GET ${path} HTTP/1.1`, HOST]),
  ['GET /metrics HTTP/1.1', HOST],
  ...POSTS.map(path => [`POST ${path} HTTP/1.1`, HOST, LOGIN]),
  ...CREDENTIALS.map(lines => [RANGE, HOST, ...lines]),
  ...HEADERS.map(line => [RANGE, HOST, LOGIN, line]),
  ['POST /v3/kv/range HTTP/1.0', LOGIN],
  ['POST /v3/watch HTTP/1.0', LOGIN, 'Grpc-Timeout: 1S'],
]

const KV = '/etcdserverpb.KV/Range'
const HEALTH = '/grpc.health.v1.Health'
const TOKEN = { token: 'TOKEN' }
/** Each call's path, its metadata, and its request in hex. The default names the key `a`. */
const CALLS: readonly (readonly [string, object, string?])[] = [
  ...[{}, TOKEN, { token: 'wrong' }, { token: '' }, { token: 'Bearer TOKEN' }].map(one => [
    KV,
    one,
  ]),
  ...['TOKEN', 'Bearer TOKEN', 'Bearer wrong'].map(authorization => [KV, { authorization }]),
  [KV, { ...TOKEN, authorization: 'wrong' }],
  ...TIMEOUTS.map(timeout => [KV, { ...TOKEN, 'grpc-timeout': timeout }]),
  ...[
    ...[{ hasleader: 'true' }, { hasleader: 'maybe' }, { 'client-api-version': '9.9' }],
    ...[{ 'other-bin': 'AAEC' }, { tracestate: 'a=b,c=d' }, { other: 'a'.repeat(20_000) }],
    ...[{ 'content-type': 'application/grpc+proto' }, { 'grpc-accept-encoding': 'gzip' }],
    ...[{ 'grpc-encoding': 'identity' }, { 'grpc-encoding': 'snappy' }, { te: undefined }],
  ].map(more => [KV, { ...TOKEN, ...more }]),
  ['/etcdserverpb.KV/RangeStream', TOKEN],
  ['/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo', {}],
  [`${HEALTH}/Check`, {}, ''],
  [`${HEALTH}/Check`, { token: 'wrong' }, ''],
  [`${HEALTH}/Check`, {}],
  [`${HEALTH}/Watch`, {}, ''],
  [`${HEALTH}/Watch`, {}],
  ['/etcdserverpb.Watch/Watch', { ...TOKEN, 'grpc-timeout': '1S' }, ''],
]

/** The status, and of the body what a program would look at. */
async function overHttp({ url, token }: Server, lines: readonly string[]): Promise<string> {
  const { host, port } = new URL(url)
  const body = lines[0].startsWith('P') ? BODY : ''
  const head = [...lines, 'Connection: close', `Content-Length: ${body.length}`].join('\r\n')
  const socket = connect(Number(port), '127.0.0.1')
  socket.write(`${head.replaceAll('HOST', host).replaceAll('TOKEN', token)}\r\n\r\n${body}`)
  const response = (await text(socket)).replace(/^HTTP\/1.1 100 .*\r\n\r\n/, '')
  const status = response.split(' ')[1]
  if (status === '404') return status
  const content = response.slice(response.indexOf('\r\n\r\n') + 4)
  const shown = /"(grpc_)?code":\d+|"health":"\w+"|"header"|"etcdcluster":"[\d.]+"/.exec(content)
  if (shown !== null) return `${status} ${shown[0]}`
  if (content.includes('etcd_server_has_leader 1')) return `${status} metrics`
  return `${status} ${content.match(/^(\[\+\].*|ok)$/gm)?.join() ?? ''}`.trim()
}

/** The code, and the messages of the health service. */
async function overGrpc({ url, token }: Server, [path, metadata, hex = '0a0161']): Promise<string> {
  const session = connectHttp2(url)
  const given = JSON.parse(JSON.stringify(metadata).replace('TOKEN', token))
  const usual = { ':method': 'POST', 'content-type': 'application/grpc' }
  const te = 'te' in metadata ? {} : { te: 'trailers' }
  const call = session.request({ ':path': path, ...usual, ...te, ...given })
  let code = 'no status'
  let messages = ''
  for (const event of ['response', 'trailers'])
    call.on(event, headers => (code = headers['grpc-status'] ?? code))
  call.on('data', chunk => (messages += chunk.toString('hex')))
  call.end(Buffer.from(`00000000${(hex.length / 2).toString(16).padStart(2, '0')}${hex}`, 'hex'))
  await once(call, path === `${HEALTH}/Watch` ? 'data' : 'close').catch(() => (code = 'reset'))
  session.destroy()
  return `${code} ${path.startsWith(HEALTH) ? messages : ''}`.trim()
}

async function startGuardedEtcd() {
  const etcd = await startRealEtcd(['--bcrypt-cost', '4'])
  const post = async (path: string, body: object) =>
    (
      await fetch(`${etcd.url}/v3/auth/${path}`, { method: 'POST', body: JSON.stringify(body) })
    ).json()
  const root = { name: 'root', password: 'root' }
  await post('user/add', root)
  await post('user/grant', { user: 'root', role: 'root' })
  await post('enable', {})
  return { ...etcd, token: (await post('authenticate', root)).token }
}

let etcd = null
let front = null
const step = hasEtcd('the HTTP oracle') ? test : test.skip
const usedRows = new Set()

async function compare<Case>(
  cases: readonly Case[],
  send: (server: Server, one: Case) => Promise<string>,
): Promise<void> {
  etcd ??= await startGuardedEtcd()
  front ??= await startGuardedFront()
  const servers = [etcd, { url: front.url, token: front.password }]
  const differences = await Promise.all(
    cases.map(async one => {
      const name = JSON.stringify(one).replace(/a{99,}/, 'LONG')
      const seen = await Promise.all(servers.map(server => send(server, one)))
      const row = KNOWN.find(([pattern]) => pattern.test(name))
      usedRows.add(row)
      const expected = [row?.[1] ?? seen[0], row?.[2] ?? seen[0]]
      return `${seen}` === `${expected}` ? [] : `${name}: etcd ${seen[0]}, front ${seen[1]}`
    }),
  )
  assert.equal(differences.flat(), [])
  assert.equal(front.faults, [])
}

test.after(() => Promise.all([etcd?.stop(), front?.stop()]))

step('HTTP requests get the same responses', () => compare(REQUESTS, overHttp))
step('gRPC calls end alike, whatever their metadata', () => compare(CALLS, overGrpc))
step('each known difference has a case', () => {
  assert.equal(
    KNOWN.filter(row => !usedRows.has(row)),
    [],
  )
})

test.run()
