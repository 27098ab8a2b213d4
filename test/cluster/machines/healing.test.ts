// Four machines under client load, which reboot, die and come back while nobody types a command.

import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { until } from '../../support/cluster/cluster.ts'
import { callFromNewClerks } from '../../support/cluster/new-clerks.ts'
import { PATIENCE_MS, type ServedCluster } from '../../support/cluster/served.ts'
import { servedSteps, votersIn } from '../../support/cluster/served-steps.ts'
import { isFullSize, sized } from '../../support/size.ts'

const GIDS = sized([1], [1, 2])
const steps = servedSteps('a cluster that heals itself', { machines: 4, groups: GIDS.length })
const ALL = [1, 2, 3, 4]
const LONG_MS = 3_600_000
/** The machine that dies, and what it had. */
let dead = { number: 0, replicas: [] }

function hostOf(cluster: ServedCluster, view, service: string): number {
  return cluster.numberOf(view.machines.find(({ services }) => services.includes(service)))
}

/** The replicas' directories on a machine, in use or not. */
function directoriesOn(cluster: ServedCluster, number: number): readonly string[] {
  const data = join(cluster.home(number), 'data')
  const isReplica = (name: string): boolean => /^(kv\d+|shardmaster)/.test(name)
  return readdirSync(data).flatMap(name => {
    if (!['set-aside', 'kept', 'deleting'].includes(name)) return isReplica(name) ? [name] : []
    return readdirSync(join(data, name)).map(inner => `${name}/${inner}`)
  })
}

async function untilServed(cluster: ServedCluster, url: string, path: string): Promise<string> {
  let answer = null
  const isServed = async (): Promise<boolean> => {
    answer = await cluster.request(url, path)
    return answer.status === 200
  }
  await cluster.untilFleet(`${url}${path} responds`, isServed)
  return `${answer.body}`
}

// The number of connections that the Clerks open is not checked here. That count
// depends on the machine's speed, so server/tls/slow-nodes.test.ts bounds it in virtual time.
steps.add('many new Clerks at once are all served', async cluster => {
  assert.equal(await callFromNewClerks(sized(30, 100), () => cluster.routingClerk()), [])
})

if (isFullSize) {
  steps.add('a reboot of one machine, or of all, moves nothing', async cluster => {
    const before = await cluster.fullStrength(GIDS)
    const places = view =>
      view.machines.map(({ id, replicas, services }) => [id, replicas, services])
    await cluster.kill(2)
    await cluster.untilFleet('the controller waits for the machine', ({ work }) =>
      work.some(({ purpose, reason }) => purpose === 'repair' && reason.includes(cluster.host(2))),
    )
    cluster.start(2)
    await cluster.fullStrength(GIDS)
    await Promise.all(ALL.map(number => cluster.kill(number)))
    for (const number of ALL) cluster.start(number)
    const after = await cluster.fullStrength(GIDS)
    assert.equal(places(after), places(before))
    assert.equal(votersIn(after), votersIn(before))
  })
}

steps.add(
  'when the machine with the dashboard dies, all it ran is restored elsewhere',
  async cluster => {
    const before = await cluster.fullStrength(GIDS)
    const number = hostOf(cluster, before, 'dashboard')
    const { replicas } = before.machines.find(one => cluster.numberOf(one) === number).last
    dead = { number, replicas }
    assert.is(hostOf(cluster, before, 'archive'), number)
    assert.ok([0, 1].every(gid => replicas.some(one => one.gid === gid)))
    const survivors = ALL.filter(other => other !== number)
    const pids = survivors.flatMap(other => cluster.children(other))
    await cluster.repairAfter(5_000)
    await cluster.kill(number)
    const after = await cluster.fullStrength(GIDS)
    await cluster.repairAfter(LONG_MS)
    assert.is(votersIn(after).length, 3 * (GIDS.length + 1))
    assert.not.match(await cluster.shardctl('members'), cluster.host(number))
    await untilServed(
      cluster,
      cluster.url(hostOf(cluster, after, 'dashboard'), 'dashboard'),
      '/login',
    )
    const others = before.machines.filter(one => cluster.numberOf(one) !== number)
    const archive = cluster.url(hostOf(cluster, { machines: others }, 'archive'), 'archive')
    await cluster.untilFleet('all groups are traced again', async () => {
      const answers = await Promise.all(
        GIDS.map(gid => cluster.request(archive, `/v1/instances?gid=${gid}&limit=1`)),
      )
      return answers.every(
        ({ status, body }) => status === 200 && JSON.parse(body).instances.length,
      )
    })
    const now = survivors.flatMap(other => cluster.children(other))
    assert.equal(
      pids.filter(pid => !now.includes(pid)),
      [],
      'no process was restarted',
    )
  },
)

steps.add('the dead machine boots, takes no seat back, and deletes its old data', async cluster => {
  const { number, replicas: old } = dead
  cluster.start(number)
  await cluster.untilFleet('its old replicas are forgotten', view => {
    const voters = votersIn(view).join()
    for (const { observed } of old) assert.not.match(voters, observed.incarnation)
    const { replicas } = view.machines.find(one => cluster.numberOf(one) === number)
    return !replicas.some(one =>
      old.some(({ gid, since }) => one.gid === gid && one.since === since),
    )
  })
  const isOld = (name: string): boolean =>
    name.includes('shardmaster') ||
    old.some(({ gid, since }) => name.includes(`kv${gid}-${since}-`))
  await until(
    'its old data is gone',
    () => !directoriesOn(cluster, number).some(isOld),
    PATIENCE_MS,
  )
})

steps.add('programs and bookmarks that name its old ports keep working', async cluster => {
  const { number } = dead
  await untilServed(cluster, cluster.url(number, 'dashboard'), '/login')
  await cluster.routingClerk({ shardmasters: [cluster.url(number, 0)] }).put('forwarded', 'yes')
  assert.is(await untilServed(cluster, cluster.url(number, 1), '/v1/kv/forwarded'), 'yes')
  assert.is((await cluster.request(cluster.url(number, 0), '/v1/status')).status, 503)
})

if (isFullSize) {
  steps.add('a group is added by one command, and cleaned up when it has left', async cluster => {
    const hasGroup = (number: number): boolean =>
      directoriesOn(cluster, number).some(name => name.includes('kv3'))
    await cluster.shardctl('group', 'add')
    await cluster.fullStrength([...GIDS, 3])
    await cluster.untilFleet('group 3 holds data', ({ machines }) =>
      machines.some(({ last }) => last?.replicas.some(one => one.gid === 3 && one.observed?.bytes)),
    )
    await cluster.shardmasters.leave(3)
    await cluster.repairAfter(10_000)
    await cluster.untilFleet('group 3 is forgotten, and the controller at rest', view => {
      const isListed = view.machines.some(({ replicas }) => replicas.some(({ gid }) => gid === 3))
      return !isListed && view.work.length === 0
    })
    await until('its data is gone', () => !ALL.some(hasGroup), PATIENCE_MS)
    await cluster.fullStrength(GIDS)
  })
}

steps.run()
