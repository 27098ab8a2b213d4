// Looks for false alarms: the local cluster runs all of docs/examples beside a real Prometheus with the
// shipped rules. Prints every finding and alert, and fails if there was any.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { Clerk } from 'shardglass'
import { lead } from '../../../docs/examples/leader.ts'
import { connect, demo } from '../../../docs/examples/openapi-client.mjs'
import { add, jobs } from '../../../docs/examples/queue.ts'
import { admit } from '../../../docs/examples/rate-limit.ts'
import { begin, end, find } from '../../../docs/examples/sessions.ts'
import { settings } from '../../../docs/examples/settings.ts'
import { runningPlan } from '../../../ops/observe/local-prometheus.ts'
import { prometheusConfig } from '../../../ops/observe/prometheus-config.ts'
import { ROOT } from '../../support/cluster/child.ts'
import { LocalProcesses } from '../../support/cluster/local-processes.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { hasPrometheus, Prometheus } from '../../support/observe/prometheus.ts'
import { pause } from '../chaos/command.ts'
import { flagsOf } from '../usage.ts'
import { Dashboard } from './dashboard.ts'
import { Loops } from './loops.ts'

const HEALTH_PAUSE_MS = 30_000

const options = { minutes: { type: 'string', default: '10' } } as const
const { values } = flagsOf('npm run lab -- healthy [--minutes 10]', { options }, ['minutes'])
if (!hasPrometheus) throw new Error('this check needs prometheus')
const done = { sessions: 0, 'rate-limit': 0, leader: 0, queue: 0, settings: 0, openapi: 0 }
const loops = new Loops()

/** One of several servers of an application. They compete for the lock, the jobs and the counters. */
function runExamples(clerk: Clerk, openapi): void {
  const { signal } = loops
  const count = (example: keyof typeof done) => () => void done[example]++
  loops.repeat(200, async turn => {
    const token = await begin(clerk, 'ada', 5_000)
    await find(clerk, token, 5_000)
    if (turn % 2 === 0) await end(clerk, token)
    done.sessions++
  })
  const quota = { limit: 3, windowMs: 2_000 }
  loops.repeat(100, () => admit(clerk, 'ada', quota).then(count('rate-limit')))
  const work = () => pause(5_000).then(count('leader'))
  loops.repeat(0, () => lead(clerk, 'leader', work, { ttlMs: 3_000, signal }))
  loops.repeat(200, turn => add(clerk, `job ${turn}`))
  loops.repeat(0, async () => {
    for await (const _ of jobs(clerk, { signal })) done.queue++
  })
  loops.repeat(3_000, turn => clerk.put('settings/colour', `shade ${turn}`))
  loops.repeat(0, async () => {
    for await (const _ of settings(clerk, ['colour', 'user'], { signal })) done.settings++
  })
  loops.repeat(1_000, () => demo(openapi).then(count('openapi')))
}

function report(title: string, lines: readonly string[], isFailure = true): void {
  console.log([`${title}: ${lines.length}`, ...new Set(lines)].join('\n  '))
  if (isFailure && lines.length > 0) process.exitCode = 1
}

async function reportAlerts(prometheus: Prometheus, expectedTargets: number): Promise<void> {
  const alerts = async (state: string) => {
    const series = await prometheus.query(`count_over_time(ALERTS{alertstate="${state}"}[7d])`)
    return series.map(({ labels, value }) => `${JSON.stringify(labels)} in ${value} evaluations`)
  }
  report('alerts that fired', await alerts('firing'))
  report('alerts that were pending', await alerts('pending'), false)
  report('rules that failed', await prometheus.ruleErrors())
  const scraped = (await prometheus.targets()).filter(({ isUp }) => isUp).length
  console.log(`targets scraped: ${scraped} of ${expectedTargets}`)
  if (scraped < expectedTargets) process.exitCode = 1
}

const processes = await LocalProcesses.start()
const { cluster, adminToken: token } = processes
const env = { SHARDGLASS_BASE_PORT: String(cluster.basePort), SHARDGLASS_DATA: cluster.folder }
const url = `http://127.0.0.1:${cluster.ports.dashboard}`
const dashboard = new Dashboard({ url, token, flags: ['--local'], env })
const clerks = [1, 2, 3].map(() => new Clerk({ shardmasters: cluster.shardmasters, token }))
let prometheus: Prometheus | null = null
try {
  // The first dashboard ran before the nodes did, and has rightly recorded them as down.
  await processes.kill('dashboard')
  rmSync(join(cluster.folder, 'dashboard'), { recursive: true, force: true })
  await dashboard.start()
  const plan = runningPlan(cluster, 'healthy', join(ROOT, 'ops'))
  prometheus = await Prometheus.start(processes.folder, prometheusConfig(plan))
  for (const [at, clerk] of clerks.entries()) {
    runExamples(clerk, connect(processes.group(1)[at].url, token))
  }
  const checks = []
  loops.repeat(HEALTH_PAUSE_MS, async () => checks.push(await runShardctl(['health'], env)))
  console.log(`running the examples for ${values.minutes} min`)
  await pause(Number(values.minutes) * 60_000)
  await loops.stop()
  console.log(
    `rounds: ${Object.entries(done)
      .map(pair => pair.join(' '))
      .join(', ')}`,
  )
  report(
    'examples without progress',
    Object.keys(done).filter(name => done[name] === 0),
  )
  report('errors in the examples', loops.failures.map(String))
  const unwell = checks.filter(({ code }) => code !== 0).map(({ out, err }) => `${out}${err}`)
  report(`of ${checks.length} runs of shardctl health, not good`, unwell)
  const findings = await dashboard.recordedFindings()
  report(
    'findings',
    findings.map(({ at, text }) => `${new Date(at).toISOString()} ${text}`),
  )
  await reportAlerts(prometheus, cluster.nodes.length + cluster.services.length)
} finally {
  await loops.stop()
  await Promise.all(clerks.map(clerk => clerk.close()))
  await Promise.all([prometheus?.stop(), dashboard.child.kill()])
  await processes.stop()
}
