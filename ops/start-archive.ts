// The entry point of the trace archive. It is configured by flags or environment variables: see
// --help.

import { followPeerTokens } from '../server/credentials/peer-tokens.ts'
import { followServices } from '../server/credentials/services-file.ts'
import { listen } from '../server/http/server.ts'
import { AcceptedTokens } from '../server/http/tokens/accepted-tokens.ts'
import { trackCrashes } from '../server/process/crash-streak.ts'
import { answerAgent } from '../server/process/inquiry.ts'
import {
  describe,
  type Lifecycle,
  Refusal,
  type Running,
  runProcess,
} from '../server/process/lifecycle.ts'
import { version } from '../server/process/version.ts'
import { keepToDataFolder } from '../server/runtime/disk/data-folder.ts'
import { nameOf } from '../server/runtime/options.ts'
import { urlsOf } from '../server/shardmaster/fleet/report.ts'
import { metricsRoute } from '../server/telemetry/metrics/metrics-route.ts'
import { startTls } from '../server/tls/process-tls.ts'
import { Archive } from './archive/archive.ts'
import { createArchiveApp } from './archive/archive-app.ts'
import { ArchiveMetrics } from './archive/archive-metrics.ts'
import { archiveOptions } from './archive/archive-options.ts'
import { Copier } from './archive/copies/copier.ts'
import { followCluster } from './cluster-state/membership/follow-cluster.ts'
import { expandLocal } from './machine/local/setup.ts'

const argv = process.argv.slice(2)
const DAY_MS = 86_400_000
/** How long a shutdown waits for the requests in flight. */
const SHUTDOWN_GRACE_MS = 500

async function start(lifecycle: Lifecycle): Promise<Running> {
  const options = archiveOptions(expandLocal(argv), text => lifecycle.log('warn', text))
  await startTls(options, { isPeer: true }, lifecycle)
  const { peerTokenFile, keepBytes, keepDays, sync, data, bodyBytes } = options
  const peerTokens =
    peerTokenFile === undefined ? () => [] : followPeerTokens(peerTokenFile, lifecycle)
  if (options.shardmasters.length > 0 && peerTokenFile === undefined) {
    throw new Refusal('--shardmasters needs --peer-token-file')
  }
  if (options.servicesFile !== undefined && !(options.listedAs && peerTokenFile))
    throw new Refusal('--services-file needs --listed-as and --peer-token-file')
  const tokens = new AcceptedTokens(options.tokensFile, peerTokens, lifecycle)
  keepToDataFolder(data)
  const archive = await Archive.start({
    ...{ folder: data, sync, bytesMax: keepBytes, bodyBytesMax: bodyBytes },
    ageMsMax: keepDays * DAY_MS,
    version,
    onNote: text => lifecycle.log('warn', text),
    log: lifecycle.log,
    onFatal: lifecycle.onFatal,
    onWritten: seconds => metrics.onWritten(seconds),
  })
  const metrics = new ArchiveMetrics(archive, version)
  const onFault = (error: unknown): void =>
    lifecycle.log('error', 'a request failed unexpectedly', { error: describe(error) })
  const { listedAs } = options
  const services = followServices(options.servicesFile)
  const peers = (): readonly string[] =>
    urlsOf(services(), 'archive').filter(url => url !== listedAs)
  const peerToken = (): string => peerTokens()[0] ?? ''
  const copier = new Copier({ archive, folder: data, peers, peerToken, log: lifecycle.log })
  // A change of the tokens awaits each of several archives under its own name.
  const names = (): readonly [string, ...string[]] =>
    peers().length > 0 ? [`archive ${listedAs}`, 'archive'] : ['archive']
  const follower = await followCluster(names, tokens, {
    folder: data,
    shardmasters: options.shardmasters,
    get nodes() {
      return services().shardmasters ?? []
    },
    credential: () => peerTokens()[0] ?? null,
    log: lifecycle.log,
  })
  const app = createArchiveApp({
    archive,
    version,
    auth: tokens.auth,
    acts: { recorder: follower.acts, name: 'archive' },
    onFault,
    ...(options.corsOrigin && { corsOrigins: options.corsOrigin }),
    nowMs: Date.now,
    copiedFrom: () => copier.copiedFrom,
    bodyBytesMax: bodyBytes,
    onExport: status => metrics.onExport(status),
    moreRoutes: [metricsRoute(() => metrics.registry)],
  })
  const server = await listen({ app, ...options.listen })
  trackCrashes(data, lifecycle.log)
  lifecycle.log('info', 'serving', { port: server.port, spans: archive.status().spans })
  const answers = answerAgent(() => ({ copiedFrom: copier.copiedFrom }))
  return {
    stop: async () => {
      answers.stop()
      follower.stop()
      await server.close({ graceMs: SHUTDOWN_GRACE_MS })
      metrics.stop()
      await copier.stop()
      await archive.close()
    },
  }
}

await runProcess(nameOf(argv, 'archive'), start)
