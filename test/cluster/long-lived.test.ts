// Everything that runs for long, against what happens meanwhile: a cluster that is slow to start, a new
// CA, and rotated token files. No process gets a signal or a restart to help it, except the nodes.

import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { createCa } from '../../ops/machine/provision/x509.ts'
import { Clerk, ShardmasterClient } from '../../server/client/clerk.ts'
import { callNode } from '../../server/client/connection/call-node.ts'
import { setTlsConnector } from '../../server/client/connection/connect.ts'
import { replaceFile } from '../../server/storage/atomic-file.ts'
import { TlsContext } from '../../server/tls/tls-context.ts'
import { PEER_TOKEN, TestCluster, TOKEN, until } from '../support/cluster/cluster.ts'
import { ShardctlProcess } from '../support/cluster/shardctl-process.ts'
import { loopbackCertificate, tlsFiles } from '../support/network/tls-files.ts'

const test = suite('long-lived processes and calls')
const folder = mkdtempSync(join(tmpdir(), 'long-lived-'))
const [oldCa, newCa] = [createCa(), createCa()]
const files = tlsFiles(folder, loopbackCertificate(oldCa), oldCa.cert)
const [tokenFile, targetsFile] = [join(folder, 'job.token'), join(folder, 'targets.json')]
const LOCK_TTL_MS = 3_600_000

let tls: TlsContext
let cluster: TestCluster
let services: { readonly output: string }[]
let archive: string
let dashboard: string
let clerk: Clerk
let masters: ShardmasterClient
let jobs: Record<string, ShardctlProcess>
const watched = { keys: new Set<string>(), config: 0, errors: [] }
const stopWatches = new AbortController()

test.before(async () => {
  tls = await TlsContext.open(files.options, { isPeer: false })
  setTlsConnector(tls)
  const hosts = (await freePorts(2)).map(port => `127.0.0.1:${port}`)
  ;[archive, dashboard] = hosts.map(host => `https://${host}`)
  cluster = await TestCluster.start({
    processes: true,
    ...{ shardmasters: 1, groups: [1], flags: [...files.flags, '--archive', archive] },
    proxy: async ({ port }) => `https://127.0.0.1:${port}`,
  })
  await cluster.clerk().put('ready', 'yes')
  await rotateToken('first')
  services = await Promise.all([
    cluster.startArchive(hosts[0], [...files.flags, '--shardmasters', cluster.shardmasterUrls[0]]),
    cluster.startDashboard(hosts[1], [...files.flags, '--reader-token-file', tokenFile]),
  ])
})

test.after(async () => {
  stopWatches.abort()
  await Promise.all(Object.values(jobs ?? {}).map(job => job.kill('SIGKILL')))
  await Promise.all([clerk?.close(), masters?.close(), cluster?.stop()])
  rmSync(folder, { recursive: true })
})

async function rotateToken(name: string): Promise<void> {
  const { token } = await cluster.shardmasters().tokens.create({ name, role: 'admin' })
  for (const { url } of cluster.nodes) await accepted(url, token)
  replaceFile(join(folder, 'job.token'), token)
}

const get = (url: string, path: string, token = TOKEN) =>
  callNode(url, { path, token, timeoutMs: 30_000 })
const accepted = (url: string, token: string) =>
  until(`${url} accepts the token`, async () => (await get(url, '/metrics', token)).status === 200)

function startJobs(): void {
  const run = (...args: string[]) =>
    new ShardctlProcess(['--timeout', '120', ...args], {
      SHARDGLASS_SHARDMASTERS: cluster.shardmasterUrls.join(),
      SHARDGLASS_TOKEN_FILE: tokenFile,
      SHARDGLASS_TLS_CA: files.options.tlsCa,
    })
  jobs = {
    watch: run('watch', 'mark/'),
    backup: run('--json', 'backup', '--follow', join(folder, 'backups'), '--every', '1s'),
    targets: run('targets', targetsFile, '--follow'),
    // cat ends with its standard input.
    lock: run('lock', 'job-lock', '--ttl', '3600', 'cat'),
  }
  const options = {
    shardmasters: cluster.shardmasterUrls,
    token: () => readFileSync(tokenFile, 'utf8'),
    ca: () => readFileSync(files.options.tlsCa),
    timeoutMs: 120_000,
  }
  ;[clerk, masters] = [new Clerk(options), new ShardmasterClient(options)]
  const { signal } = stopWatches
  const follow = async (events, note) => {
    for await (const event of events) note(event)
  }
  for (const running of [
    follow(clerk.watch({ prefix: 'mark/', signal }), ({ key }) => watched.keys.add(key)),
    follow(masters.watch(0, signal), ({ num }) => Object.assign(watched, { config: num })),
  ]) {
    running.catch(error => watched.errors.push(error))
  }
}

async function grows(what: string, read: () => Promise<number> | number, cause): Promise<void> {
  const before = await read()
  await cause()
  await until(what, async () => (await read()) > before)
}

/** Each resolves once its member has done new work. `key` was just written, and is new. */
const MEMBERS: Record<string, (key: string) => Promise<unknown>> = {
  'Clerk calls on keys': async key => {
    assert.is((await clerk.get(key)).value.toString(), 'v')
    await clerk.put('other', key)
    await clerk.transact(async step => step.put('third', await step.get('other')))
    const listed = []
    for await (const entry of clerk.list({ prefix: key })) listed.push(entry.key)
    assert.equal(listed, [key])
  },
  'Clerk.lock': async () => (await clerk.lock('clerk-lock', { ttlMs: LOCK_TTL_MS })).release(),
  'Clerk.watch': key => until('Clerk.watch', () => watched.keys.has(key)),
  ShardmasterClient: async key => {
    const { num } = await masters.moves([{ shard: Number(key.at(-1)), gid: 1 }], { pin: true })
    await until('ShardmasterClient.watch', () => watched.config >= num)
  },
  'shardctl watch': key => until('shardctl watch', () => jobs.watch.out.includes(key)),
  'shardctl backup --follow': key =>
    grows(
      'a cut',
      () => jobs.backup.results.length,
      () => cluster.clerk().put(key, 'v'),
    ),
  'shardctl targets --follow': async () => {
    writeFileSync(targetsFile, '[]')
    await until('targets', () => readFileSync(targetsFile, 'utf8').includes('127.0.0.1'))
  },
  'shardctl lock': () => until('the lock', async () => (await clerk.get('job-lock')) !== null),
  "the nodes' export of spans": key =>
    grows(
      'new spans',
      async () => JSON.parse((await get(archive, '/v1/archive/status')).body).spans,
      () => cluster.clerk().put(key, 'v'),
    ),
  'token sync of the nodes, the archive and the dashboard': async key => {
    const name = key.replace('/', '-')
    const { token } = await cluster.shardmasters().tokens.create({ name, role: 'monitor' })
    for (const url of [archive, dashboard, cluster.group(1)[0].url]) await accepted(url, token)
  },
  "the dashboard's prober": () => grows('a probe', probes, () => undefined),
}

async function probes(): Promise<number> {
  const text = String((await get(dashboard, '/metrics')).body)
  const counts = text.matchAll(/^shardglass_probes_total\{.*"ok".*\} (\d+)/gm)
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0)
}

async function restartNodes(): Promise<void> {
  for (const { name } of cluster.nodes) await cluster.kill(name)
  for (const { name } of cluster.nodes) cluster.restart(name)
  await cluster.ready()
}

/** Waits until every server has logged this once more. */
async function reloadedAfter(line: string, change: () => void): Promise<void> {
  const all = [...cluster.nodes, ...services]
  const lengths = all.map(({ output }) => output.length)
  change()
  await until(line, () => all.every(({ output }, at) => output.includes(line, lengths[at])))
}

const DISTURBANCES = {
  'a slow start of the nodes': async () => {
    await cluster.kill(cluster.group(1)[0].name)
    startJobs()
    await until('the watch stalls', () => jobs.watch.err.includes('stalled'))
    cluster.restart(cluster.group(1)[0].name)
    await cluster.ready()
  },
  'a new CA': async () => {
    const replaced = { ...loopbackCertificate(newCa), ca: newCa.cert }
    await reloadedAfter('reloaded the TLS files', () => files.write(replaced))
    await tls.reload()
    await restartNodes()
  },
  'rotated token files': async () => {
    await rotateToken('second')
    await cluster.shardmasters().tokens.revoke('first')
    for (const tokens of [`next-peer-token\n${PEER_TOKEN}`, 'next-peer-token']) {
      const write = () => replaceFile(join(cluster.folder, 'peer.token'), tokens)
      await reloadedAfter('reloaded the peer token', write)
    }
  },
}

for (const [at, [name, disturb]] of Object.entries(DISTURBANCES).entries()) {
  test(`all long-lived clients keep working after ${name}`, async () => {
    await disturb()
    const key = `mark/${at}`
    await cluster.clerk().put(key, 'v')
    const check = ([member, works]) =>
      works(key).then(
        () => [],
        error => `${member}: ${error}`,
      )
    const failures = await Promise.all(Object.entries(MEMBERS).map(check))
    const said = Object.values(jobs).map(({ err }) => err)
    assert.equal([...failures.flat(), ...watched.errors], [], said.join(''))
  })
}

test('shardctl targets --follow reports a full disk, and continues once there is space', async () => {
  symlinkSync('/dev/full', `${targetsFile}.new`)
  writeFileSync(targetsFile, '[]')
  await until('the report', () => /ENOSPC.*retrying/.test(jobs.targets.err))
  rmSync(`${targetsFile}.new`)
  await MEMBERS['shardctl targets --follow']('')
})

test('shardctl lock releases its lock with the new CA and the new token', async () => {
  jobs.lock.child.stdin.end()
  assert.is(await jobs.lock.code, 0, jobs.lock.err)
  assert.is(await clerk.get('job-lock'), null)
})

test.run()
