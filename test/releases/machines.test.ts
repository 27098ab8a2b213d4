// An earlier release makes and runs machines under `serve`. This one takes over their volumes, one
// machine at a time, and hands them back. They are written anew each time, because certificates expire.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { RULES } from '../../server/base/rules.ts'
import { ROOT } from '../support/cluster/child.ts'
import { until } from '../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../support/cluster/served.ts'
import { Writers } from '../support/cluster/writers.ts'
import { CLUSTER_VERSION, releaseRoot, releasesSince } from '../support/releases/releases.ts'

const test = suite('machines of earlier releases')
const MACHINES = [1, 2, 3]
const GIDS = [1, 2]

// A rolling upgrade starts at cluster version 6.
for (const release of releasesSince(6)) {
  const old = releaseRoot(release)
  let cluster: ServedCluster
  let clerk: ReturnType<ServedCluster['clerk']>
  let before: unknown
  let writers: Writers
  let writes = 0
  let hasFailed = false

  test.after(() => Promise.allSettled([writers?.stop(), cluster?.stop()]))

  /** Each builds on those before it. */
  const step = (name: string, work: () => Promise<void>) =>
    test(`${release}: ${name}`, async () => {
      assert.not(hasFailed, 'an earlier step failed')
      await work().catch(cause => {
        hasFailed = true
        throw new Error(`${cause}\n${cluster?.report()}`, { cause })
      })
    })

  /** What would differ if a machine were admitted anew, or a replica moved or rebuilt. */
  async function placement() {
    const { machines } = await cluster.fullStrength(GIDS)
    return machines.map(({ id, name, replicas, services, last }) => ({
      ...{ id, name, services },
      seats: replicas.map(({ gid, replica, since }) => [gid, replica, since]),
      directories: last.replicas.map(({ observed }) => observed.incarnation).sort(),
    }))
  }

  async function write(): Promise<void> {
    writes += 1
    assert.is((await clerk.add('writes')).value, writes)
  }

  async function restartFrom(root: string, number: number): Promise<void> {
    const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    assert.is(await cluster.shutDown(number), 0)
    await write()
    cluster.root = root
    cluster.start(number)
    await cluster.untilFleet(`machine ${number} runs ${version}`, ({ machines }) =>
      machines.some(
        one => cluster.numberOf(one) === number && one.last?.version.startsWith(version),
      ),
    )
    await cluster.fullStrength(GIDS)
  }

  step('it makes the machines and runs them', async () => {
    cluster = await ServedCluster.start({ root: old, groups: GIDS.length })
    before = await placement()
    clerk = cluster.clerk()
    await write()
    await until(
      'its newest cluster version',
      async () => (await cluster.shardmasters.upgrade()).rules === CLUSTER_VERSION[release],
      PATIENCE_MS,
    )
  })

  step('all machines are upgraded and rolled back under load', async () => {
    writers = new Writers(cluster.routingClerk(), 2)
    await restartFrom(ROOT, 1)
    await until(
      'a shardmaster of that release confirms a token at every replica',
      async () => {
        const body = JSON.stringify({ name: `token${Date.now()}`, role: 'reader' })
        const headers = {
          authorization: `Bearer ${cluster.token}`,
          'content-type': 'application/json',
        }
        const answer = await cluster.request(cluster.url(2, 0), '/v1/tokens', {
          method: 'POST',
          headers,
          body,
        })
        return answer.status === 200 && JSON.parse(answer.body).unconfirmed.length === 0
      },
      PATIENCE_MS,
    )
    for (const number of MACHINES.slice(1)) await restartFrom(ROOT, number)
    for (const number of MACHINES) await restartFrom(old, number)
  })

  step('all are upgraded, and keep their ids, replicas and directories', async () => {
    for (const number of MACHINES) await restartFrom(ROOT, number)
    await until(
      'the newest cluster version',
      async () => {
        const { rules, waitsFor } = await cluster.shardmasters.upgrade()
        if (rules === RULES.length - 1) return true
        if (waitsFor.length === 0) await cluster.shardmasters.finishUpgrade([])
        return false
      },
      PATIENCE_MS,
    )
    await write()
    assert.equal(await placement(), before)
    await writers.stop()
    assert.equal([writers.unknown, writers.refused, await writers.check()], [0, 0, []])
  })

  step('a machine is added, and the token and the CA stay', async () => {
    const { token, ca } = cluster
    cluster.start(4)
    await cluster.untilFleet('machine 4 is admitted', ({ machines }) => machines.length === 4)
    assert.equal([cluster.token, cluster.ca], [token, ca])
    assert.is(await cluster.shardctl('get', 'writes'), String(writes))
  })
}

test.run()
