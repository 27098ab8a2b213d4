// Locks on real nodes: beside an older Clerk, with a prefix token, under faults, and through `shardctl lock`.

import { spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk } from '../../server/client/clerk.ts'
import { hashToken } from '../../server/http/gate/auth.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'
import { prepare } from '../support/prepare.ts'
import { importRelease, LAST_RELEASE } from '../support/releases/releases.ts'

const SHARDCTL = fileURLToPath(new URL('../../dist/ops/shardctl.js', import.meta.url))
const LONG = { ttlMs: 120_000 }
const test = suite('locks in a cluster')
let cluster: TestCluster
let clerk: Clerk
let config = null
const cleanups = []

prepare(test, async () => {
  cluster = await TestCluster.start({ shardmasters: 1, groups: [3, 1], canFreeze: true })
  clerk = cluster.clerk(60_000)
  config = await clerk.config()
})
test.after.each(() => Promise.all(cleanups.splice(0).map(cleanUp => cleanUp())))
test.after(() => cluster?.stop())

const shardOfName = name => shardOf(name, 'hash', config.shards.length)

function nameIn(gid, stem) {
  for (let index = 0; ; index++)
    if (config.shards[shardOfName(stem + index)] === gid) return stem + index
}

const waitersOf = name => clerk.count({ prefix: `${name}/.waiters/`, shard: shardOfName(name) })
const queued = (name, count) =>
  until(`${count} wait`, async () => (await waitersOf(name)) === count)

function closing(client) {
  cleanups.push(() => client.close())
  return client
}

function freeze({ name }) {
  cluster.signal(name, 'SIGSTOP')
  const thaw = () => cluster.signal(name, 'SIGCONT')
  cleanups.push(thaw)
  return thaw
}

/** A client of plain HTTP. It moves on to the last of its nodes once a request fails. */
function httpClient(...nodes) {
  let [{ url }] = nodes
  async function send(method, path, more = {}) {
    const headers = { authorization: `Bearer ${TOKEN}`, 'idempotency-key': randomUUID(), ...more }
    for (; ; url = nodes.at(-1).url) {
      const response = await fetch(`${url}/v1/${path}`, { method, headers }).catch(() => null)
      if (response === null || response.status >= 500) continue
      assert.ok(response.ok, `${method} ${path}: ${response.status}`)
      return response
    }
  }
  async function lock(name) {
    const { version } = await (await send('POST', `locks/${name}?ttl=120&wait=1h`)).json()
    return {
      version,
      release: () => send('DELETE', `locks/${name}`, { 'if-match': `"${version}"` }),
    }
  }
  return { send, lock }
}

/** Lines the clients up behind a holder, runs `meanwhile`, and expects the lock to pass through them in order. */
async function passThrough(name, clients, meanwhile = () => {}) {
  const first = await clerk.lock(name, LONG)
  const turns = []
  for (const client of clients) {
    turns.push(client.lock(name, LONG).then(lock => lock.release().then(() => lock.version)))
    await queued(name, turns.length)
  }
  await meanwhile()
  await first.release()
  const versions = [first.version, ...(await Promise.all(turns))]
  assert.equal(
    versions,
    [...new Set(versions)].sort((a, b) => a - b),
  )
}

test('clients with prefix tokens and with endpoints share one queue, which moves with its shard', async () => {
  const token = 'tenant-token-0123456789abcdef0123456789'
  const file = join(cluster.folder, 'tokens.json')
  const tenant = { name: 'tenant', role: 'writer', hash: hashToken(token), prefix: 'tenant/' }
  writeFileSync(file, JSON.stringify([...JSON.parse(readFileSync(file, 'utf8')), tenant]))
  for (const { url } of cluster.nodes) {
    const headers = { authorization: `Bearer ${token}` }
    const status = async () => (await fetch(`${url}/v1/status`, { method: 'HEAD', headers })).status
    await until('the token is known', async () => ![401, 429].includes(await status()))
  }
  const direct = closing(new Clerk({ shardmasters: cluster.shardmasterUrls, token }))
  const relayed = closing(new Clerk({ endpoints: [cluster.node('kv2-0').url], token }))
  const name = nameIn(1, 'tenant/job')
  await passThrough(name, [direct, relayed, clerk, relayed, direct], async () => {
    config = await cluster.shardmasters().move(shardOfName(name), 2)
  })
  assert.is(await clerk.count({ prefix: 'tenant/' }), 0)
  assert.is(await relayed.lock('other/job').catch(error => error.code), 'forbidden')
})

test('Clerks of the last release exclude and are excluded, and fencing tokens rise across both', async () => {
  const { Clerk: OldClerk } = await importRelease(LAST_RELEASE)
  const options = {
    shardmasters: cluster.shardmasterUrls,
    token: cluster.shardctlEnv.SHARDGLASS_TOKEN,
  }
  let highest = 0
  const count = async client => {
    for (let turn = 0; turn < 5; turn++) {
      const lock = await client.lock('mixed', LONG)
      assert.ok(lock.version > highest)
      highest = lock.version
      await client.put('sum', String(Number((await client.get('sum'))?.value ?? 0) + 1))
      await lock.release()
    }
  }
  const { lock } = httpClient(cluster.node('kv2-0'))
  const http = { lock, get: key => clerk.get(key), put: (key, value) => clerk.put(key, value) }
  const clerks = [OldClerk, Clerk, OldClerk, Clerk].map(kind => closing(new kind(options)))
  await Promise.all([...clerks, http].map(count))
  assert.is(String((await clerk.get('sum')).value), '25')
})

test('Clerks of the last release share one order with HTTP clients', async () => {
  const { Clerk: OldClerk } = await importRelease(LAST_RELEASE)
  const old = closing(new OldClerk({ shardmasters: cluster.shardmasterUrls, token: TOKEN }))
  const http = httpClient(cluster.node('kv2-0'))
  await passThrough(nameIn(1, 'releases'), [old, http, old, http, http, clerk])
})

test('shardctl shows the holder and the queue, and waits for the next holder', async () => {
  const shardctl = async (...args) => {
    const { code, out } = await runShardctl(['--timeout', '60', ...args], cluster.shardctlEnv)
    return `${code} ${out}`
  }
  const { version } = await clerk.put('shown', 'ada')
  const waiter = clerk.lock('shown', { ...LONG, value: 'ben' })
  await queued('shown', 1)
  const changed = shardctl('get', 'shown', '--wait', '1h', '--known-version', String(version))
  assert.is(
    await shardctl('lock-info', 'shown'),
    `0 held by ada, fencing token ${version}\nwaiter 1 of 1: ben\n`,
  )
  assert.is(await shardctl('get', 'shown', '--wait', '50ms'), '3 ')
  await clerk.put('shown', 'cy')
  assert.is(await changed, '0 cy')
  await clerk.delete('shown')
  await (await waiter).release()
})

test('the entries of dead waiters expire, and the queue moves on', async () => {
  const holder = await clerk.lock('dead', LONG)
  const dying = cluster.clerk()
  const calls = [1, 2, 3].map(() => dying.lock('dead', { ttlMs: 2_000 }).catch(error => error.code))
  await queued('dead', 3)
  await dying.close()
  assert.equal(await Promise.all(calls), ['aborted', 'aborted', 'aborted'])
  await holder.release()
  await (await clerk.lock('dead', { timeoutMs: 60_000 })).release()
})

test('an aborted call leaves no key behind when it says not_applied', async () => {
  for (let ms = 0; ms < 20; ms++) {
    const name = `aborted/${ms}/`
    const client = ms % 2 === 0 ? clerk : cluster.clerk()
    const call = client.lock(name, { ...LONG, signal: AbortSignal.timeout(ms) })
    const outcome = await call.then(
      lock => lock.release(),
      error => error.outcome,
    )
    if (outcome !== 'unknown') assert.is(await clerk.count({ prefix: name }), 0)
  }
  await until('all are deleted', async () => (await clerk.count({ prefix: 'aborted/' })) === 0)
})

test("while the lock's group is frozen a timeout names the cause, and a call without one waits", async () => {
  const name = nameIn(2, 'outage')
  const impatient = cluster.clerk(1_000)
  const thaw = freeze(cluster.node('kv2-0'))
  const waiting = impatient.lock(name, LONG)
  const error = await clerk.lock(name, { timeoutMs: 300 }).catch(error => error)
  assert.equal([error.code, error.outcome], ['timeout', 'not_applied'])
  assert.not.match(error.detail, 'another client')
  thaw()
  assert.is((await waiting).version, (await clerk.get(name)).version)
})

test('a lock is handed on while another group, the shardmaster, a follower or the leader is frozen', async () => {
  const name = nameIn(1, 'frozen')
  const leader = await cluster.leader(1)
  const follower = cluster.group(1).find(node => node.name !== leader.name)
  const nodes = {
    'other group': cluster.node('kv2-0'),
    shardmaster: cluster.node('sm0'),
    follower,
    leader,
  }
  for (const node of Object.values(nodes)) {
    const clients = [cluster.clerk(60_000), cluster.clerk(60_000)]
    const takeTurn = async client =>
      (await client.lock(name, { ...LONG, timeoutMs: 35_000 })).release()
    const holder = await clerk.lock(name, LONG)
    const turns = clients.map(client => takeTurn(client).then(() => takeTurn(client)))
    await queued(name, 2)
    const thaw = freeze(node)
    await Promise.all([holder.release(), ...turns])
    thaw()
  }
})

/** `closed` resolves only when every process that inherited the output has exited. */
function shardctlLock(name, script, { ttl = '120', inTerminal = false } = {}) {
  const env = {
    ...process.env,
    ...cluster.shardctlEnv,
    JOB: script,
    NODE: process.execPath,
    SHARDCTL,
  }
  const command = `"$NODE" "$SHARDCTL" lock ${name} --ttl ${ttl} -- sh -c "$JOB"`
  const child = inTerminal
    ? spawn('script', ['-qc', `${command} | cat`, '/dev/null'], { env })
    : spawn('sh', ['-c', `exec ${command}`], { env })
  cleanups.push(() => child.kill())
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', text => (output += text))
  const closed = once(child, 'close').then(([code]) => ({ code, output }))
  return { child, closed, started: () => until('the job runs', () => output.includes('started')) }
}

const STUBBORN_CHILD = `(trap '' TERM; echo started; sleep 60; echo survived) & wait`

test('shardctl kills the children of its command when the lock is lost, and does not exit with 0', async () => {
  const job = shardctlLock('lost', `trap 'exit 0' TERM; ${STUBBORN_CHILD}`, { ttl: '4' })
  await job.started()
  await clerk.delete('lost')
  assert.equal(await job.closed, {
    code: 3,
    output: 'started\nshardctl: the lock is lost: stopping the command\n',
  })
})

const hasTerminalTools = ['script', 'ps'].every(tool => spawnSync(tool, ['--version']).status === 0)
const terminalTest = hasTerminalTools ? test : test.skip

terminalTest('at a terminal the command can prompt, and its children are stopped too', async () => {
  const script = `echo prompt > /dev/tty; ${STUBBORN_CHILD}`
  const job = shardctlLock('terminal', script, { ttl: '4', inTerminal: true })
  await job.started()
  await clerk.delete('terminal')
  const { output } = await job.closed
  assert.match(output, /^prompt/)
  assert.not.match(output, 'survived')
})

test('after SIGTERM shardctl releases the lock only when the children have exited', async () => {
  const file = join(cluster.folder, 'cleaned')
  const slow = `trap 'sleep 0.3; echo done > "${file}"; exit' TERM`
  const job = shardctlLock('term', `(${slow}; sh -c 'echo started; exec sleep 60') & wait`)
  await job.started()
  const waiter = shardctlLock('term', 'echo started')
  await queued('term', 1)
  waiter.child.kill('SIGINT')
  assert.equal(await waiter.closed, { code: 130, output: '' })
  job.child.kill('SIGTERM')
  await (await clerk.lock('term')).release()
  assert.is(readFileSync(file, 'utf8'), 'done\n')
  assert.is((await job.closed).code, 143)
})

test('the command does not outlive a shardctl that is killed', async () => {
  const job = shardctlLock(
    'killed',
    `trap : HUP; sh -c 'echo ready; exec sleep 60'; ${STUBBORN_CHILD}`,
  )
  // Once it forwards a signal, shardctl has finished starting the job.
  await once(job.child.stdout, 'data')
  job.child.kill('SIGHUP')
  await job.started()
  job.child.kill('SIGKILL')
  assert.not.match((await job.closed).output, 'survived')
})

test('when the leader is killed, its waiters queue again, never two hold the lock, and no wait misses a change', async () => {
  const [name, key] = [nameIn(1, 'crash'), nameIn(1, 'setting')]
  const leader = await cluster.leader(1)
  const survivor = cluster.group(1).find(node => node.name !== leader.name)
  const overHttp = () => [httpClient(leader, survivor), httpClient(survivor)]
  const { cursor } = await (await httpClient(leader).send('GET', `changes?prefix=${key}`)).json()
  const waits = overHttp().flatMap(({ send }) => [
    send('GET', `kv/${key}?wait=1h`, { 'if-none-match': '"0"' }).then(one => one.text()),
    send('GET', `changes?prefix=${key}&after=${cursor}&wait=1h`).then(
      async one => (await one.json()).changes[0].value,
    ),
  ])
  waits.push(clerk.waitForChange(key, null).then(({ value }) => String(value)))
  const first = await clerk.lock(name, LONG)
  const history = []
  const clients = Array.from({ length: 8 }, () => [...overHttp(), clerk]).flat()
  const turns = clients.map(async client => {
    const lock = await client.lock(name, LONG)
    if (history.push(lock.version) === 9) await cluster.kill(leader.name)
    history.push((await clerk.get(name)).version)
    await lock.release()
  })
  await queued(name, clients.length)
  await Promise.all([first.release(), ...turns])
  const versions = [...new Set(history)].sort((a, b) => a - b)
  assert.equal(
    history,
    versions.flatMap(version => [version, version]),
  )
  await clerk.put(key, 'changed')
  assert.equal(await Promise.all(waits), new Array(5).fill('changed'))
})

test.run()
