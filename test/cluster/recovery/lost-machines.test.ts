// Three machines are deployed by the README's commands, and two are lost: one `recover`, two new
// machines, and full strength.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { checkScale } from '../../../ops/machine/deploy/scale-check.ts'
import { Pages } from '../../lab/incidents/dashboard.ts'
import { until } from '../../support/cluster/cluster.ts'
import { ReadmeCluster } from '../../support/cluster/readme-cluster.ts'
import { PATIENCE_MS } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('recovering a cluster of machines')
const KEYS = Array.from({ length: 30 }, (_, at) => `key/${at}`)
let cluster: ReadmeCluster

prepare(test, async () => {
  cluster = await ReadmeCluster.deploy()
})
test.after(() => cluster?.stop())

async function shardctl(code: number, ...args: string[]): Promise<string> {
  const said = await runShardctl([...cluster.access, '--timeout', '60', ...args], {})
  const text = `${said.out}${said.err}`
  assert.is(said.code, code, `${args.join(' ')}: ${text}\n${cluster.report()}`)
  return text
}

async function assertKeys(): Promise<void> {
  const clerk = cluster.clerk()
  for (const key of KEYS) assert.is(String((await clerk.get(key))?.value), key)
}

async function stateOf(number: number): Promise<string> {
  const { machines } = JSON.parse(await shardctl(0, 'machine', 'list', '--json'))
  return machines.find(({ name }) => name === cluster.host(number)).state
}

async function statusAt(number: number, gid: number) {
  return JSON.parse((await cluster.request(cluster.url(number, gid), '/v1/status')).body)
}

test("the README's commands leave a cluster of three machines that has its key", async () => {
  assert.is(await shardctl(0, 'get', 'greeting'), 'hello')
  for (const number of [1, 2, 3]) assert.is(await stateOf(number), 'active')
})

test("the chart's check refuses to do without a machine in service", async () => {
  const check = (...numbers: number[]) => {
    const keep = numbers.map(number => `${cluster.host(number)}:${cluster.basePort}`)
    return checkScale(['--keep', keep.join(), '--secret-file', cluster.secretFile])
  }
  assert.is((await check(1, 2, 3)).code, 0)
  assert.match((await check(1, 2)).text, `shardctl machine decommission ${cluster.host(3)} --wait`)
})

test('a drained machine may reboot, and a second one may not', async () => {
  assert.match(await shardctl(0, 'machine', 'drain', cluster.host(1)), 'is safe to reboot')
  for (const gid of [0, 1]) assert.is.not((await statusAt(1, gid)).role, 'leader')
  assert.match(await shardctl(0, 'machine', 'list'), 'active, drained for')
  const second = await shardctl(1, 'machine', 'drain', cluster.host(2), '--timeout', '3')
  assert.match(second, 'must not stop')
  // The newer period replaces the older, and once it has expired the next machine may go.
  await shardctl(0, 'machine', 'drain', cluster.host(1), '--for', '1s')
  assert.match(await shardctl(0, 'machine', 'drain', cluster.host(2)), 'is safe to reboot')
  for (const gid of [0, 1]) assert.not.ok((await statusAt(1, gid)).isDraining)
  await shardctl(0, 'machine', 'drain', cluster.host(2), '--undo')
  assert.match(await shardctl(4, 'machine', 'decommission', cluster.host(1)), 'add a machine')
})

test("the dashboard's drain also moves leadership, and refuses a second machine", async () => {
  const { machines } = await cluster.untilFleet('the machines are known', () => true)
  const host = machines.find(({ services }) => services.includes('dashboard'))
  const pages = new Pages({
    url: cluster.url(cluster.numberOf(host), 'dashboard'),
    token: cluster.token,
  })
  const pathOf = (number: number, period: string) =>
    `/reconfigure/machines?op=drain&name=${cluster.host(number)}&for=${period}`
  const drain = (number: number, period: string) => pages.submit(pathOf(number, period))
  // Once one machine is drained, the preview for a second offers no form.
  let drainSecond = null
  const isOpen = async () => {
    drainSecond = await pages.open(pathOf(1, '5min')).catch(() => null)
    return drainSecond !== null
  }
  await until('machine 1 may be drained', isOpen, PATIENCE_MS)
  const first = (await statusAt(2, 1)).role === 'leader' ? 2 : 3
  // On a slow machine the handover may take longer than the dashboard waits.
  const isDrained = async () => (await drain(first, '5min').catch(() => null))?.status === 303
  await until('the drain succeeds', isDrained, PATIENCE_MS)
  for (const gid of [0, 1]) {
    const { role, isDraining } = await statusAt(first, gid)
    assert.ok(isDraining && role !== 'leader', `group ${gid}: ${role}`)
  }
  const second = await drainSecond()
  assert.is(second.status, 409)
  assert.match(second.body, 'must not stop')
  assert.is((await drain(first, '0')).status, 303)
  assert.not.ok((await statusAt(first, 1)).isDraining)
})

test('one recover brings the cluster back from one machine', async () => {
  const clerk = cluster.clerk()
  for (const key of KEYS) await clerk.put(key, key)
  for (const gid of [0, 1]) {
    const all = await Promise.all([1, 2, 3].map(number => statusAt(number, gid)))
    const decided = Math.max(...all.map(({ slots }) => slots.decided))
    await until(
      'the survivor has all',
      async () => (await statusAt(3, gid)).slots.applied >= decided,
      PATIENCE_MS,
    )
  }
  for (const number of [1, 2]) await cluster.kill(number)
  for (const gid of [0, 1])
    await until('the survivor has no leader', async () => !(await statusAt(3, gid)).isReady)

  const preview = await shardctl(2, 'recover')
  assert.match(preview, 'in this order: the shardmasters, group 1.')
  assert.match(preview, `Switch off first: machine ${cluster.host(1)}, machine ${cluster.host(2)}.`)
  assert.not.match(preview, /LOST: shard|marked as lost/)
  const result = await shardctl(0, 'recover', '--yes')
  assert.match(result, /available again.*2 new machines.*repair resume.*machine decommission/s)
  await assertKeys()
  assert.match(await shardctl(2, 'recover', '--yes'), 'nothing is lost')
  const health = await shardctl(1, 'health')
  assert.match(health, 'keep it switched off')
  assert.not.match(health, /with its data directory|start the machine/)
})

test('a decommission can be undone until the machine is retired', async () => {
  for (const number of [4, 5]) cluster.start(number)
  await cluster.untilFleet('both are admitted', ({ machines }) => machines.length === 5)
  const order = ['machine', 'decommission', cluster.host(3)]
  assert.match(await shardctl(0, ...order), /moves to.*nothing moves until shardctl repair resume/s)
  assert.is(await stateOf(3), 'decommissioning')
  await shardctl(0, ...order, '--undo')
  assert.is(await stateOf(3), 'active')
})

test('the controller rebuilds from one voter of three, and the lost machines are retired', async () => {
  await shardctl(0, 'repair', 'resume')
  for (const flags of [[], ['--wait']]) {
    for (const number of [1, 2])
      await shardctl(0, 'machine', 'decommission', cluster.host(number), ...flags)
  }
  await cluster.fullStrength()
  await assertKeys()
  assert.equal([await stateOf(1), await stateOf(2)], ['retired', 'retired'])
  assert.match(await shardctl(4, 'machine', 'decommission', cluster.host(1), '--undo'), 'retired')
  assert.match(await shardctl(0, 'repair', 'status', '--limit', '100'), /decommission +controller/)
})

test.run()
