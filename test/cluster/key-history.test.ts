// The history of keys from end to end: nodes, archive, shardctl and dashboard, all in this process.

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Archive } from '../../ops/archive/archive.ts'
import { createArchiveApp } from '../../ops/archive/archive-app.ts'
import { DevCluster } from '../../ops/machine/dev/cluster.ts'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { declareCommands } from '../../ops/shardctl/commands.ts'
import { openSession } from '../../ops/shardctl/session.ts'
import { rowPrefix } from '../../server/base/keyspace-rows.ts'
import { KEYSPACE_KEY_BYTES_MAX } from '../../server/base/limits.ts'
import { Clerk } from '../../server/client/clerk.ts'
import { setProcessToken } from '../../server/client/connection/connections.ts'
import { createAuth, hashToken } from '../../server/http/gate/auth.ts'
import { startHttpServer } from '../../server/http/server.ts'
import { shardOf } from '../../server/shardmaster/config/config.ts'
import { KeyHasher } from '../../server/telemetry/history/key-hasher.ts'
import { until } from '../support/cluster/cluster.ts'
import { tabTo } from '../support/dashboard/browser.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { checkPages, inBrowser } from '../support/dashboard/rig-browser.ts'
import { simulated, statusOf, urlsOf } from '../support/dashboard/simulated-nodes.ts'
import { ApiContract } from '../support/http/api-contract.ts'
import { keyspaceOf, loadKeys, putOp, txnOf } from '../support/keyspace-calls.ts'

const test = suite('history of a key')
const PEER = 'peer-token-0123456789'
const TOKENS = { ops: TOKEN.admin, billing: TOKEN.writer, tenant: TOKEN.prefixed }
const folder = mkdtempSync(join(tmpdir(), 'key-history-'))
const [port] = await freePorts(1)
let cluster: DevCluster
let contract: ApiContract
let rig: DashboardRig
let stopArchive: () => Promise<void>

async function startArchive() {
  const fail = error => assert.unreachable(String(error))
  const archive = await Archive.start({
    ...{
      folder: join(folder, 'archive'),
      sync: 'normal',
      bytesMax: 2 ** 28,
      ageMsMax: 604_800_000,
    },
    ...{ version: 'test', onNote: fail, onFatal: fail },
  })
  const auth = createAuth({ tokens: [], peerTokens: () => [PEER] })
  const app = createArchiveApp({ archive, auth, version: 'test', onFault: fail, nowMs: Date.now })
  const server = await startHttpServer({ app, host: '127.0.0.1', port })
  stopArchive = () => server.close({ graceMs: 100 }).then(() => archive.close())
}

test.before(async () => {
  const files = { tokensFile: join(folder, 'tokens.json'), peerTokenFile: join(folder, 'peer') }
  const tokens = [
    { name: 'ops', role: 'admin' },
    { name: 'billing', role: 'writer' },
    { name: 'tenant', role: 'writer', prefix: 'tenant/' },
  ].map(one => ({ ...one, hash: hashToken(TOKENS[one.name]) }))
  writeFileSync(files.tokensFile, JSON.stringify(tokens), { mode: 0o600 })
  writeFileSync(files.peerTokenFile, PEER, { mode: 0o600 })
  await startArchive()
  // A group of one has no elections by chance, which could make a token unknown.
  const flags = { ...files, traces: 'on', archive: `http://127.0.0.1:${port}` }
  cluster = await DevCluster.start({ token: TOKEN.admin }, undefined, flags)
  const { url } = cluster.access
  contract = new ApiContract(await (await fetch(`${url}/openapi.json`)).json())
  const view = simulated(16, 2)
  for (const other of urlsOf(1)) view.statuses.delete(other)
  view.config = { ...view.config, num: 3, groups: { ...view.config.groups, 1: [url] } }
  view.statuses.set(url, statusOf(1, 0, []))
  rig = new DashboardRig(view, null, [{ name: 'kv1a', url }])
})

test.after(async () => {
  await rig.stop()
  await cluster.stop()
  await stopArchive()
  rmSync(folder, { recursive: true })
})

async function send(name: string, line: string, body?: string | object, headers = {}) {
  const [method, path] = line.split(' ')
  const type = typeof body === 'object' ? 'application/json' : 'application/octet-stream'
  const response = await fetch(cluster.access.url + path, {
    method,
    body: typeof body === 'object' ? JSON.stringify(body) : body,
    headers: { authorization: `Bearer ${TOKENS[name]}`, 'content-type': type, ...headers },
  })
  if (path.startsWith('/v1/history')) await contract.check('GET', '/v1/history', response)
  return { status: response.status, headers: response.headers, text: await response.text() }
}

async function ctl(name: string, ...args: string[]): Promise<string> {
  const { shardmasters } = cluster.access
  const json = args.includes('--json')
  const session = openSession({
    shardmasters: shardmasters.join(),
    token: TOKENS[name],
    timeout: '60',
    json,
  })
  // The nodes share this process, and must keep sending their own token.
  setProcessToken(null)
  const { write } = process.stdout
  let printed = ''
  process.stdout.write = text => {
    printed += text
    return true
  }
  try {
    const run =
      work =>
      (...parts) =>
        work(session, ...parts)
    await declareCommands(run).parseAsync(args, { from: 'user' })
  } finally {
    process.stdout.write = write
    await session.close()
  }
  return printed
}

/** The key's entries, oldest first, once the archive has caught up. */
async function entriesOf(key: string) {
  let entries = []
  await until('the archive has caught up', async () => {
    entries = JSON.parse(
      (await send('ops', `GET /v1/history?key=${encodeURIComponent(key)}`)).text,
    ).entries
    return entries?.every(({ reason }) => reason !== 'pending' && reason !== 'unconfirmed') === true
  })
  return entries.reverse()
}

async function linesOf(key: string): Promise<string> {
  const lineOf = one => one.reason ?? `${one.op}${one.isTransaction ? '*' : ''} ${one.token}`
  return (await entriesOf(key)).map(lineOf).join(', ')
}

const keysOf = (prefix: string) => Array.from({ length: 12 }, (_, at) => prefix + at)

test('every file that changes a key reports the change', () => {
  const files = readdirSync('server/shardkv', { recursive: true }).filter(name =>
    /\.ts$/.test(name),
  )
  const calls = (pattern: RegExp) =>
    files.sort().flatMap(name => {
      const count = readFileSync(join('server/shardkv', name), 'utf8').match(pattern)?.length
      return count ? `${name} ${count}` : []
    })
  // A new call needs a report, and a case in the tests below.
  assert.equal(calls(/(?<!function |\.)\b(replace|putBlindly|setExpiry)\(/g), [
    'atomic/task-applier.ts 2',
    'keyspaces/rows.ts 1',
    'kv/expiry.ts 1',
    'kv/write.ts 3',
    'restore/loader.ts 2',
  ])
  assert.equal(calls(/\b(writeF|f)eed\.add\(/g), [
    'atomic/task-applier.ts 2',
    'keyspaces/rows.ts 2',
    'kv/expiry.ts 1',
    'kv/writes.ts 1',
    'restore/loader.ts 1',
  ])
})

test('plain writes are listed with token and slot, but duplicates and failures are not', async () => {
  const gids = new Set()
  const check = async (key: string) => {
    const once = { 'idempotency-key': `once-${key.slice(2)}` }
    await send('billing', `PUT /v1/kv/${key}`, '1', once)
    await send('ops', `PUT /v1/kv/${key}`, '1', once)
    await send('ops', `PUT /v1/kv/${key}`, '2', { 'if-none-match': '*' })
    await send('ops', `POST /v1/add/${key}`, '1')
    await send('billing', `POST /v1/touch/${key}?ttl=600`)
    await send('billing', `POST /v1/puthash/${key}`, 'x')
    const { headers } = await send('ops', `DELETE /v1/kv/${key}`)
    await send('billing', `DELETE /v1/kv/${key}`)
    assert.is(
      await linesOf(key),
      'put billing, add ops, touch billing, puthash billing, delete ops',
    )
    const { gid, slot } = (await entriesOf(key)).at(-1)
    assert.is(
      `${gid}/${slot}`,
      `${headers.get('shardglass-group')}/${headers.get('shardglass-slot')}`,
    )
    gids.add(gid)
  }
  await Promise.all(keysOf('k/plain').map(check))
  assert.is(gids.size, 2)
})

test('batches, transactions across groups and deletes by prefix name their tokens', async () => {
  const keys = keysOf('k/many')
  const ops = keys.map(key => ({ op: 'put', key, value: 'v' }))
  await send('ops', 'POST /v1/batch', { ops })
  await send('billing', 'POST /v1/atomic', { ops })
  await send('ops', 'POST /v1/atomic', { ops: keys.map(key => ({ op: 'touch', key, ttl: 600 })) })
  const failed = await send('ops', 'POST /v1/atomic', {
    ops,
    checks: [{ key: 'absent', version: 9 }],
  })
  assert.is(failed.status, 412)
  await send('billing', 'DELETE /v1/keys?prefix=k/many')
  for (const key of keys)
    assert.is(await linesOf(key), 'put ops, put* billing, touch* ops, delete billing')
  assert.is(new Set((await Promise.all(keys.map(entriesOf))).map(([{ gid }]) => gid)).size, 2)
})

test("a lock names its holder's token, and its expiry names none", async () => {
  assert.is((await send('billing', 'POST /v1/locks/k/lock?ttl=2')).status, 200)
  await until('expiry', async () => (await send('ops', 'GET /v1/kv/k/lock')).status === 404)
  assert.match(await linesOf('k/lock'), /^put billing, (touch billing, )?expire null$/)
})

test('the history continues across a move, and across an outage of the archive', async () => {
  const { headers } = await send('billing', 'PUT /v1/kv/k/invoice', 'v')
  const gid = Number(headers.get('shardglass-group'))
  await stopArchive()
  await ctl('ops', 'move', headers.get('shardglass-shard'), String(3 - gid), '--wait')
  await send('ops', 'PUT /v1/kv/k/invoice', 'v')
  assert.match(
    (await send('ops', 'GET /v1/history?key=k/invoice')).text,
    'archive does not respond',
  )
  await startArchive()
  await until(
    'both groups resend',
    async () => (await linesOf('k/invoice')) === 'put billing, put ops',
  )
  assert.equal(
    (await entriesOf('k/invoice')).map(one => one.gid),
    [gid, 3 - gid],
  )
})

test('a restore is listed, between the marks of its start and its end', async () => {
  await ctl('ops', 'backup', join(folder, 'backup'), '--json')
  await send('ops', 'DELETE /v1/keys?prefix=k/')
  await ctl('ops', 'restore', join(folder, 'backup'), '--json')
  await send('billing', 'DELETE /v1/kv/k/invoice')
  assert.is(
    await linesOf('k/invoice'),
    'put billing, put ops, delete ops, recovery, restore ops, recovery, delete billing',
  )
})

test('shardctl says who deleted a key, and a token with a prefix sees only its own keys', async () => {
  const printed = await ctl('ops', 'key-history', 'k/invoice')
  assert.match(printed, /^Deleted by billing at .*\nGAP: A forced recovery or a restore/s)
  const key = 'tenant/ü +&%'
  await ctl('tenant', 'put', key, 'v')
  await entriesOf(key)
  const own = JSON.parse(await ctl('tenant', 'key-history', key, '--json'))
  assert.equal([own.key, own.entries[0].token], [key, 'tenant'])
  assert.match(await ctl('tenant', 'key-history', 'k/invoice').catch(String), 'outside the prefix')
  for (const query of ['', 'key=a&limit=0', 'key=a&limit=1001', 'key=a&before=x']) {
    assert.is((await send('ops', `GET /v1/history?${query}`)).status, 400, query)
  }
  const { cookie } = await rig.login(TOKEN.prefixed)
  assert.not.match(await (await rig.get('/keys?key=k/invoice', { cookie })).text(), 'billing')
})

test("a deleted key's page names the token, and links to the instance", async () => {
  await inBrowser(rig, async open => {
    const page = await open('/keys?key=k/invoice')
    assert.match(await page.textContent('main'), 'Deleted by billing')
    await tabTo(page, '#history a[href*="/instances/"]')
  })
  await checkPages(rig, ['/keys?key=k/invoice'])
})

test("a keyspace's writes leave no gap, and are recorded where no native lookup reaches", async () => {
  const { shardmasters } = cluster.access
  const clerk = new Clerk({ shardmasters, token: TOKENS.ops })
  const { shards, identity } = await clerk.config()
  const names = Array.from({ length: 2_000 }, (_, n) => `beside/${n}`)
  const key = names.find(name => shardOf(name, 'hash', shards.length) === 1)
  const keyspace = keyspaceOf(clerk)
  await send('billing', `PUT /v1/kv/${key}`, '1')
  await keyspace.call({ type: 'grant', lease: 1n, seconds: 3_600 })
  await keyspace.call(txnOf(putOp(key, '1', 1n), putOp('other', '')))
  await send('ops', `PUT /v1/kv/${key}`, '2')
  await keyspace.call({ type: 'revoke', lease: 1n })
  await clerk.close()
  assert.is(await linesOf(key), 'recovery, put billing, put ops')
  const hasher = KeyHasher.of(PEER, identity.id)
  const hashes = `${hasher.secretId}-${hasher.hex(`${rowPrefix(1)}i${key}`)}`
  const url = `http://127.0.0.1:${port}/v1/archive/writes?shard=1&head=0&hashes=${hashes}`
  const response = await fetch(url, { headers: { authorization: `Bearer ${PEER}` } })
  const entries = (await response.json()).entries.filter(({ type }) => type === 'write')
  assert.equal(
    entries.map(({ op, token }) => `${op} ${token}`),
    ['delete ops', 'put ops'],
  )
  // The grant writes three rows, the two puts five and the header. The change is the first of these.
  const [first, second] = (await entriesOf(key)).slice(-2)
  assert.is(second.version - first.version, 10)
  assert.is(entries[1].version - first.version, 4)
})

test("shardctl and the dashboard name the writer of each revision of a keyspace's key", async () => {
  const { shardmasters } = cluster.access
  const clerk = new Clerk({ shardmasters, token: TOKENS.ops })
  await ctl('ops', 'keyspace', 'create', 'apps')
  const { id } = JSON.parse(await ctl('ops', 'keyspace', 'list', '--json')).keyspaces[0]
  const key = 'ü +&%'
  const bytes = Buffer.from(key).toString('latin1')
  const keyspace = keyspaceOf(clerk, id)
  await keyspace.call({ type: 'grant', lease: 1n, seconds: 2 })
  await keyspace.call(txnOf(putOp('leased', '', 1n)))
  await keyspace.call(
    txnOf(
      putOp(bytes, '{"replicas":3,"image":"web:1"}'),
      putOp('\xff'.repeat(KEYSPACE_KEY_BYTES_MAX), ''),
    ),
  )
  const { revision } = await keyspace.call(txnOf(putOp(bytes, '{"replicas":0,"image":"web:1"}')))
  await keyspace.call(txnOf({ type: 'delete', from: bytes, to: '\xff', wantsPrevious: false }))
  await clerk.close()
  const args = ['key-history', key, '--keyspace', 'apps']
  let writes = []
  await until('the archive has the writes', async () => {
    const { entries } = JSON.parse(await ctl('ops', ...args, '--json'))
    writes = entries.filter(({ type }) => type === 'write')
    return writes.length === 3
  })
  assert.equal(
    writes.map(one => `${one.op} ${one.token} ${one.revision - revision}`),
    ['delete ops 1', 'put ops 0', 'put ops -1'],
  )
  assert.match(await ctl('ops', 'key-history', `apps:${key}`), /add --keyspace apps/)
  assert.match(await ctl('ops', 'key-history', `other:${key}`), /add --keyspace: apps\b/)
  assert.not.match(await ctl('billing', 'key-history', key), '--keyspace')
  const { version, gid, slot } = writes[1]
  const printed = await ctl('ops', ...args, '--limit', '1', '--before', String(version + 1))
  assert.match(
    printed,
    new RegExp(`TOKEN +REVISION +INSTANCE\n.* put +ops +${revision} +${gid}/${slot}\n`),
  )
  assert.match(await ctl('billing', ...args).catch(String), 'role admin')
  assert.is((await send('billing', `GET /v1/history?keyspace=${id}&key=a`)).status, 403)
  for (const query of ['keyspace=apps&key=a', 'keyspace=4294967296&key=a', 'keyspace=1'])
    assert.is((await send('ops', `GET /v1/history?${query}`)).status, 400, query)

  const { cookie } = await rig.login(TOKEN.admin)
  const url = `/keys/keyspace?${new URLSearchParams({ name: 'apps', key })}`
  const page = await (await rig.get(url, { cookie })).text()
  const lines = [...page.matchAll(/Revision (\d+)<.*?(\w+) by <b>(\w+).*?instances\/(\d+)/g)]
  assert.equal(
    lines.map(found => found.slice(1).join(' ')),
    writes.map(
      (one, at) => `${one.revision} ${['Deleted', 'Written', 'Created'][at]} ops ${one.slot}`,
    ),
  )
  const binary = await rig.get(
    `/keys/keyspace?name=apps&key=${'%25ff'.repeat(KEYSPACE_KEY_BYTES_MAX)}&keyAs=url`,
    { cookie },
  )
  assert.match(await binary.text(), 'Created by <b>ops')
  await checkPages(rig, [url])
  await until('the lease has ended', async () =>
    /delete +\(unknown\)/.test(await ctl('ops', 'key-history', 'leased', '--keyspace', 'apps')),
  )
})

test('an import, a restore and the deletion of a keyspace are on record as such', async () => {
  const clerk = new Clerk({ shardmasters: cluster.access.shardmasters, token: TOKENS.ops })
  const { id } = JSON.parse(await ctl('ops', 'keyspace', 'create', 'moved', '--json'))
  const keyspace = keyspaceOf(clerk, id)
  await loadKeys(keyspace, 'importing', { kept: 1, lost: 3 })
  await loadKeys(keyspace, 'restoring', { kept: 1 })
  await keyspace.call({ type: 'drop' })
  await clerk.close()
  const history = (key, ...more) => ctl('ops', 'key-history', key, '--keyspace', 'moved', ...more)
  const opsOf = async key =>
    JSON.parse(await history(key, '--json'))
      .entries.map(({ op, reason }) => op ?? reason)
      .filter(op => op !== 'recovery')
  // A create waits for the old rows to be deleted.
  await ctl('ops', 'keyspace', 'create', 'moved')
  await until('the archive has caught up', async () => !(await opsOf('kept')).includes('pending'))
  assert.equal(await opsOf('kept'), ['delete', 'restore', 'restore-delete', 'import'])
  assert.equal(await opsOf('lost'), ['restore-delete', 'import'])
  assert.match(await history('lost'), /^Deleted in a restore/)
})

test('with one group down, the list says so, and its keys still have a history', async () => {
  const keys = keysOf('k/many')
  const reads = await Promise.all(keys.map(key => send('ops', `GET /v1/kv/${key}`)))
  const key = keys[reads.findIndex(({ headers }) => headers.get('shardglass-group') === '2')]
  await cluster.stopNode(cluster.access.groups[2][0])
  const { cookie } = await rig.login(TOKEN.admin)
  await until('the list names the cause', async () =>
    /cannot be listed: the group that serves shard \d+/.test(
      await (await rig.get('/keys', { cookie })).text(),
    ),
  )
  assert.match(
    await ctl('ops', 'key-history', key),
    /^Deleted by billing.*may hide.*group does not respond/s,
  )
})

test.run()
