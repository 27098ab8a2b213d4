// Runs Prometheus, if it is installed, for the local cluster. Started by `npm run observe` or by
// Procfile.observe, before or after the cluster.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { readSecret } from '../server/credentials/secrets.ts'
import { type Lifecycle, Refusal, type Running, runProcess } from '../server/process/lifecycle.ts'
import { poll } from '../server/process/poll.ts'
import { followTargets } from './cluster-state/membership/target-file.ts'
import { type LocalCluster, localCluster } from './machine/local/defaults.ts'
import { INTERVAL_SECONDS, RULE_FILES, runningPlan } from './machine/local/local-prometheus.ts'
import { ensureSecrets } from './machine/local/setup.ts'
import { applyLocalEnv } from './machine/local/variables.ts'
import { ALERT_GROUPS } from './monitoring/alerts/alert-rules.ts'
import { RECORDING_GROUPS } from './monitoring/alerts/recording-rules.ts'
import { dashboardUrlIn } from './monitoring/generators/dashboard-url.ts'
import { prometheusConfig } from './monitoring/generators/prometheus-config.ts'
import { alertsText, recordingsText } from './monitoring/generators/rules-text.ts'

const RETENTION = ['--storage.tsdb.retention.time=15d', '--storage.tsdb.retention.size=1GB']
const NOT_INSTALLED = 'Prometheus is not installed (Debian: apt-get install prometheus)'

/**
 * Candidates for the alerts page: Debian's package has only the classic UI, 3.0 only the new one.
 */
const ALERT_PAGES = ['/alerts', '/classic/alerts', '/']
const READY_MS_MAX = 60_000

async function start({ log, onFatal }: Lifecycle): Promise<Running> {
  if (spawnSync('prometheus', ['--version']).status !== 0) {
    if (process.env.SHARDGLASS_SUPERVISOR === undefined) throw new Refusal(NOT_INSTALLED)
    log('warn', `${NOT_INSTALLED}: the cluster runs without it`)
    // Stay alive, or the supervisor would keep restarting this process.
    const idle = setInterval(() => undefined, 60_000)
    return { stop: async () => clearInterval(idle) }
  }
  const [argument] = process.argv.slice(2)
  if (argument !== undefined) {
    throw new Refusal(
      `${argument}: observe takes no arguments; set SHARDGLASS_DATA for another folder`,
    )
  }
  // Under a supervisor, `.env` has been applied already.
  const warnings = process.env.SHARDGLASS_SUPERVISOR === undefined ? applyLocalEnv() : []
  for (const warning of warnings) log('warn', warning)
  const cluster = localCluster()
  const address = `127.0.0.1:${cluster.ports.prometheus}`
  const paths = writeConfig(cluster)
  const { shardmasters, files } = cluster
  const targetUpdater = followTargets({
    ...{ path: paths.targetFile, shardmasters, token: () => readSecret(files.readerToken) },
    intervalMs: INTERVAL_SECONDS * 1000,
  })
  const child = startPrometheus(paths, address)
  const ended = new Promise<void>(done => child.on('close', () => done()))
  const onEnd = (code: number | null): void => {
    onFatal(new Error(`Prometheus exited with code ${code}; see the lines above`))
  }
  child.on('error', onFatal)
  child.on('close', onEnd)
  const announce = (page: string): void => log('info', 'Prometheus scrapes the cluster', { page })
  void alertsPageUrl(`http://${address}`).then(announce)
  const stop = (): Promise<void> => {
    targetUpdater.stop()
    child.off('close', onEnd)
    child.kill('SIGTERM')
    return ended
  }
  return { stop }
}

/** Waits until Prometheus is ready, and returns the URL of its alerts page. */
async function alertsPageUrl(url: string): Promise<string> {
  const statusOf = async (path: string): Promise<number> =>
    (await fetch(url + path).catch(() => null))?.status ?? 0
  const isReady = async (): Promise<boolean> => (await statusOf('/-/ready')) === 200
  await poll(isReady, Boolean, { timeoutMs: READY_MS_MAX })
  for (const path of ALERT_PAGES) if ((await statusOf(path)) === 200) return url + path
  return url
}

type Paths = { readonly config: string; readonly data: string; readonly targetFile: string }

function writeConfig(cluster: LocalCluster): Paths {
  const clusterId = ensureSecrets(cluster)
  const config = resolve(cluster.folder, 'prometheus.yml')
  const data = join(resolve(cluster.folder), 'prometheus')
  mkdirSync(data, { recursive: true })
  const pages = dashboardUrlIn(process.env, `http://127.0.0.1:${cluster.ports.dashboard}`)
  const texts = [alertsText(ALERT_GROUPS, pages), recordingsText(RECORDING_GROUPS)]
  const rules = resolve(cluster.folder)
  for (const [index, file] of RULE_FILES.entries()) {
    writeFileSync(join(rules, file), texts[index] ?? '')
  }
  const targetFile = join(rules, 'targets.json')
  const plan = { ...runningPlan(cluster, clusterId, rules), targetFile }
  writeFileSync(config, prometheusConfig(plan))
  return { config, data, targetFile }
}

function startPrometheus({ config, data }: Paths, address: string): ChildProcess {
  const args = [
    `--config.file=${config}`,
    `--storage.tsdb.path=${data}`,
    `--web.listen-address=${address}`,
    '--enable-feature=exemplar-storage',
    '--log.level=warn',
    ...RETENTION,
  ]
  return spawn('prometheus', args, { stdio: ['ignore', 'inherit', 'inherit'] })
}

await runProcess('prometheus', start)
