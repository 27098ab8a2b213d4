// `shardglass dev` and `shardglass/testing` as built, with a temporary folder of their own.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Clerk } from 'shardglass'
import { startCluster } from 'shardglass/testing'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROOT } from '../../../support/cluster/child.ts'
import { until } from '../../../support/cluster/cluster.ts'

const test = suite('shardglass dev')
const folder = mkdtempSync(join(tmpdir(), 'dev-'))
// Settings that are meant for another cluster.
const foreign = { SHARDGLASS_DATA: folder, SHARDGLASS_TLS_CERT: '/none', SHARDGLASS_TOKEN: 'real' }
const env = { ...process.env, ...foreign, TMPDIR: folder }
const children = []

test.after(() => {
  for (const child of children) child.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true })
})

/** Starts a program, and resolves once it has printed `count` lines. */
async function launch([program, ...args], cwd, count = 1) {
  const child = spawn(program, args, { cwd, env })
  children.push(child)
  const [lines, errors, closed] = [[], [], once(child, 'close')]
  createInterface(child.stdout).on('line', line => lines.push(line))
  createInterface(child.stderr).on('line', line => errors.push(line))
  await until('its output', () => lines.length >= count || errors.length > 0, 120_000)
  assert.equal(errors, [])
  return { child, lines, errors, closed }
}

const DEV = [join(ROOT, 'ops/shardglass.sh'), 'dev']
const isClosed = ({ url }) =>
  fetch(`${url}/healthz`).then(
    () => false,
    () => true,
  )
const rejection = promise => promise.then(() => 'resolved', String)

async function add({ url, token }) {
  const headers = { authorization: `Bearer ${token}` }
  return (await fetch(`${url}/v1/add/count`, { method: 'POST', headers })).text()
}

test('its output sets up a shell for shardctl, and Ctrl-C leaves nothing', async () => {
  const { child, lines, closed } = await launch(DEV, folder, 4)
  child.stdin.end() // as in the background of a script
  assert.not.ok(lines.includes('export SHARDGLASS_TOKEN=real'))
  const script = `${lines.join('\n')}\n"$0" put colour blue >/dev/null && "$0" get colour`
  const shardctl = join(ROOT, 'dist/ops/shardctl.js')
  assert.is(execFileSync('sh', ['-c', script, shardctl], { cwd: folder, encoding: 'utf8' }), 'blue')
  child.kill('SIGINT')
  assert.equal([await closed, readdirSync(folder)], [[0, null], []])
})

test('--listen serves keys, the shardmasters and each node at one address', async () => {
  const { child, lines } = await launch([...DEV, '--json', '--listen', '127.0.0.2:0'], folder)
  const access = JSON.parse(lines[0])
  const { url, token, shardmasters } = access
  assert.equal([await add(access), shardmasters], ['1', [url]])
  const clerk = new Clerk({ shardmasters, token })
  const hosts = []
  const onRequest = ({ request }) => request.method === 'POST' && hosts.push(request.host)
  subscribe('http.client.request.start', onRequest)
  const { value } = await clerk.add('count').finally(() => clerk.close())
  unsubscribe('http.client.request.start', onRequest)
  assert.equal([value, hosts[0]], [2, '127.0.0.2'])
  const taken = spawnSync(DEV[0], ['dev', '--listen', new URL(url).host], { env, encoding: 'utf8' })
  assert.is(taken.status, 78)
  assert.match(taken.stderr, /^shardglass dev: cannot listen on 127.0.0.2:\d+: .*in use/)
  child.kill()
})

test('--json prints one line, and even SIGKILL leaves nothing', async () => {
  const { child, lines, closed } = await launch([...DEV, '--json'], folder)
  const access = JSON.parse(lines[0])
  assert.equal([await add(access), access.pid], ['1', child.pid])
  child.kill('SIGKILL')
  await closed
  assert.equal([lines.length, readdirSync(folder), await isClosed(access)], [1, [], true])
})

test('clusters run side by side, add no handler to the process, and report failures', async () => {
  const handlers = () => process.eventNames().map(name => [name, process.listenerCount(name)])
  const before = handlers()
  const [one, other] = await Promise.all([startCluster(), startCluster({ groups: 1, token: 'a' })])
  assert.equal(handlers(), before)
  assert.equal(
    [await add(one), await add(one), await add({ ...other, token: 'a' })],
    ['1', '2', '1'],
  )
  assert.equal(
    [one, other].map(({ groups }) => Object.keys(groups)),
    [['1', '2'], ['1']],
  )
  const { port } = new URL(one.url)
  assert.match(await rejection(startCluster({ port })), `port ${port} is in use`)
  process.kill(one.pid, 'SIGSTOP')
  await one[Symbol.asyncDispose]()
  assert.ok(await isClosed(one))
  await one.stop()
  process.kill(other.pid, 'SIGKILL')
  assert.match(await rejection(other.stop()), 'the cluster ended with SIGKILL')
})

test('a wrong option is named', async () => {
  assert.match(await rejection(startCluster({ group: 1 })), 'has no option group')
  assert.match(await rejection(startCluster({ groups: 0 })), /groups must be .*1 to 9/)
})

for (const [how, ending, expected] of [
  ['forgets to stop it', 'process.exitCode = 3', [3, null]],
  ['dies of a signal', "process.kill(process.pid, 'SIGTERM')", [null, 'SIGTERM']],
  [
    'freezes it and is killed',
    "process.kill(cluster.pid, 'SIGSTOP'); process.kill(process.pid, 'SIGKILL')",
    [null, 'SIGKILL'],
  ],
]) {
  test(`a cluster ends with a CommonJS test that ${how}`, async () => {
    const program = `require('shardglass/testing').startCluster().then(cluster => {
      console.log(JSON.stringify(cluster))
      ${ending}
    })`
    const { lines, errors, closed } = await launch([process.execPath, '-e', program], ROOT)
    assert.equal([await closed, lines.length, errors], [expected, 1, []])
    await until('the cluster has ended', () => isClosed(JSON.parse(lines[0])))
    assert.equal(readdirSync(folder), [])
  })
}

test('a temporary folder that takes no data is named', () => {
  const script = 'ulimit -f 0; exec "$@"'
  const { status, stderr } = spawnSync('sh', ['-c', script, 'sh', ...DEV], {
    env,
    timeout: 120_000,
  })
  assert.match(String(stderr), `cannot write to the temporary folder ${folder} (EFBIG`)
  assert.equal([status, readdirSync(folder)], [78, []])
})

test.run()
