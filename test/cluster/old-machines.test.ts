// In a cluster without agents, replaced machines and copied folders come back while the rightful
// replica is down. None of them gets its seat, and each is named in a log.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../../ops/machine/local/ports.ts'
import { placesOf } from '../../server/shardmaster/config/config.ts'
import { built, Child } from '../support/cluster/child.ts'
import { TestCluster, until } from '../support/cluster/cluster.ts'
import { replaced } from '../support/cluster/replaced.ts'
import { nodeProgram } from '../support/cluster/topology.ts'
import { prepare } from '../support/prepare.ts'

const test = suite('old machines')
const STRAY = 'not promoting a learner that is not at'
const others = []
let cluster: TestCluster

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3], shardmasters: 1 })
})
test.after.each(() => Promise.all(others.splice(0).map(child => child.kill())))
test.after(() => cluster?.stop())

const logs = () => ['kv1-0', 'kv1-1'].map(name => cluster.node(name).output).join('')
const lineOf = (...parts) =>
  logs()
    .split('\n')
    .find(line => parts.every(part => line.includes(part)))

/** Stops the rightful replica, lets `start` run another in its place, and brings the first back. */
async function assertKeepsSeat(name, start) {
  const { incarnation } = await cluster.status(name)
  await cluster.kill(name)
  const known = logs().split(STRAY).length
  others.push(start())
  await until('the leader names the stray', () => logs().split(STRAY).length > known)
  // A voter is replaced after 10 s of silence, once the learner has kept up for a second.
  await until('the seat is long overdue', async () => {
    const { members } = await cluster.status((await cluster.leader(1)).name)
    assert.is(members[2].incarnation, incarnation)
    return members[2].silentMicros > 13e6
  })
  cluster.restart(name)
  await cluster.ready([name])
  const config = await cluster.shardmasters().query()
  assert.is(placesOf(config, 1)[2], cluster.node(name).url)
}

test('a copy of a folder that runs elsewhere gets no vote while the original is down', async () => {
  const original = cluster.node('kv1-2')
  const [port] = await freePorts(1)
  const flags = ['--listen', `127.0.0.1:${port}`, '--data', join(cluster.folder, 'copy')]
  const command = built(nodeProgram(1), [
    ...original.fields.args,
    ...flags,
    '--advertise',
    original.url,
  ])
  await assertKeepsSeat('kv1-2', () => new Child('copy').run(command))
  assert.ok(lineOf(STRAY, '1/2', original.url), logs())
  await until('the copy is rejected', () => lineOf('rejected a stray process', '1/2') !== undefined)
  await until('the copy says so', () => others[0].output.includes('stop this one'))
})

test('a machine that was replaced does not take its seat back while its successor is down', async () => {
  const fourth = cluster.node(await replaced(cluster, 'kv1-2', cluster.shardmasterUrls))
  await until('it has saved its address', () => fourth.output.includes('address is registered'))
  const fifth = await replaced(cluster, fourth.name, cluster.shardmasterUrls)
  await assertKeepsSeat(fifth, () => {
    fourth.start()
    return fourth
  })
  const why = `this replica was replaced by the one at ${cluster.node(fifth).url}`
  assert.match(fourth.output, why)
  const readiness = await fetch(`${fourth.url}/readyz`)
  assert.is(readiness.status, 503)
  assert.match(await readiness.text(), why)
})

test.run()
