// The process `dashboard`: the admin pages over HTTP. Everything is configured by flags or
// environment variables: see --help.

import { followTokens, readTokens } from '../server/credentials/tokens-file.ts'
import { createAuth } from '../server/http/gate/auth.ts'
import { startHttpServer } from '../server/http/server.ts'
import { describe, type Life, live, Refusal, type Running } from '../server/process/lifecycle.ts'
import { startTls } from '../server/tls/process-tls.ts'
import { createDashboard } from './assembly.ts'
import { LoginLink } from './auth/login-link.ts'
import { dashboardOptions } from './options.ts'

const argv = process.argv.slice(2)
/** Time for requests under way when it is told to stop, in ms. */
const REQUESTS_MS = 500

async function start(life: Life): Promise<Running> {
  const options = dashboardOptions(argv)
  startTls(options, { isPeer: false }, life)
  const auth = createAuth({ tokens: readTokens(options.tokensFile), peerTokens: () => [] })
  const tokens = followTokens(options.tokensFile, auth, life)
  const onFault = (error: unknown): void => {
    life.log('error', 'a request failed unexpectedly', { error: describe(error) })
  }
  const dashboard = createDashboard({
    ...options,
    auth,
    onFault,
    nowMs: Date.now,
    loginLink:
      options.linkTokenFile === null
        ? null
        : new LoginLink({
            url: options.advertise,
            file: options.linkFile,
            tokenFile: options.linkTokenFile,
          }),
  })
  const server = await startHttpServer({ ...options.listen, ...dashboard.http }).catch(cause => {
    const { host, port } = options.listen
    throw new Refusal(`cannot listen on ${host}:${port}`, { cause })
  })
  life.log('info', 'serving', { url: options.advertise })
  return {
    stop: async () => {
      tokens.stop()
      await server.close({ graceMs: REQUESTS_MS })
      await dashboard.close()
    },
  }
}

await live('dashboard', start)
