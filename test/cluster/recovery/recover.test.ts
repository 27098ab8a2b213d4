// Two of three disks are lost: the survivor serves again by one command, and new disks join it.

import { existsSync, renameSync, rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type ClusterNode, TestCluster, TOKEN, until } from '../../support/cluster/cluster.ts'
import { runShardctl, type Said } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('recovering a group')
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3] })
})
test.after(() => cluster?.stop())

/** Written while the survivor is down. */
const MISSED = Array.from({ length: 20 }, (_, at) => `missed/${at}`)

const textOf = ({ out, err }: Said) => `${out}${err}`
/** Its requests may take long on a slow machine. */
const shardctl = (args: readonly string[], input: Uint8Array | null = null) =>
  runShardctl(['--timeout', '60', ...args], cluster.shardctlEnv, input)
const recover = (...flags: readonly string[]) => shardctl(['recover', '1', ...flags])

async function decidedAt({ name }: ClusterNode): Promise<number> {
  let decided: number | undefined
  await until(`the status of ${name}`, async () => {
    decided = (await cluster.status(name))?.slots.decided
    return decided !== undefined
  })
  return Number(decided)
}

/** A report leaves out a node that is slow to respond, so this waits for one that has the text. */
async function reports(command: string, text: string): Promise<void> {
  let said = ''
  await until(`${command} says "${text}"`, async () => {
    said = textOf(await shardctl([command]))
    return said.includes(text)
  }).catch(() => assert.match(said, text))
}

test('recovery is refused while a majority is alive', async () => {
  const said = await recover('--yes')
  assert.match(textOf(said), '3 of 3 replicas are reachable: nothing is lost')
  assert.is(said.code, 2)
})

test('the survivor serves again, and new disks get their votes', async () => {
  const [one, two, three] = cluster.group(1) as [ClusterNode, ClusterNode, ClusterNode]
  const clerk = cluster.clerk(30_000)
  for (let key = 0; key < 20; key++) await clerk.put(`key${key}`, `value ${key}`)
  // A follower whose vote is not needed is told later, and what it lacks then is lost with the others.
  const decided = Math.max(...(await Promise.all([one, two, three].map(decidedAt))))
  await until('the one that is left has them all', async () => (await decidedAt(three)) >= decided)
  // It may know a decision before it has written the slot. An orderly stop finishes the write.
  await cluster.kill(three.name, 'SIGTERM')
  for (const key of MISSED) await clerk.put(key, 'acknowledged')
  for (const { name } of [one, two]) await cluster.kill(name)
  cluster.restart(three.name)
  rmSync(one.folder, { recursive: true })
  renameSync(two.folder, `${two.folder}.lost`)
  // The shardmasters must have missed the majority for a while, or it may only be late.
  let plan = ''
  await until('it may go on', async () => {
    const status = await cluster.status(three.name)
    if (status === null) return false
    const query = new URLSearchParams({ formation: status.formation, dryRun: 'true' })
    const init = { method: 'POST', headers: { authorization: `Bearer ${TOKEN}` } }
    const response = await fetch(`${three.url}/v1/recover?${query}`, init)
    await response.arrayBuffer()
    return response.ok
  })
  plan = textOf(await recover())
  assert.match(plan, '2 of 3 replicas of group 1 are unreachable')
  const recovering = recover('--yes')
  let early: Said | undefined
  void recovering.then(said => {
    early = said
  })
  await until('it ends', () => early !== undefined || !three.isRunning)
  assert.not(three.isRunning, early && `${textOf(early)}\n${three.output}`)
  cluster.restart(three.name)
  const said = await recovering
  assert.is(said.code, 0, textOf(said))
  assert.is((await clerk.get('key19'))?.value.toString(), 'value 19')
  for (const { name } of [one, two]) cluster.restart(name)
  await cluster.ready()
  await reports('members', 'group 1: 3 of 3 vote: 1 more may fail')
  assert.match(textOf(await shardctl(['history'])), 'recovered from 1/2')
})

test('a disk that comes back is quarantined with an alert, and its writes can be imported', async () => {
  const [, two] = cluster.group(1) as [ClusterNode, ClusterNode]
  await cluster.kill(two.name)
  rmSync(two.folder, { recursive: true })
  renameSync(`${two.folder}.lost`, two.folder)
  cluster.restart(two.name)
  await until('it ends', () => !two.isRunning)
  assert.match(two.output, 'writes may be lost: its group was recovered with a different log')
  assert.not.ok(existsSync(`${two.folder}/identity.json`))
  cluster.restart(two.name)
  await cluster.ready()
  const clerk = cluster.clerk()
  assert.is((await clerk.get('key19'))?.value.toString(), 'value 19')
  assert.is(await clerk.count({ prefix: 'missed/' }), 0)

  await until('health reports the lost writes first, as critical', async () => {
    const { status, findings } = JSON.parse(String((await shardctl(['health', '--json'])).out))
    return status === 'critical' && findings[0].condition === 'ShardglassWritesMayBeLost'
  })
  const [dir] = (await cluster.status(two.name)).disk.lostWrites
  await reports('status', dir)
  const exported = await runShardctl(['export', 'missed/', '--dir', dir], {})
  const imported = await shardctl(['import', '-'], exported.out)
  assert.is(imported.code, 0, exported.err + imported.err)
  assert.is(await clerk.count({ prefix: 'missed/' }), MISSED.length)
  rmSync(dir, { recursive: true })
  assert.equal((await cluster.status(two.name)).disk.lostWrites, [])
})

test('a surviving leader that has not yet missed its majority gives a preview', async () => {
  const leader = await cluster.leader(0)
  const others = cluster.group(0).filter(node => node !== leader)
  await Promise.all(others.map(({ name }) => cluster.kill(name)))
  const said = await shardctl(['recover'])
  assert.is(said.code, 2, textOf(said))
  assert.match(textOf(said), 'in this order: the shardmasters')
})

test.run()
