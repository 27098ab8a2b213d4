// How shardctl is called: what shells, files and variables hand over. One node that answers
// everything is all the cluster that it takes.

import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { microsOf } from '../../../ops/shardctl/session.ts'
import { brokenArgument } from '../../../server/process/arguments.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { SHARDCTL } from '../../support/cluster/shardctl-process.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('calls of shardctl')
const TOKEN = 'sg_0123456789abcdef0123456789abcdef'
const folder = mkdtempSync(join(tmpdir(), 'shardctl-'))
/** `METHOD /path` → what the node was sent last under it. */
const seen = new Map<string, { readonly authorization: string; readonly body: Buffer }>()
let server: Server
let node = ''

prepare(test, async () => {
  server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', chunk => chunks.push(chunk))
    request.on('end', () => {
      const { authorization = '' } = request.headers
      const place = `${request.method} ${request.url}`
      seen.set(place, { authorization, body: Buffer.concat(chunks) })
      response.writeHead(request.method === 'GET' ? 200 : 204, { ETag: '"7"' })
      response.end(request.method === 'GET' ? 'hello' : undefined)
    })
  })
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  node = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
})
test.after(() => {
  server.closeAllConnections()
  server.close()
  rmSync(folder, { recursive: true, force: true })
})

type Ran = { readonly code: number | null; readonly out: string; readonly err: string }
type Setting = { readonly env?: NodeJS.ProcessEnv; readonly input?: Uint8Array }

/** An empty variable counts as unset. */
function shardctl(line: string, token = '') {
  const env = { SHARDGLASS_ENDPOINTS: node, SHARDGLASS_TOKEN: token }
  return runShardctl(line.split(' '), env, null, { cwd: folder })
}

/** A line for the shell, in which `shardctl` is the command and `$1` the folder of this test. */
function sh(line: string, { env = {}, input }: Setting = {}): Promise<Ran> {
  const { npm_command: _, ...inherited } = process.env
  const base = { SHARDGLASS_ENDPOINTS: node, SHARDGLASS_TOKEN: TOKEN, SHARDGLASS_DATA: folder }
  const script = `shardctl() { "$NODE" "$SHARDCTL" "$@"; }; ${line}`
  const child = spawn('bash', ['-c', script, 'bash', folder], {
    env: { ...inherited, ...base, NODE: process.execPath, SHARDCTL, ...env },
  })
  const said = { out: '', err: '' }
  child.stdout.on('data', chunk => {
    said.out += chunk
  })
  child.stderr.on('data', chunk => {
    said.err += chunk
  })
  child.stdin.on('error', () => undefined) // who refuses a value does not read all of it
  child.stdin.end(input)
  return new Promise(resolve => child.on('close', code => resolve({ code, ...said })))
}

test('arguments that are not UTF-8 are refused, wherever they stand', async () => {
  const name = String.raw`"$(printf 'caf\351')"`
  for (const line of [`put ${name} one`, `move 3 2 --reason ${name}`]) {
    const { code, out, err } = await sh(`shardctl ${line}`)
    assert.equal([code, out], [2, ''])
    assert.match(err, /not UTF-8/)
  }
  const node = await sh(
    `"$NODE" "\${SHARDCTL%/*}/start-archive.js" --listen 127.0.0.1:0 --data ${name}`,
  )
  assert.match(node.out + node.err, /not UTF-8/, 'two folders would be one')
  const behindNpx = await sh("shardctl get 'caf\ufffd'", { env: { npm_command: 'exec' } })
  assert.is(behindNpx.code, 2, 'npx has replaced the bytes already')
  const whole = await sh("shardctl get 'café\ufffd'")
  assert.equal([whole.code, whole.out], [0, 'hello'], 'a real replacement character is a character')
})

test("arguments are checked by the process's raw bytes, or by their text if those are unavailable", () => {
  const line = (...words: readonly (string | Buffer)[]): Buffer =>
    Buffer.concat(words.flatMap(word => [Buffer.from(word), Buffer.of(0)]))
  const bad = Buffer.from([0x63, 0xe9])
  assert.is(brokenArgument(['get', 'c\ufffd'], line('node', 'x.js', 'get', bad)), 'c\ufffd')
  assert.is(brokenArgument(['get', '\ufffd'], line('node', 'x.js', 'get', '\ufffd')), null)
  assert.is(brokenArgument(['get', ''], line(bad, 'x.js', 'get', '')), null, 'not our argument')
  assert.is(brokenArgument([], line('node', 'x.js')), null)
  assert.is(brokenArgument(['get', 'c\ufffd'], null), 'c\ufffd')
  assert.is(brokenArgument(['get', 'é'], null), null)
})

test('a token is taken without what editors and shells put around it', async () => {
  writeFileSync(join(folder, 'windows.token'), `\ufeff\n${TOKEN}  \r\n\r\n`, { mode: 0o600 })
  const ran = await Promise.all([
    shardctl('--token-file windows.token get file'),
    shardctl('get variable', `${TOKEN}\r\n`),
  ])
  for (const { code, err } of ran) assert.is(code, 0, err)
  for (const key of ['file', 'variable']) {
    assert.is(seen.get(`GET /v1/kv/${key}`)?.authorization, `Bearer ${TOKEN}`, key)
  }
})

test('a token that cannot be sent is an error at once, and names its file', async () => {
  writeFileSync(join(folder, 'two.token'), `${TOKEN}\n${TOKEN}\n`, { mode: 0o600 })
  const { code, err } = await shardctl('--token-file two.token get k')
  assert.equal([code, err.includes('two.token')], [2, true])
})

test('a value is any bytes of a file or pipe, and one that is too large is not sent', async () => {
  const value = Buffer.from([0, 255, 13, 10, 128, 10])
  const [raw, minus, refused, place] = await Promise.all([
    sh('shardctl put raw -', { input: value }),
    shardctl('put -- -key ', TOKEN),
    sh('shardctl put large - --json < /dev/zero'),
    sh('shardctl put folder - < "$1"'),
  ])
  for (const ran of [raw, minus]) assert.is(ran.code, 0, ran.err)
  assert.equal(seen.get('PUT /v1/kv/raw')?.body, value)
  assert.is(seen.get('PUT /v1/kv/-key')?.body.length, 0)
  assert.equal([refused.code, JSON.parse(refused.err).code], [4, 'too-large'])
  assert.equal([place.code, place.err.includes('is a folder')], [2, true])
  for (const key of ['large', 'folder']) assert.not(seen.has(`PUT /v1/kv/${key}`))
})

test('a duration has units, or the one that its flag names', () => {
  const seconds = (text: string): number => microsOf(text, 1e6, '--timeout must be seconds') / 1e6
  for (const text of ['90', '90s', '1.5 min', '1min 30s', '90000 ms']) {
    assert.is(seconds(text), 90, text)
  }
  for (const text of ['', 'soon', '-5', '5x', 'Infinity']) {
    assert.throws(() => seconds(text), /must be seconds, or a duration such as/)
  }
})

test.run()
