// The entry point of the front, which serves keyspaces to etcd clients. It is configured by flags or
// environment variables: see --help.

import { hostname } from 'node:os'
import { Clerk } from '../server/client/clerk.ts'
import { linkOf } from '../server/client/keyspaces/link.ts'
import { followPeerTokens } from '../server/credentials/peer-tokens.ts'
import { startFront } from '../server/etcd/front.ts'
import { FRONT_FLAGS } from '../server/etcd/front-flags.ts'
import { AcceptedTokens } from '../server/http/tokens/accepted-tokens.ts'
import { formatHostPort } from '../server/process/flag-values.ts'
import { parseFlags } from '../server/process/flags.ts'
import { type Lifecycle, Refusal, type Running, runProcess } from '../server/process/lifecycle.ts'
import { keepToDataFolder } from '../server/runtime/disk/data-folder.ts'
import { nameOf } from '../server/runtime/options.ts'
import { processTls, startTls } from '../server/tls/process-tls.ts'
import { schemeOf } from '../server/tls/tls-flags.ts'
import { canListen } from './local/ports.ts'
import { expandLocal } from './local/setup.ts'
import { followCluster } from './membership/follow-cluster.ts'

const argv = process.argv.slice(2)

async function start(lifecycle: Lifecycle): Promise<Running> {
  const { log } = lifecycle
  const options = parseFlags('start-front', FRONT_FLAGS, expandLocal(argv), text =>
    log('warn', text),
  )
  const { listen: address, data, shardmasters } = options
  if (shardmasters.length === 0) throw new Refusal('--shardmasters needs at least one URL')
  // Without a CA the certificate is only for clients, as before a cluster without TLS.
  await startTls(options, { isPeer: options.tlsCa !== undefined }, lifecycle)
  if (processTls()?.isEnforced && shardmasters.some(url => url.startsWith('http:')))
    log('warn', 'using TLS for http:// URLs too: leave out --tls-ca if the cluster has no TLS')
  // Changes of the tokens would wait for a front that has reported and then cannot serve.
  if (!(await canListen(address.port, address.host)))
    throw new Refusal(
      `cannot listen on ${formatHostPort(address)}: it is in use, or not an address of this machine`,
    )
  const host = ['0.0.0.0', '::'].includes(address.host) ? hostname() : address.host
  const urlAt = (port: number): string =>
    options.advertise ?? `${schemeOf(options)}://${formatHostPort({ host, port })}`
  let own = urlAt(address.port)
  const peerTokens = followPeerTokens(options.peerTokenFile, lifecycle)
  const tokens = new AcceptedTokens(null, peerTokens, lifecycle)
  keepToDataFolder(data)
  const credential = (): string => peerTokens()[0] ?? ''
  const following = { folder: data, shardmasters, nodes: [], credential, log }
  const follower = await followCluster(`front ${own}`, tokens, following)
  const clerk = new Clerk({ shardmasters: follower.shardmasters(), token: credential })
  const front = await startFront({
    address,
    tls: processTls(),
    link: linkOf(clerk),
    tokens: { byHash: hash => tokens.keyspaceToken(hash), onChange: tokens.auth.onChange },
    members: () => [own, ...options.fronts.filter(url => url !== own)],
    log,
  })
  own = urlAt(front.port)
  log('info', 'serving', { port: front.port })
  return {
    stop: async () => {
      await front.stop()
      follower.stop()
      await clerk.close()
    },
  }
}

await runProcess(nameOf(argv, 'front'), start)
