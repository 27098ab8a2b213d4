// Real machines of which clients reach only a load balancer before the API ports.

import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { declareCommands } from '../../../ops/shardctl/commands.ts'
import { RunningShardctl } from '../../support/cluster/running-shardctl.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { Writers } from '../../support/cluster/writers.ts'
import { GrpcClient } from '../../support/etcd/grpc-client.ts'
import { hasEtcd, startRealEtcd } from '../../support/etcd/real-etcd.ts'
import { isInstalled, PROXIES } from '../../support/http/web-proxies.ts'
import { HIDINGS, HiddenAddresses } from '../../support/network/hidden-addresses.ts'
import { type LoadBalancer, loadBalancer } from '../../support/network/load-balancer.ts'
import { prepare } from '../../support/prepare.ts'
import { until } from '../../support/until.ts'

const test = suite('one address')
const MACHINES = [1, 2, 3]
const used = new Set<string>()
let cluster: ServedCluster
let balancer: LoadBalancer
let hidden: HiddenAddresses

prepare(test, async () => {
  // On a slow machine, the agents would replace the shardmasters that a test holds frozen.
  process.env.SHARDGLASS_WATCHDOG = 'off'
  cluster = await ServedCluster.init()
  cluster.flags = ['--aliases', cluster.host(1)]
  await cluster.startAll()
  await cluster.create()
  balancer = await loadBalancer(MACHINES.map(number => cluster.url(number, 'api')))
  hidden = new HiddenAddresses(
    ({ port }) => port >= cluster.basePort && port <= cluster.basePort + 300,
  )
})
test.after(async () => {
  hidden?.close()
  balancer?.close()
  await cluster?.stop()
})

function argumentsOf(line: string, url = balancer.url): string[] {
  used.add(line)
  const access = ['--token', cluster.token, '--tls-ca', join(cluster.admin, 'ca.crt')]
  return ['--shardmasters', url, ...access, '--timeout', '60', ...line.split(' ')]
}

async function run(line: string, url?: string): Promise<{ code: number; text: string }> {
  const { code, out, err } = await runShardctl(argumentsOf(line, url), {}, null, {
    cwd: cluster.folder,
  })
  return { code, text: out + err }
}

/** Each row is a command line that succeeds, or has what it must print. None may miss a node. */
async function check(rows: readonly (string | [string, RegExp])[], url?: string): Promise<void> {
  const wrong = []
  for (const [line, expected] of rows.map(row => [row].flat())) {
    const { code, text } = await run(line, url)
    const hasMissed = /Cannot reach|does not respond|http-404|not included|ECONNREFUSED/.test(text)
    if (hasMissed || !(expected?.test(text) ?? code === 0)) wrong.push(`${line}: ${code} ${text}`)
  }
  assert.is(wrong.join('\n'), '')
}

function untilReady(count: number): Promise<void> {
  const areReady = async () =>
    (await run('status')).text.match(/(leader|follower) +yes/g)?.length === count
  return until(`${count} ready replicas`, areReady, PATIENCE_MS)
}

test('a token with a prefix is told what it may not see', async () => {
  const { token } = await cluster.shardmasters.tokens.create({
    name: 'p',
    role: 'reader',
    prefix: 'a/',
  })
  assert.match((await run(`--token ${token} clients`)).text, 'restricted to a key prefix')
  assert.match((await run(`--token ${token} config`)).text, 'its cause is hidden')
})

test('keys, streams and large bodies pass, however the nodes are hidden', async () => {
  const rows = Array.from(
    { length: 8 },
    (_, at) => `big/${at},${randomBytes(300_000).toString('hex')}`,
  )
  writeFileSync(join(cluster.folder, 'big.csv'), ['key,value', ...rows].join('\n'))
  await check(['import big.csv', 'put a/../b%2F 1', ['get a/../b%2F', /^1/]])
  for (const [at, how] of HIDINGS.entries()) {
    hidden.how = how
    const watch = new RunningShardctl(argumentsOf('watch seen'))
    await check([
      `put seen round-${at}`,
      `backup ${at}.backup`,
      'del --prefix big/ --yes',
      `restore ${at}.backup --prefix big/ --yes`,
    ])
    assert.is((await run('get big/7')).text.trim(), rows[7].split(',')[1])
    await until('the event', () => watch.out.includes(`round-${at}`), PATIENCE_MS)
    await watch.kill('SIGINT')
    await untilReady(6)
  }
})

test('a keyspace is imported', async () => {
  if (!hasEtcd('an import through one address')) return void used.add('keyspace import')
  const { url, stop } = await startRealEtcd()
  const etcd = new GrpcClient(url)
  try {
    await etcd.call('Put', { key: 'k', value: Buffer.from('1') })
    await check([[`keyspace import moved --from ${url} --idle-for 0`, /^imported 1 key/]])
  } finally {
    etcd.close()
    await stop()
  }
})

test('every command works', async () => {
  const [machine, spare] = [cluster.host(1), cluster.url(1, 9)]
  await check([
    ...['put k 1', 'touch k 1h', 'add n', 'puthash h 1', 'key-history k', 'list', 'export k', 'du'],
    ...['atomic {"ops":[{"op":"delete","key":"n"}]}', 'lock l true'],
    ['lock-info l', /free|not held/],
    ...['backup record --job j', 'backup jobs', 'backup retire j', 'backup check 0.backup'],
    ...['config', 'history', 'upgrade', 'upgrade finish', 'members', 'members scheme https'],
    'group grow',
    ...['machine list', 'repair status', 'repair pause', 'repair resume', 'repair after 10min'],
    ...['balancer on', 'balancer status', 'balancer off', 'top', 'clients', 'network'],
    ...['token create t --role reader', 'token list', 'token revoke t', 'targets t.json'],
    ...['keyspace create s', 'keyspace set s --quota 8MB', 'keyspace credentials s'],
    ...['limit set keyspace s --watchers 10', 'limit list', 'backup schedule'],
    ...['keyspace list', 'keyspace delete s --yes'],
    ...['leader 1 --to 1/1', 'drain 1/1', 'drain 1/1 --undo', 'defrag 1/0', 'completion bash'],
    ...[`machine drain ${machine}`, `machine drain ${machine} --undo`, 'group add 2 --wait'],
    ...['plan move 0 2', 'move 0 2 --wait', 'plan leave 2'],
    ...['trace status', 'trace slow', 'trace timeline', 'trace handoff', 'trace export t.traces'],
    ...['audit', 'report r.tar.gz', 'reopen', 'members remove 1/0 --plan'],
    ...['add 1', 'replace 1/0', 'address 1/0'].map(change => `members ${change} ${spare} --plan`),
    ['health', /^(Good|Warning)/],
    ...['plan balance', 'balance --wait'].map(line => [line, /configuration|nothing to balance/]),
    ['create', /created already/],
    `machine readmit ${machine}`,
    `machine override ${machine}:${cluster.basePort} 1`,
    ['recover', /nothing is lost/],
    ['trace instance 1/999999', /newest here is slot/],
    [`trace request ${'a'.repeat(32)}`, /no trace/],
    ['audit acknowledge 1', /no /],
    [`machine decommission ${machine} --plan`, /machine/],
    `machine readmit ${machine} --empty`,
    ...['plan cancel --to 2', 'cancel --to 2'].map(line => [line, /no |nothing/]),
    ...['plan join', 'join'].map(verb => [`${verb} 1 ${spare}`, /conflict/]),
    ['abandon 1', /conflict/],
    'leave 2 --wait',
  ])
  const namesIn = ({ commands }): string[] =>
    commands.flatMap(one => [one.name(), ...namesIn(one).map(name => `${one.name()} ${name}`)])
  const all = namesIn(declareCommands(() => async () => {}))
  assert.equal(
    all.filter(name => ![...used].some(line => `${line} `.startsWith(`${name} `))),
    [],
  )
})

test('an HTTP proxy may stand in for the load balancer', async () => {
  if (!isInstalled('nginx', '-v')) return console.log('SKIPPED: nginx is not installed')
  const { url, stop } = await PROXIES.nginx(cluster.folder, balancer.url)
  const rows = [
    ['get a/../b%2F', /^1/],
    ['status', /masters +\d +leader/],
    'backup n.backup',
    'trace status',
  ]
  await check(rows, url).finally(stop)
})

test('no call of a Clerk fails during a rolling restart', async () => {
  const all = [
    { endpoints: undefined, shardmasters: [balancer.url] },
    { endpoints: [balancer.url] },
  ].map(addresses => new Writers(cluster.clerk(addresses), 1))
  for (const number of MACHINES) {
    await cluster.shutDown(number)
    const before = all.map(({ acknowledged }) => acknowledged)
    const haveWritten = () => all.every((one, at) => one.acknowledged > before[at] + 10)
    await until('writes without the machine', haveWritten, PATIENCE_MS)
    cluster.start(number)
    await untilReady(6)
  }
  await Promise.all(all.map(writers => writers.stop()))
  for (const writers of all)
    assert.equal([writers.unknown, writers.refused, await writers.check()], [0, 0, []])
})

test('keys, nodes and agents are reached while all shardmasters are frozen', async () => {
  const pids = MACHINES.flatMap(number => cluster.children(number)).filter(pid =>
    /start-shardmaster/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8')),
  )
  assert.is(pids.length, 3)
  for (const pid of pids) process.kill(pid, 'SIGSTOP')
  try {
    await check([
      'put k 2',
      `machine override ${cluster.host(2)}:${cluster.basePort} 0`,
      ['--timeout 5 status', / 1 +\d +leader/],
    ])
    const { text } = await run('health')
    assert.match(text, 'shardmasters are down: ')
    assert.not.match(text, /Cannot reach|(?<!shardmaster-\S+) does not respond/)
  } finally {
    for (const pid of pids) process.kill(pid, 'SIGCONT')
  }
  await untilReady(6)
})

test('a majority that is really lost is reported and recovered, through an unready machine', async () => {
  await Promise.all([cluster.kill(2), cluster.kill(3)])
  const forward = await loadBalancer([cluster.url(1, 'api')])
  try {
    const { text } = await run('health', forward.url)
    assert.match(text, /^Critical: .*may be the one cut off/m)
    assert.not.match(text, 'shardctl recover')
    assert.match((await run('recover --yes', forward.url)).text, 'the cluster is available again')
    await check([['get k', /^2/]], forward.url)
  } finally {
    forward.close()
  }
})

test.run()
