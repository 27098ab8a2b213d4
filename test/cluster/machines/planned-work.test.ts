// A round of planned work under client load, done as the manual says. It makes no incident.

import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { statesOutage } from '../../../ops/monitoring/health/ranking.ts'
import { Pages, timelineText } from '../../lab/incidents/dashboard.ts'
import { until } from '../../support/cluster/cluster.ts'
import { PATIENCE_MS, ServedCluster } from '../../support/cluster/served.ts'
import { stepsUnderLoad } from '../../support/cluster/served-steps.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'

const ALL = [1, 2, 3, 4]
let pages: Pages
let startedAt = 0

const steps = stepsUnderLoad('planned work', async () => {
  const cluster = await ServedCluster.start({ machines: ALL.length })
  pages = new Pages({ url: cluster.url(1, 'dashboard'), token: cluster.token })
  await untilGood()
  startedAt = Date.now()
  return cluster
})

/** Waits for a check that began after now, and found nothing. */
async function untilGood(): Promise<void> {
  const since = Date.now()
  const isGood = async (): Promise<boolean> => {
    const overview = await pages.json('/overview.json').catch(() => null)
    return overview?.verdict.status === 'good' && overview.verdict.at > since
  }
  await until('the dashboard finds nothing wrong', isGood, PATIENCE_MS)
}

async function untilReady(cluster: ServedCluster, number: number): Promise<void> {
  const isReady = async (): Promise<boolean> =>
    (await cluster.request(cluster.url(number, 'agent'), '/readyz/rollout')).status === 200
  await until(`machine ${number} is ready`, isReady, PATIENCE_MS)
}

async function restart(cluster: ServedCluster, number: number): Promise<void> {
  assert.is(await cluster.shutDown(number), 0)
  cluster.start(number)
}

function shardctl(cluster: ServedCluster, ...args: readonly string[]): Promise<string> {
  return cluster.shardctl('--timeout', '180', ...args)
}

async function health(cluster: ServedCluster) {
  const { code, out } = await runShardctl([...cluster.access, 'health'])
  return { code, text: String(out) }
}

steps.add('each machine in turn is drained and restarted', async cluster => {
  for (const number of ALL) {
    await shardctl(cluster, 'machine', 'drain', cluster.host(number))
    await restart(cluster, number)
    await untilReady(cluster, number)
    await shardctl(cluster, 'machine', 'drain', cluster.host(number), '--undo')
  }
})

steps.add(
  'shardctl health is good while a drained machine is down, but exits with 1',
  async cluster => {
    await shardctl(cluster, 'machine', 'drain', cluster.host(3))
    assert.is(await cluster.shutDown(3), 0)
    const isNoted = async (): Promise<boolean> => {
      const { code, text } = await health(cluster)
      assert.is.not(code, 0, text)
      return /^Good: .*\nNote: Machine \S+ is drained, and down/.test(text)
    }
    await until('it notes the maintenance', isNoted, PATIENCE_MS)
    cluster.start(3)
    await untilReady(cluster, 3)
    await shardctl(cluster, 'machine', 'drain', cluster.host(3), '--undo')
  },
)

steps.add('a machine is decommissioned, booted and readmitted', async cluster => {
  const name = cluster.host(2)
  await shardctl(cluster, 'machine', 'decommission', name, '--wait', '--yes')
  await restart(cluster, 2)
  await until('it is refused', () => cluster.agent(2).output.includes('is retired'), PATIENCE_MS)
  await shardctl(cluster, 'machine', 'readmit', name)
  await untilReady(cluster, 2)
  await cluster.fullStrength()
})

steps.add('a group is added and removed', async cluster => {
  await shardctl(cluster, 'group', 'add', '2', '--wait')
  await shardctl(cluster, 'leave', '2', '--wait')
})

steps.add('a backup is made', async cluster => {
  await shardctl(cluster, 'backup', join(cluster.folder, 'backup'))
})

steps.add('the timeline has the work, and no incident or warning', async cluster => {
  // The controller gives the readmitted machine its share.
  await cluster.untilFleet('the controller rests', ({ machines, work }) => {
    const loads = machines.map(({ replicas }) => replicas.length)
    return (
      work.every(({ state }) => state === 'waiting') && Math.max(...loads) - Math.min(...loads) < 2
    )
  })
  const isCollected = async (): Promise<boolean> =>
    (await pages.events()).some(
      ({ text, isResolved }) => text.includes('is retired:') && isResolved,
    )
  await until('the advice to switch the machine off has ended', isCollected, PATIENCE_MS)
  await untilGood()
  assert.not.match(await pages.text('/overview'), 'switch it off')
  assert.equal((await pages.json('/timeline.json')).incidents, [])
  const events = await pages.events(startedAt)
  // One probe can time out on any busy machine. A second in a row would be an incident.
  const warnings = events.filter(
    ({ kind, level, isResolved }) => level !== 'note' && kind !== 'outage' && !isResolved,
  )
  assert.is(timelineText(warnings), 'no events')
  const work = ['is drained', 'restarted', 'is readmitted', 'leave of group 2', 'A backup was made']
  for (const text of work) assert.match(timelineText(events), text)
})

steps.add('a rolling restart without drains makes no incident either', async cluster => {
  for (const number of ALL) {
    await restart(cluster, number)
    await untilReady(cluster, number)
  }
  await untilGood()
  assert.equal((await pages.json('/timeline.json')).incidents, [])
})

steps.add('a lost quorum leads both verdicts, and is the only incident', async cluster => {
  const { machines } = await cluster.fullStrength()
  const holders = machines.filter(({ replicas }) => replicas.some(({ gid }) => gid === 1))
  const survivor = machines.find(({ services }) => services.includes('dashboard'))
  const victims = holders.filter(one => one !== survivor).slice(0, 2)
  pages = new Pages({
    url: cluster.url(cluster.numberOf(survivor), 'dashboard'),
    token: cluster.token,
  })
  cluster.address = cluster.url(cluster.numberOf(survivor), 'api')
  await Promise.all(victims.map(one => cluster.kill(cluster.numberOf(one))))
  const isAgreed = async (): Promise<boolean> => {
    const printed = (await health(cluster)).text
    const overview = await pages.json('/overview.json').catch(() => null)
    const [first] = overview?.verdict.findings ?? []
    return (
      first !== undefined &&
      statesOutage(first) &&
      /Critical: .*/.exec(printed)?.[0].includes(first.text)
    )
  }
  await until('shardctl health and the overview begin with the same outage', isAgreed, PATIENCE_MS)
  for (const victim of victims) cluster.start(cluster.numberOf(victim))
  await cluster.fullStrength()
  await untilGood()
  const { incidents } = await pages.json('/timeline.json')
  assert.is(incidents.length, 1)
  assert.match(incidents[0].text, /^Group 1 .*did not serve for/, incidents[0].text)
})

steps.run()
