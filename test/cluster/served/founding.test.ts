// `shardctl create` on real machines: a founding that is disturbed, and one after a total loss.

import { existsSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('creating a cluster')
const KEYS = Array.from({ length: 30 }, (_, at) => `key-${at}`)
let cluster: ServedCluster
let firstId = ''
let token = ''
let hasFailed = false

prepare(test, async () => {
  cluster = await ServedCluster.init()
})
test.after(() => cluster?.stop())

function step(name: string, work: () => Promise<void>): void {
  test(name, async () => {
    assert.not(hasFailed, 'an earlier step failed')
    await work().catch(error => {
      hasFailed = true
      console.log(cluster.report())
      throw error
    })
  })
}

const create = (...flags: string[]) => runShardctl([...cluster.access, 'create', ...flags])
const at = (name: string): string => join(cluster.folder, name)
const hasAgent = (number: number): boolean =>
  existsSync(join(cluster.home(number), 'data/agent.json'))

async function assertRefused(): Promise<void> {
  const { code, err } = await create('--wait-seconds', '180')
  assert.match(err, `has data of cluster ${firstId}`)
  assert.is(code, 4)
}

async function assertRestored(): Promise<void> {
  const clerk = cluster.clerk({ token })
  for (const key of KEYS) assert.is((await clerk.get(key))?.value.toString(), key)
}

step('nothing is founded while a machine cannot be asked', async () => {
  for (const number of [1, 2]) cluster.start(number)
  for (const number of [1, 2]) await cluster.untilUnready(number, 'it cannot ask')
  const { code, err } = await create('--wait-seconds', '0')
  assert.match(err, cluster.url(3, 'agent'))
  assert.equal([code, hasAgent(1), hasAgent(2)], [3, false, false])
})

step('concurrent runs resume one that ended early, after a restart and a lost volume', async () => {
  cluster.start(3)
  await cluster.untilUnready(1, 'run shardctl create')
  const { err } = await create('--shards', '6', '--wait-seconds', '0')
  firstId = /starting cluster (\S+)/.exec(err)?.[1] ?? assert.unreachable(err)
  await cluster.wipe(1)
  cluster.start(1)
  await cluster.reboot(2)
  const runs = cluster.founders.map(number =>
    create('--json', '--wait-seconds', '180', '--shardmasters', cluster.url(number, 'api')),
  )
  const results = await Promise.all(runs)
  const winners = results.filter(({ err }) => !err.includes('created already'))
  assert.ok(winners.length > 0)
  for (const { code, out, err } of winners) {
    assert.is(code, 0, err)
    assert.equal(JSON.parse(out), { cluster: firstId, machines: 3, groups: 1, shards: 6 })
  }
  const clerk = cluster.clerk()
  for (const key of KEYS) await clerk.put(key, key)
  assert.ok((await cluster.fullStrength()).balancer.isOn)
  await assertRefused()
})

step('blank machines neither join nor replace a cluster of which one volume is left', async () => {
  const args = ['token', 'create', 'app', '--role', 'reader', '--json']
  token = JSON.parse((await runShardctl([...cluster.access, ...args])).out).token
  await cluster.shardctl('backup', at('backup'))
  await Promise.all([cluster.wipe(1), cluster.wipe(2), cluster.kill(3)])
  await cluster.startAll()
  await cluster.untilUnready(1, 'once its shardmasters have a majority')
  await assertRefused()
  const survivor = [...cluster.access, '--shardmasters', cluster.url(3, 'api'), '--timeout', '1']
  for (const command of ['status', 'health'])
    await until(`${command} names both empty volumes`, async () => {
      const { out } = await runShardctl([...survivor, command])
      return `${out}`.match(/empty volume and waits for a cluster/g)?.length === 2
    })
})

step('with all volumes lost, the machines found nothing', async () => {
  await cluster.kill(3)
  renameSync(cluster.home(3), at('old-volume'))
  cluster.start(3)
  for (const number of cluster.founders) await cluster.untilUnready(number, 'run shardctl create')
  assert.not(cluster.founders.some(hasAgent))
})

step('create and restore bring back every key and token', async () => {
  assert.not.match(await cluster.shardctl('create'), firstId)
  await cluster.shardctl('restore', at('backup'))
  await until(
    'the token works',
    () =>
      assertRestored().then(
        () => true,
        () => false,
      ),
    PATIENCE_MS,
  )
})

step('an old volume that returns is refused, and changes nothing', async () => {
  const before = await cluster.fullStrength()
  await cluster.wipe(3)
  renameSync(at('old-volume'), cluster.home(3))
  cluster.start(3)
  await cluster.untilUnready(3, `this data is of cluster ${firstId}`)
  await until('it runs nothing', () => cluster.children(3).length === 0, PATIENCE_MS)
  const { revision, applicants } = await cluster.shardmasters.machines()
  assert.equal([revision, applicants], [before.revision, []])
  assert.ok(existsSync(join(cluster.home(3), 'data/kv1')))
  await assertRestored()
})

step("the agent's port sends a client to the API port", async () => {
  const { body } = await cluster.request(cluster.url(1, 'agent'), '/v1/config')
  assert.match(String(body), `clients use ${cluster.basePort + 100}`)
})

test.run()
