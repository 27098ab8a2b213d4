// drain, leader, and finding the cluster after its shardmasters were replaced.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'

const test = suite('maintenance')
let cluster: TestCluster
let env: Record<string, string>

test.before(async () => {
  // Replica 1/2 is on another machine by name.
  const proxy = async ({ name, port }) =>
    `http://${name === 'kv1-2' ? 'localhost' : '127.0.0.1'}:${port}`
  cluster = await TestCluster.start({ shardmasters: 1, flags: ['--traces', 'off'], proxy })
  env = { ...cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60' }
  await cluster.clerk().put('key', 'value')
})
test.after(() => cluster.stop())

async function ctl(expected: number, ...args: string[]): Promise<string> {
  const { code, out, err } = await runShardctl(args, env)
  assert.is(code, expected, `${args}: ${out}${err}`)
  return out + err
}

/** The reason may be an election at first, and the short timeout also bounds the first request. */
const refusedWith = (node, reason) =>
  until(reason, async () => {
    const { code, out, err } = await runShardctl(['drain', node, '--timeout', '0.5'], env)
    if (code === 3) return false
    assert.is(code, 1, `${out}${err}`)
    return `${out}${err}`.includes(reason)
  })

test('leadership goes to the replica named, and no write fails', async () => {
  const clerk = cluster.clerk()
  let count = 0
  let isDone = false
  const writing = (async () => {
    for (; !isDone; count++) await clerk.add('count', 1)
  })()
  for (const id of [2, 1, 0]) assert.match(await ctl(0, 'leader', '--to', `1/${id}`), `1/${id}`)
  isDone = true
  await writing
  assert.is(String((await clerk.get('count')).value), String(count))
})

test('every command that takes a replica takes its name or its id, and prints its name', async () => {
  const spare = `http://127.0.0.1:${await freePorts(1)}`
  const lines = [
    ...['members remove $ --plan', `members replace $ ${spare} --plan`, 'leader --to $'],
    ...[`members address $ ${spare} --plan`, 'defrag $'],
  ]
  for (const name of ['kv1-0', '1/0']) {
    for (const line of lines)
      assert.match(await ctl(0, ...line.replace('$', name).split(' ')), 'kv1-0')
    assert.match(await ctl(2, 'recover', '1', '--from', name), 'nothing is lost')
    await ctl(0, 'upgrade', 'finish', '--without', name)
  }
  assert.match(await ctl(2, 'members', 'remove', 'localhost'), 'no replica matches')
  const shown = async (...args) => `${(await runShardctl(args, env, null, { columns: 120 })).out}`
  assert.match(await shown('status'), /^kv1-0 +1 +0 +leader/m)
  assert.match(await shown('drain', 'kv1-0', '--undo'), 'kv1-0 may lead again')
})

test('drain allows one replica of three to stop, and never a second', async () => {
  assert.match(await ctl(0, 'drain', cluster.node('kv1-0').url), '1/0 may stop')
  await refusedWith('1/1', 'kv1-0 is drained')
  assert.not((await cluster.status('kv1-1')).isDraining)
  assert.match(await ctl(2, 'leader', '--to', '1/0'), '--undo')
  await ctl(0, 'drain', '1/0', '--undo')
  await refusedWith('127.0.0.1', 'group 0 would lose its majority')
  assert.match(await ctl(2, 'drain', 'kv9'), 'no replica matches')
  assert.match(await ctl(0, 'drain', 'localhost'), '1/2 may stop')
  await cluster.kill('kv1-2')
  await refusedWith('1/0', '1/2 does not respond')
  cluster.restart('kv1-2')
})

test('tools that know only the first shardmaster find its replacement', async () => {
  const listen = `127.0.0.1:${await freePorts(1)}`
  const first = cluster.node('sm0')
  const flags = [
    '--peer-token-file',
    join(cluster.folder, 'peer.token'),
    '--shardmasters',
    first.url,
  ]
  const dashboard = await cluster.startDashboard(listen, flags)
  await until('addresses are saved', () =>
    existsSync(join(cluster.folder, 'dashboard/addresses.json')),
  )
  await dashboard.kill()
  const targets = join(cluster.folder, 'targets.json')
  await ctl(0, 'targets', targets)

  const next = await cluster.grow(0, first.url)
  await ctl(0, 'members', 'add', '0', next.url, '--wait')
  await ctl(0, 'members', 'remove', '0/0', '--wait')
  const { num } = await cluster.shardmasters().query()
  await until('group 1 knows', async () => (await cluster.status('kv1-0'))?.machine.config === num)
  await cluster.kill('sm0')

  const endpoints = ['--endpoints', cluster.node('kv1-0').url]
  assert.match(await ctl(0, 'members', ...endpoints), next.url)
  assert.match(await ctl(0, 'get', 'key', ...endpoints), 'value')
  await ctl(0, 'targets', targets)
  const listed = JSON.parse(readFileSync(targets, 'utf8')).filter(one => one.labels.group === '0')
  assert.equal(
    listed.map(one => `http://${one.targets}`),
    [next.url],
  )

  await cluster.startDashboard(listen, flags)
  const body = new URLSearchParams({ token: TOKEN })
  const login = await fetch(`http://${listen}/login`, { method: 'POST', body, redirect: 'manual' })
  const headers = { cookie: login.headers.get('set-cookie').split(';')[0] }
  await until('the dashboard shows the new configuration and the tokens', async () => {
    const shows = async (path, text) =>
      (await (await fetch(`http://${listen}${path}`, { headers })).text()).includes(text)
    return (await shows('/configs', `/configs/${num}"`)) && shows('/settings', 'in use by you')
  })
})

test('leadership returns to the machine that has no leader', async () => {
  const node = cluster.node('kv1-2')
  await until('it leads', async () => (await cluster.status(node.name))?.role === 'leader')
})

test.run()
