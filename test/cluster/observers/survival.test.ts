// Four served machines behind nginx. One login, the timeline, the audit log and a key's history
// outlast a death, a second death after the repair, a freeze and a decommission.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../../ops/machine/local/ports.ts'
import { SERVICES } from '../../../server/shardmaster/fleet/registry.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { DashboardProxy, programOf } from '../../support/dashboard/dashboard-proxies.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('the dashboard survives its machine')
const hasNginx = programOf('nginx') !== null
const NEVER_MS = 3_600_000
const running = new Set([1, 2, 3, 4])
/** The keys that were written and deleted through the dashboard. */
const keys: string[] = []
/** The ids of events that the timeline must keep. */
const kept = new Set<string>()
const login = { cookie: '', csrf: '' }
let cluster: ServedCluster
let proxy: DashboardProxy
let hasFailed = false

prepare(test, async () => {
  if (!hasNginx) return
  const [port] = await freePorts(1, { from: 13_000 })
  const flags = ['--advertise', `http://kv.test:${port}`]
  cluster = await ServedCluster.start({ machines: 4, flags })
  await untilCopied()
  proxy = await DashboardProxy.start('nginx', machineUrls(), port)
})

test.after(async () => {
  await proxy?.stop()
  await cluster?.stop()
})

function step(name: string, work: () => Promise<void>): void {
  if (!hasNginx) return
  test(name, async () => {
    assert.not(hasFailed, 'an earlier step failed')
    await work().catch(error => {
      hasFailed = true
      console.log(cluster.report())
      throw error
    })
  })
}

const machineUrls = (): string[] => [...running].map(number => cluster.url(number, 'dashboard'))

/** As a browser, which knows nginx by the public name. */
function visit(url: string, path: string, form?: Record<string, string>) {
  const { host, origin } = new URL(url === proxy.url ? url.replace('127.0.0.1', 'kv.test') : url)
  const type = { 'content-type': 'application/x-www-form-urlencoded' }
  const body = Buffer.from(`${new URLSearchParams({ ...form, csrf: login.csrf })}`)
  const headers = { host, cookie: login.cookie, ...(form && { origin, ...type }) }
  return cluster.request(url, path, { headers, ...(form && { method: 'POST', body }) })
}

async function read(url: string, path: string) {
  const { status, body } = await visit(url, path)
  assert.is(status, 200, url + path)
  return JSON.parse(body)
}

/** Repeats the assertions until they hold, and else throws their last error. */
async function eventually(check: () => Promise<void>): Promise<void> {
  const holds = () =>
    check().then(
      () => true,
      () => false,
    )
  await until('the assertions hold', holds, PATIENCE_MS).catch(check)
}

/** Waits until each service runs on two running machines, which have copied from each other. */
async function untilCopied(): Promise<void> {
  await cluster.untilFleet('two full copies of each service', ({ machines }) =>
    SERVICES.every(name => {
      const hosts = machines.filter(one => one.state !== 'retired' && one.services.includes(name))
      const isFull = (host, index: number): boolean =>
        running.has(cluster.numberOf(host)) &&
        host.last?.services
          .find(one => one.service === name)
          ?.copiedFrom?.includes(cluster.url(cluster.numberOf(hosts[1 - index]), name))
      return hosts.length === 2 && hosts.every(isFull)
    }),
  )
  await cluster.untilFleet('the controller rests', ({ work }) => work.length === 0)
  await cluster.fullStrength()
  await cluster.repairAfter(NEVER_MS)
}

/** The machine whose dashboard records, and whether it has replicas. */
async function recorder(): Promise<{ number: number; hasReplicas: boolean }> {
  const found = []
  await cluster.untilFleet('one dashboard records', async ({ machines }) => {
    found.length = 0
    for (const machine of machines.filter(({ services }) => services.includes('dashboard'))) {
      const number = cluster.numberOf(machine)
      const { status } = await cluster.request(cluster.url(number, 'dashboard'), '/readyz')
      const hasReplicas = machine.replicas.some(({ order }) => order === 'run')
      if (status === 200) found.push({ number, hasReplicas })
    }
    return found.length === 1
  })
  return found[0]
}

async function writeAndDelete(): Promise<void> {
  const key = `key-${keys.length}`
  keys.push(key)
  for (const form of [
    { op: 'put', value: 'v' },
    { op: 'delete', sure: 'yes' },
  ]) {
    const { headers, body } = await visit(proxy.url, '/keys', { key, condition: 'any', ...form })
    assert.match(headers.location ?? '', `did=${form.op}`, `${body}`)
  }
  await checkEverywhere()
}

async function checkEverywhere(): Promise<void> {
  for (const url of [...machineUrls(), proxy.url, proxy.url, proxy.url, proxy.url]) {
    await eventually(async () => {
      const { events } = await read(url, '/timeline.json')
      assert.equal(
        [...kept].filter(id => !events.some(event => event.id === id)),
        [],
        url,
      )
      const { audit } = await read(url, '/settings.json')
      // The log also has the commands that found and repair the cluster.
      const own = audit.filter(({ what }) => /^log in$|^(put|delete) of a key/.test(what))
      assert.is(own.length, 1 + 2 * keys.length, url)
      for (const key of keys) {
        const { history } = await read(url, `/keys.json?key=${key}`)
        const writes = history.entries.filter(({ type }) => type === 'write')
        assert.equal(
          writes.map(({ op }) => op),
          ['delete', 'put'],
          url,
        )
      }
    })
  }
}

/** Loses the recorder's machine, and resolves to its number once the others tell of that. */
async function lose(how: (number: number) => unknown): Promise<number> {
  await writeAndDelete()
  const { number, hasReplicas } = await recorder()
  const lostAt = Date.now()
  await how(number)
  running.delete(number)
  await checkEverywhere()
  await eventually(async () => {
    const { events } = await read(proxy.url, '/timeline.json')
    const isLoss = ({ node, kind, endedAt, at }): boolean =>
      hasReplicas
        ? kind === 'node' && node.includes(`${cluster.host(number)}:`) && endedAt === null
        : kind === 'recorder' && at >= lostAt - 3_000
    const losses = events.filter(isLoss)
    assert.ok(losses.length > 0, 'the loss is on the timeline')
    assert.is(new Set(losses.map(({ node }) => node)).size, losses.length)
    for (const { id } of [...losses, ...events.filter(one => one.kind === 'config')]) kept.add(id)
  })
  return number
}

function signal(number: number, name: NodeJS.Signals): void {
  for (const pid of [cluster.agent(number).pid, ...cluster.children(number)])
    process.kill(pid, name)
}

function boot(number: number): void {
  cluster.start(number)
  running.add(number)
}

step('a login under the public URL holds at every machine', async () => {
  const { headers } = await visit(proxy.url, '/login', { token: cluster.token })
  login.cookie = `${headers['set-cookie']}`.split(';')[0]
  login.csrf = /name="csrf" value="([^"]+)"/.exec((await visit(proxy.url, '/keys')).body)[1]
  await checkEverywhere()
})

step('everything outlasts a death, and a second one after the repair', async () => {
  const first = await lose(number => cluster.kill(number))
  await cluster.repairAfter(10_000)
  await untilCopied()
  const second = await lose(number => cluster.kill(number))
  for (const number of [first, second]) boot(number)
  await checkEverywhere()
  await untilCopied()
})

step('everything outlasts a freeze', async () => {
  const frozen = await lose(number => signal(number, 'SIGSTOP'))
  signal(frozen, 'SIGCONT')
  running.add(frozen)
  await untilCopied()
  await checkEverywhere()
})

step('everything outlasts a decommission, and a death after it', async () => {
  const { number } = await recorder()
  await cluster.shardctl('machine', 'decommission', cluster.host(number), '--yes', '--wait')
  await cluster.kill(number)
  running.delete(number)
  await untilCopied()
  await lose(next => cluster.kill(next))
})

step('a logout holds at every machine', async () => {
  await visit(proxy.url, '/logout', {})
  for (const url of machineUrls()) assert.is((await visit(url, '/timeline.json')).status, 401)
})

if (!hasNginx) console.log('SKIPPED: a lost dashboard: nginx is not installed')
test.run()
