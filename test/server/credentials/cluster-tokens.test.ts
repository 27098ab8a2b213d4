// Tokens in a real cluster with an archive and a dashboard.

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'

const test = suite('cluster tokens')
let cluster: TestCluster
let archive: string
let dashboard: string
let kept: string

test.before(async () => {
  cluster = await TestCluster.start({ groups: [1, 1], flags: ['--traces', 'off'], canFreeze: true })
  ;[archive, dashboard] = (await freePorts(2)).map(port => `127.0.0.1:${port}`)
  await cluster.startArchive(archive, ['--shardmasters', cluster.shardmasterUrls.join()])
  await cluster.startDashboard(dashboard, ['--peer-token-file', join(cluster.folder, 'peer.token')])
})
test.after(() => cluster.stop())

async function ctl(...args: string[]) {
  const said = await runShardctl(['--timeout', '60', 'token', ...args], cluster.shardctlEnv)
  return { ...said, out: said.out.toString().trim() }
}

const statusAt = async (url, token, path = '/metrics') =>
  (await callNode(url, { path, token, timeoutMs: 30_000 })).status

/** Whether each running process accepts the token. */
async function acceptance(token: string, except = ''): Promise<boolean[]> {
  const nodes = cluster.nodes.filter(({ isRunning, name }) => isRunning && name !== except)
  const urls = [...nodes.map(({ url }) => url), `http://${archive}`]
  const statuses = await Promise.all(urls.map(url => statusAt(url, token)))
  const body = new URLSearchParams({ token })
  const login = await fetch(`http://${dashboard}/login`, {
    method: 'POST',
    body,
    redirect: 'manual',
  })
  await login.text()
  return [...statuses.map(status => status === 200 || status === 403), login.status === 303]
}

const acceptedEverywhere = token =>
  until('the token is accepted', async () => !(await acceptance(token)).includes(false))

async function create(name: string, ...flags: string[]): Promise<string> {
  const { code, out, err } = await ctl('create', name, ...flags)
  assert.is(code, 0, err)
  await acceptedEverywhere(out)
  return out
}

/** Repeats the command, as an operator would, until only these processes have not confirmed. */
async function revoke(name: string, silent: readonly string[] = []): Promise<void> {
  const labels = silent.map(one => cluster.node(one)).map(n => `${n.gid}/${n.replica} ${n.url}`)
  await until(`only ${labels} unconfirmed`, async () => {
    const { code, out, err } = await ctl('revoke', name, '--json')
    assert.is(err, '')
    const { unconfirmed } = JSON.parse(out)
    assert.is(code, unconfirmed.length === 0 ? 0 : 3)
    return unconfirmed.join() === labels.join()
  })
}

test('a token has its role and prefix, and lists show no secret', async () => {
  kept = await create('kept', '--role', 'writer', '--prefix', 'größe/')
  const put = key =>
    runShardctl(['--timeout=60', '--token', kept, 'put', key, '1'], cluster.shardctlEnv)
  assert.equal([(await put('größe/a')).code, (await put('other')).code], [0, 4])
  assert.match((await ctl('list')).out, /kept +writer +größe\/ +valid +never +created .* by test/)
  assert.not.match((await ctl('list', '--json')).out, /[0-9a-f]{64}/)
})

test('revoking ends an idle watch and reaches every process past a frozen shardmaster', async () => {
  const token = await create('watcher')
  const [master] = cluster.shardmasterUrls
  assert.is(await statusAt(master, token, '/v1/tokens'), 403)
  const sync = { method: 'POST', path: '/v1/tokens/sync', token, timeoutMs: 30_000 }
  assert.is((await callNode(master, sync)).status, 403)
  const headers = { authorization: `Bearer ${token}`, accept: 'text/event-stream' }
  const watch = await fetch(`${cluster.node('kv1-0').url}/v1/watch?prefix=x`, { headers })
  assert.is(watch.status, 200)
  const ended = watch.text().catch(() => 'cut')
  cluster.signal('sm2', 'SIGSTOP')
  await revoke('watcher', ['sm2'])
  assert.not((await acceptance(token, 'sm2')).includes(true))
  assert.is(await ended, 'cut')
  cluster.signal('sm2', 'SIGCONT')
  await revoke('watcher')
  assert.not((await acceptance(token)).includes(true))
})

test('an expired token is refused with that reason', async () => {
  const { token } = await cluster
    .shardmasters()
    .tokens.create({ name: 'brief', role: 'reader', ttlMs: 1_000 })
  await until('it expires', async () => {
    const call = { path: '/v1/status', token, timeoutMs: 30_000 }
    return /brief is expired/.test((await callNode(cluster.node('kv1-0').url, call)).body)
  })
})

test('mistakes are refused with their cause', async () => {
  for (const [args, cause] of [
    [['revoke', 'test'], 'last admin token'],
    [['revoke', 'tset'], 'no token named tset'],
    [['create', 'test'], 'tokens file already has'],
    [['create', 'my app'], 'name must be 1 to 64'],
  ]) {
    const { code, err } = await ctl(...args)
    assert.match(err, cause)
    assert.is(code, 4)
  }
})

test("a file's token stays revoked through restarts and the loss of all shardmasters", async () => {
  const file = join(cluster.folder, 'tokens.json')
  const record = { name: 'old', role: 'reader', hash: hashToken('from-file') }
  writeFileSync(file, JSON.stringify([...JSON.parse(readFileSync(file, 'utf8')), record]))
  await acceptedEverywhere('from-file')
  await until('it is listed', async () => /old .* tokens file/.test((await ctl('list')).out))
  await cluster.kill('kv2-0')
  await revoke('old', ['kv2-0'])
  for (const name of ['sm0', 'sm1', 'sm2', 'kv1-0']) await cluster.kill(name)
  cluster.restart('kv1-0')
  await cluster.ready(['kv1-0'], '/healthz')
  assert.equal(await acceptance('from-file'), [false, false, false])
  assert.equal(await acceptance(kept), [true, true, true])

  for (const { folder } of cluster.group(0)) rmSync(folder, { recursive: true })
  for (const name of ['sm0', 'sm1', 'sm2', 'kv2-0']) cluster.restart(name)
  await acceptedEverywhere(TOKEN)
  await acceptedEverywhere(kept)
  await until('all refuse it', async () => !(await acceptance('from-file')).includes(true))
})

test('a damaged copy stops the start', async () => {
  await cluster.kill('kv1-0')
  writeFileSync(join(cluster.node('kv1-0').folder, 'cluster-tokens.json'), '{"format":1,')
  const { code, output } = await cluster.startWith('kv1-0', [])
  assert.match(output, 'cluster-tokens.json is damaged')
  assert.is(code, 78)
})

test.run()
