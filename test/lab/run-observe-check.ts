// npm run lab -- observe-check [--minutes 10]: a real Prometheus, and an Alertmanager, beside a cluster of
// their own, with the rules as they are shipped. A group leaves while a shardmaster is down, and its
// processes end; then the leader of another group dies. Prints what Prometheus logged, which alerts fired,
// and which of them people would have heard of. Fails where that is more than the two processes that died.

import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { runningPlan } from '../../ops/observe/local-prometheus.ts'
import { prometheusConfig } from '../../ops/observe/prometheus-config.ts'
import { followTargets } from '../../ops/observe/target-file.ts'
import { LocalProcesses } from '../support/cluster/local-processes.ts'
import { MixedLoad } from '../support/cluster/mixed-load.ts'
import { Alertmanager, type Labels } from '../support/observe/alertmanager.ts'
import { Prometheus } from '../support/observe/prometheus.ts'

const OPS = resolve(fileURLToPath(import.meta.url), '../../../ops')
const LOOK_MS = 5_000

const { values } = parseArgs({ options: { minutes: { type: 'string', default: '10' } } })
const endsAt = Date.now() + Number(values.minutes) * 60_000
/** What was told → when, seconds from the start. */
const fired = new Map<string, number>()
const heard = new Map<string, number>()

function note(seen: Map<string, number>, { alertname, cluster, job, instance, ...rest }: Labels) {
  const labels = Object.entries(rest).map(([name, value]) => `${name}=${value}`)
  const text = `${alertname} ${labels.join(' ')}`
  if (!seen.has(text)) seen.set(text, Math.round(performance.now() / 1000))
}

async function watch(cluster: LocalProcesses): Promise<string> {
  const alertmanager = await Alertmanager.start(cluster.folder)
  const targetFile = join(cluster.folder, 'targets.json')
  const { shardmasters, files } = cluster.cluster
  const following = followTargets({
    ...{ path: targetFile, shardmasters, tokenFile: files.readerToken, intervalMs: LOOK_MS },
  })
  const plan = { ...runningPlan(cluster.cluster, 'checked', OPS), targetFile }
  const prometheus = await Prometheus.start(
    cluster.folder,
    prometheusConfig({ ...plan, alertmanager: alertmanager.address }),
  )
  const urls = [1, 2].flatMap(gid => cluster.group(gid)).map(({ url }) => url)
  const load = new MixedLoad(cluster.connections, { urls, token: cluster.adminToken, clients: 2 })
  const look = async (): Promise<void> => {
    for (const { labels } of await prometheus.firing()) note(fired, labels)
    for (const labels of await alertmanager.heard()) note(heard, labels)
  }
  try {
    await cluster.shardmasters.join(
      3,
      cluster.group(3).map(({ url }) => url),
    )
    await cluster.settled([1, 2, 3])
    for (let left = 12; left > 0; left--) await sleep(LOOK_MS).then(look)
    await cluster.kill('sm3')
    console.log(
      `${Math.round(performance.now() / 1000)} s: shardmaster 0-2 is down, group 3 leaves`,
    )
    await cluster.leave(3, [1, 2])
    console.log(`${Math.round(performance.now() / 1000)} s: group 3 is switched off`)
    for (let left = 12; left > 0; left--) await sleep(LOOK_MS).then(look)
    const leader = await cluster.leader(1)
    await cluster.kill(leader)
    console.log(`${Math.round(performance.now() / 1000)} s: ${leader}, leader of group 1, is dead`)
    while (Date.now() < endsAt) await sleep(LOOK_MS).then(look)
    const slowest = await prometheus.slowestRules()
    console.log(`slowest groups of rules: ${slowest}`)
    return prometheus.output
  } finally {
    await load.stop()
    following.stop()
    await prometheus.stop()
    alertmanager.stop()
  }
}

function print(title: string, seen: ReadonlyMap<string, number>): void {
  console.log(`${title}: ${seen.size}`)
  for (const [text, at] of seen) console.log(`  ${at} s  ${text}`)
}

const cluster = await LocalProcesses.start()
try {
  const log = await watch(cluster)
  console.log(`Prometheus logged ${log === '' ? 'nothing' : `\n${log}`}`)
  print('alerts that fired', fired)
  print('alerts that people hear of', heard)
  const isExpected = (text: string): boolean => text.startsWith('ShardglassReplicaDown ')
  const others = [...heard.keys()].filter(text => !isExpected(text))
  if (log !== '' || others.length > 0 || heard.size !== 2) process.exitCode = 1
} finally {
  await cluster.stop()
}
