// The charts of a machine, and the y axis of all charts.

import '../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { axisTop } from '../../dashboard/views/plot.tsx'
import { TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { puts, SimulatedDeployment } from '../support/dashboard/simulated-deployment.ts'
import { fleetOf } from '../support/dashboard/simulated-fleet.ts'

const test = suite('charts')
let site: SimulatedDeployment

test.before.each(() => {
  site = new SimulatedDeployment({ machines: 5, groups: 2 })
  // The leader of group 1 runs on m4. Other nodes report only their disk, as older releases do.
  Object.assign(site.rig.cluster.metrics.get(site.urls[1][0]), {
    system_memory_used_bytes: 3,
    system_memory_capacity_bytes: 4,
  })
})

test.after.each(async () => {
  assert.deepEqual(site.rig.faults, [])
  await site.rig.stop()
})

const busy = (cores: number) => ({
  system_cpu_used_seconds_total: cores,
  system_cpu_capacity_seconds_total: 8,
})

async function htmlOf(path: string): Promise<string> {
  const { cookie } = await site.rig.login(TOKEN.reader)
  return (await site.rig.get(path, { cookie })).text()
}

const textOf = async (path: string) =>
  (await htmlOf(path)).replace(/<[^>]+>/g, ' ').replace(/\s+/g, ' ')

test("a machine's usage outlasts its death and a restart of the dashboard, and a week keeps its peak", async () => {
  await site.run(3, busy(6))
  await site.run(2, busy(2))
  assert.match(await textOf('/machines/m4'), /CPU 25 % peak 75 %.* Memory 75 %.* Disk space 40 %/)
  assert.match(await textOf('/machines/m1'), /CPU – no data.* Disk space 40 %/)
  site.kill('m4')
  await site.rig.restart()
  await site.run(4)
  assert.match(await textOf('/machines/m4'), /CPU – peak 75 %/)
  assert.match(await textOf('/machines/m4?from=7d'), /CPU [^p]+peak 75 %/)
  assert.match(await textOf('/machines/m4?from=3h&to=2h'), /Nothing was recorded/)
})

test('a host without an agent has charts too, with a gap where its counters restart', async () => {
  site.rig.cluster.fleet = fleetOf(0)
  await site.run(4, busy(4))
  assert.match(await htmlOf('/machines'), /href="\/machines\/127.9.0.4"/)
  assert.match(await textOf('/machines/127.9.0.4'), /CPU 50 %/)
  Object.assign(site.rig.cluster.metrics.get(site.urls[1][0]), busy(1))
  await site.run(1)
  assert.match(await textOf('/machines/127.9.0.4?from=5m'), /CPU – peak 50 %/)
})

test("requests count for the shard's owner, whichever group received them, also if it is silent", async () => {
  const forwarded = (kind: string) => `forwarded_operations_total{owner="2",class="${kind}"}`
  const slow = (name: string, labels: string) => ({
    [`${name}_duration_seconds_bucket{${labels},le="0.008"}`]: 0,
    [`${name}_duration_seconds_bucket{${labels},le="4"}`]: 2,
    [`${name}_duration_seconds_bucket{${labels},le="+Inf"}`]: 2,
  })
  const counters = site.rig.cluster.metrics.get(site.urls[1][0])
  const run = async (perSecond: Record<string, number>) => {
    for (let poll = 0; poll < 3; poll++) {
      for (const [series, rate] of Object.entries(perSecond))
        counters[series] = (counters[series] ?? 0) + 10 * rate
      await site.run(1)
    }
  }
  await run({
    'requests_total{op="put",code="ok"}': 9,
    [forwarded('expected')]: 2,
    ...slow('request', 'op="put"'),
    ...slow('forwarded', 'owner="2"'),
  })
  for (const url of site.urls[2]) site.rig.cluster.statuses.delete(url)
  await run({ 'requests_total{op="put",code="timeout"}': 5, [forwarded('failed')]: 5 })
  const figures = async (query: string) =>
    (await textOf(`/timeline?${query}`)).match(
      /(?<=(?:Requests|Errors|p99) )(?:peak \S+|none|no data)/g,
    )
  assert.deepEqual(await figures('gid=1'), ['peak 7/s', 'none', 'no data'])
  assert.deepEqual(await figures('gid=2'), ['peak 5/s', 'peak 5/s', 'peak 4'])
  assert.deepEqual(await figures(''), ['peak 9/s', 'peak 5/s', 'peak 4'])
})

test("a group's keys leave out a shard that is still being copied to it", async () => {
  const { statuses } = site.rig.cluster
  const { machine } = statuses.get(site.urls[1][0])
  const held = { ...machine.shards[0], keys: 7 }
  machine.shards = [held, { ...held, shard: 1, phase: 'awaited', peer: 2 }]
  await site.run(3)
  assert.match(await textOf('/timeline?view=groups&gid=1'), /Keys peak 7 /)
})

test('every chart has a y axis, which ends at a round value', async () => {
  await site.run(4, { ...puts(170), 'shard_operations_total{shard="1"}': 5 })
  for (const path of ['/', '/timeline', '/timeline?view=groups', '/machines/m4']) {
    const html = await htmlOf(path)
    assert.equal(
      html.match(/class="y-axis"/g).length,
      html.match(/<svg class="(plot|heat)/g).length,
      path,
    )
  }
  assert.match(await textOf('/timeline'), /Requests peak 340\/s 0 200\/s 400\/s/)
  assert.deepEqual(
    [0, 0.0031, 1, 81, 1001].map(peak => axisTop(peak, 1000)),
    [0, 0.004, 1, 100, 2000],
  )
  assert.deepEqual(
    [1010, 5000].map(peak => axisTop(peak, 1024)),
    [1024, 6144],
  )
})

test.run()
