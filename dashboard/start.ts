// The entry point of the dashboard process. Configured by flags or environment variables: see
// --help.

import { type Following, followCluster } from '../ops/cluster-state/membership/follow-cluster.ts'
import { followPeerTokens } from '../server/credentials/peer-tokens.ts'
import { reloadedFile } from '../server/credentials/reloaded-file.ts'
import { readSecret } from '../server/credentials/secrets.ts'
import { followServices, urlsOf } from '../server/credentials/services-file.ts'
import { dashboardToken } from '../server/http/gate/auth.ts'
import { listen } from '../server/http/server.ts'
import { AcceptedTokens } from '../server/http/tokens/accepted-tokens.ts'
import { answerAgent } from '../server/process/inquiry.ts'
import {
  describe,
  type Lifecycle,
  Refusal,
  type Running,
  runProcess,
} from '../server/process/lifecycle.ts'
import { keepToDataFolder } from '../server/runtime/disk/data-folder.ts'
import { startTls } from '../server/tls/process-tls.ts'
import { createDashboard } from './assembly.ts'
import { LoginLink } from './auth/login-link.ts'
import { dashboardOptions } from './options.ts'

const argv = process.argv.slice(2)
/** How long requests in flight may take to finish at shutdown. */
const REQUESTS_MS = 500

async function start(lifecycle: Lifecycle): Promise<Running> {
  const options = dashboardOptions(argv, text => lifecycle.log('warn', text))
  await startTls(
    options,
    { isPeer: options.peerTokenFile !== null && options.tlsCa !== undefined },
    lifecycle,
  )
  const { peerTokenFile, readerTokenFile, peerUrl } = options
  const tokens = new AcceptedTokens(options.tokensFile, () => [], lifecycle)
  const peerTokens = peerTokenFile === null ? null : followPeerTokens(peerTokenFile, lifecycle)
  if (peerTokens === null) {
    lifecycle.log(
      'warn',
      'without --peer-token-file, token changes arrive only while an admin is logged in',
    )
  }
  keepToDataFolder(options.data)
  let following: Following | null = null
  const onFault = (error: unknown): void => {
    lifecycle.log('error', 'a request failed unexpectedly', { error: describe(error) })
  }
  const services = followServices(options.servicesFile)
  const urls = (): readonly string[] => urlsOf(services(), 'dashboard')
  const dashboard = createDashboard({
    ...options,
    auth: tokens.auth,
    clusterTokens: () => tokens.fromCluster.entries,
    partners: peerUrl && peerTokens ? { ownUrl: peerUrl, urls, peerTokens } : undefined,
    peerTokens,
    ownToken:
      readerTokenFile === null
        ? () => peerTokens && dashboardToken(peerTokens()[0])
        : followReaderToken(readerTokenFile, lifecycle),
    log: lifecycle.log,
    currentShardmasters: () => following?.shardmasters() ?? options.shardmasters,
    onFault,
    nowMs: Date.now,
    loginLink:
      options.linkTokenFile === null
        ? null
        : new LoginLink({
            url: peerUrl ?? options.advertise,
            file: options.linkFile,
            tokenFile: options.linkTokenFile,
            onFailure: error =>
              lifecycle.log('warn', 'cannot write the login link', { error: describe(error) }),
          }),
  })
  following = await followCluster(`dashboard ${peerUrl ?? options.advertise}`, tokens, {
    folder: options.data,
    shardmasters: options.shardmasters,
    get nodes() {
      return [...options.nodes.map(({ url }) => url), ...(services().shardmasters ?? [])]
    },
    credential: () => peerTokens?.()[0] ?? dashboard.sessions.readingToken('admin'),
    log: lifecycle.log,
  })
  // A rollout goes on once the port responds, so the logins must be here by then.
  await dashboard.pairing?.start()
  const server = await listen({ ...options.listen, ...dashboard.http })
  dashboard.services.reader.start()
  lifecycle.log('info', 'serving', { url: options.advertise })
  const answers = answerAgent(() => ({ copiedFrom: dashboard.pairing?.failover.copiedFrom ?? [] }))
  return {
    stop: async () => {
      answers.stop()
      following?.stop()
      await server.close({ graceMs: REQUESTS_MS })
      await dashboard.close()
    },
  }
}

/**
 * Returns a function that reads the file's current token. An invalid file throws at startup; on a
 * later reload, the previous token is kept instead.
 */
function followReaderToken(path: string, { log }: Lifecycle): () => string {
  const read = (): string => {
    const text = readSecret(path)
    if (/^[\w.~+/=-]{1,512}$/.test(text)) return text
    throw new Refusal(`--reader-token-file: ${path} must contain one token and nothing else`)
  }
  return reloadedFile(path, read, error => {
    log('error', 'failed to reload the reader token: keeping the previous one', {
      error: describe(error),
    })
  })
}

await runProcess('dashboard', start)
