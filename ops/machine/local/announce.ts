// The progress messages of `npm start`: what the cluster is waiting for and, once it serves, how to
// use it. A serving cluster is announced even if some of its processes are down.

import { existsSync } from 'node:fs'
import { relative, resolve } from 'node:path'
import { type ConfigView, nodesOf, ShardmasterClient } from '../../../server/client/clerk.ts'
import { readSecret } from '../../../server/credentials/secrets.ts'
import { poll } from '../../../server/process/poll.ts'
import { haveAdopted, nodeViews, progressOf } from '../../cluster-state/cluster-view.ts'
import { FIRST_CONFIG, type LocalCluster } from './defaults.ts'
import { ETCD_USER, type EtcdAccess, openEtcdAccess } from './etcd-access.ts'
import { answeringNodes, unreadyNodes } from './ports.ts'

const POLL_MS = 250
/** Once the cluster serves, wait this long for the remaining processes, then list them. */
const STRAGGLER_MS_MAX = 10_000
/** The time of the first progress message. Later intervals double, up to the maximum. */
const FIRST_REPORT_MS = 15_000
const REPORT_INTERVAL_MS_MAX = 300_000

/**
 * Startup progress. `config` is null until each of its groups has a leader that has adopted it.
 * `missing` names what is still awaited.
 */
type Progress = {
  readonly config: ConfigView | null
  readonly missing: readonly string[]
}

type AnnounceOptions = {
  /** Whether the cluster has stopped. */
  readonly isOver: () => boolean
  /** The command that started the cluster, such as `npm start`. */
  readonly command: string
  /** The logs go to their file only. */
  readonly isQuiet: boolean
}

/** Prints progress until the cluster serves, then the welcome message. */
export async function announce(
  cluster: LocalCluster,
  { isOver, command, isQuiet }: AnnounceOptions,
): Promise<void> {
  const { shardmasters, files } = cluster
  const client = new ShardmasterClient({ shardmasters, token: readSecret(files.adminToken) })
  let servesSinceMs = Number.POSITIVE_INFINITY
  let nextReportMs = FIRST_REPORT_MS
  const isDone = ({ config, missing }: Progress): boolean => {
    // This clock counts from the start of the process, which is when the user began to wait.
    const nowMs = performance.now()
    servesSinceMs = config === null ? Number.POSITIVE_INFINITY : Math.min(servesSinceMs, nowMs)
    return config !== null && (missing.length === 0 || nowMs - servesSinceMs > STRAGGLER_MS_MAX)
  }
  const onWait = ({ missing }: Progress): void => {
    if (performance.now() < nextReportMs) return
    console.log(`Waiting for ${missing.join(', ')} (${Math.round(performance.now() / 1000)} s)`)
    nextReportMs += Math.min(nextReportMs, REPORT_INTERVAL_MS_MAX)
  }
  try {
    const read = () => progressNow(cluster, client)
    const { config, missing } = await poll(read, isDone, { intervalMs: POLL_MS, isOver, onWait })
    if (config === null || isOver()) return
    const [link, etcd] = await Promise.all([
      loginLink(cluster),
      openEtcdAccess(cluster, client, STRAGGLER_MS_MAX),
    ])
    const stillMissing = missing.length === 0 ? [] : (await read()).missing
    console.log(welcome({ cluster, config, missing: stillMissing, link, etcd, command, isQuiet }))
  } finally {
    await client.close()
  }
}

async function progressNow(cluster: LocalCluster, client: ShardmasterClient): Promise<Progress> {
  const { nodes, archive, files } = cluster
  const unready = (await unreadyNodes([...nodes, archive])).map(({ name }) => name)
  const masters = nodes.filter(({ gid }) => gid === 0)
  if (masters.every(({ name }) => unready.includes(name))) return { config: null, missing: unready }
  const config = await client.query(-1, { timeoutMs: 2_000 }).catch(() => null)
  if (config === null) return { config, missing: [...unready, 'a shardmaster leader'] }
  if (config.num < FIRST_CONFIG) {
    return { config: null, missing: [...unready, 'groups 1 and 2 to join'] }
  }
  const urls = nodesOf(config)
  const gids = Object.keys(config.groups).map(Number)
  const views = await nodeViews(urls, readSecret(files.adminToken))
  const progress = progressOf(views, gids)
  if (progress === null || progress.config < config.num) {
    return { config: null, missing: [...unready, `leaders of groups ${gids.join(', ')}`] }
  }
  const isSettled = progress.moving === 0 && haveAdopted(views, config.num)
  return { config, missing: isSettled ? unready : [...unready, 'shard handoffs'] }
}

/** Waits for the dashboard's one-time login link; null if the dashboard does not come up. */
function loginLink(cluster: LocalCluster): Promise<string | null> {
  const dashboard = cluster.services.filter(({ name }) => name === 'dashboard')
  const read = async (): Promise<string | null> => {
    const isUp = (await answeringNodes(dashboard)).length > 0
    return isUp && existsSync(cluster.loginLink) ? readSecret(cluster.loginLink) : null
  }
  return poll(read, link => link !== null, { intervalMs: POLL_MS, timeoutMs: STRAGGLER_MS_MAX })
}

type Welcome = {
  readonly cluster: LocalCluster
  readonly config: ConfigView
  readonly missing: readonly string[]
  readonly link: string | null
  readonly etcd: EtcdAccess
} & Pick<AnnounceOptions, 'command' | 'isQuiet'>

/** The command prefix for `observe` and `reset`, given how the cluster was started. */
function commandPrefix(command: string): string {
  return command === 'npm start' ? 'npm run' : command.replace(/ start$/, '')
}

function welcome({ cluster, config, missing, link, etcd, command, isQuiet }: Welcome): string {
  const run = commandPrefix(command)
  const urls = (gid: number): readonly string[] =>
    cluster.nodes.filter(node => node.gid === gid).map(({ url }) => url)
  const serving = Object.keys(config.groups).map(Number)
  const spare = [1, 2, 3].filter(gid => !serving.includes(gid))
  const [first = '', second = first] = serving.flatMap(gid => urls(gid)[0] ?? [])
  const file = (path: string): string => relative(process.cwd(), path) || path
  const token = `-H "Authorization: Bearer $(cat ${file(cluster.files.adminToken)})"`
  const join = `npx shardctl join 3 ${urls(3).join(' ')} --wait`
  const spares = spare.length === 0 ? '' : `, spare ${groupsText(spare)}`
  const verbose = command === 'npm start' ? 'npm start -- --logs' : `${command} --logs`
  const linkFile = file(cluster.loginLink)
  const { front, files } = cluster
  const shardctl = `${envPrefix(cluster)}npx shardctl`
  const etcdLines: Readonly<Record<EtcdAccess, string>> = {
    ready: `etcdctl --endpoints ${front.url} --user "${ETCD_USER}:$(cat ${file(files.etcdPassword)})" put greeting hello`,
    down: `# the front for etcd clients is not serving: is port ${front.port} in use?`,
    refused: `# etcd clients need: ${shardctl} keyspace credentials default`,
  }
  return [
    `Shardglass is up: 3 shardmasters, ${groupsText(serving)} of 3 replicas${spares}.`,
    ...(missing.length === 0 ? [] : [`Still missing: ${missing.join(', ')}.`]),
    `  API           ${first}/docs (any node serves any key)`,
    `  shardmasters  ${cluster.shardmasters[0]} and the next two ports`,
    `  metrics       ${run} observe starts Prometheus`,
    ...(isQuiet ? [`  logs          ${file(cluster.log)}, or ${verbose}`] : []),
    '',
    `Try, in another terminal, in ${process.cwd()}:`,
    `  curl -X PUT ${token} --data-binary hello ${first}/v1/kv/greeting`,
    `  curl ${token} ${second}/v1/kv/greeting`,
    `  ${etcdLines[etcd]}`,
    `  ${envPrefix(cluster)}${spare.includes(3) ? join : 'npx shardctl status'}`,
    '',
    `Ctrl-C stops the cluster; its data stays in ${file(cluster.folder)}/ (${run} reset removes it).`,
    link === null
      ? `The dashboard is not responding yet; its link will be in ${linkFile}`
      : `Dashboard (logs in once; the next link is in ${linkFile}):\n  ${link}`,
  ].join('\n')
}

function groupsText(gids: readonly number[]): string {
  return `${gids.length === 1 ? 'group' : 'groups'} ${gids.join(' and ')}`
}

/** The environment variables that shardctl needs to find this cluster, as a command prefix. */
function envPrefix({ basePort, folder }: LocalCluster): string {
  const port = process.env.SHARDGLASS_BASE_PORT ? `SHARDGLASS_BASE_PORT=${basePort} ` : ''
  return resolve(folder) === resolve('data') ? port : `${port}SHARDGLASS_DATA=${folder} `
}
