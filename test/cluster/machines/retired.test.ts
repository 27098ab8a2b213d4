// A retired machine: nothing waits for it, and its data can rescue a group.

import fs from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('a retired machine')
let cluster: ServedCluster
let hasFailed = false

prepare(test, async () => {
  cluster = await ServedCluster.start()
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

const shardctl = (...args: string[]) => cluster.shardctl('--timeout', '120', ...args)
/** For a command that reports a slow machine as a failure, and may be repeated. */
const untilSucceeds = (...args: string[]) =>
  until(
    args.join(' '),
    () =>
      shardctl(...args).then(
        () => true,
        () => false,
      ),
    PATIENCE_MS,
  )

function untilIs(number: number, wanted: string) {
  return cluster.untilFleet(`machine ${number} is ${wanted}`, ({ machines }) =>
    machines.some(({ name, state }) => name === cluster.host(number) && state === wanted),
  )
}

async function statusAt(number: number) {
  const answer = await cluster.request(cluster.url(number, 1), '/v1/status')
  return answer.status === 200 ? JSON.parse(answer.body) : null
}

step('a dead machine is decommissioned, and another takes its replicas', async () => {
  await cluster.clerk().put('kept', 'yes')
  const statuses = await Promise.all([1, 2, 3].map(statusAt))
  const decided = Math.max(...statuses.map(({ slots }) => slots.decided))
  await until(
    'the key is on machine 3',
    async () => (await statusAt(3)).slots.durable >= decided,
    PATIENCE_MS,
  )
  await cluster.kill(3)
  cluster.start(4)
  await untilIs(4, 'active')
  await shardctl('machine', 'decommission', cluster.host(3), '--yes')
  await untilIs(3, 'retired')
  await cluster.fullStrength()
})

step('a revocation does not wait for it', async () => {
  await shardctl('token', 'create', 'brief', '--role', 'reader')
  await untilSucceeds('token', 'revoke', 'brief')
})

step('replicas that run empty follow it after a recovery, with no restart by hand', async () => {
  const others = [1, 2, 4]
  await Promise.all(others.map(number => cluster.kill(number)))
  for (const number of others) {
    fs.rmSync(join(cluster.home(number), 'data/kv1'), { recursive: true })
    cluster.start(number)
  }
  cluster.start(3)
  const each = condition => async () => (await Promise.all(others.map(statusAt))).every(condition)
  await until(
    'they run empty',
    each(status => status?.role === 'forming'),
    PATIENCE_MS,
  )
  await shardctl('recover', '--readmit', cluster.host(3), '--yes')
  await shardctl('recover', '1', '--yes')
  await until(
    'they have the data',
    each(status => status?.slots.applied > 0),
    PATIENCE_MS,
  )
  assert.is(String((await cluster.clerk().get('kept'))?.value), 'yes')
})

test.run()
