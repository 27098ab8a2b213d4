// The entry point of the front, which serves keyspaces to etcd clients. It is configured by flags or
// environment variables: see --help.

import { once } from 'node:events'
import { createServer } from 'node:net'
import { hostname } from 'node:os'
import { DEFAULT_KEYSPACE } from '../server/base/keyspace-rows.ts'
import type { NamedKeyspace } from '../server/base/tokens.ts'
import { Clerk, ShardmasterClient } from '../server/client/clerk.ts'
import { Catalog } from '../server/client/keyspaces/catalog.ts'
import { REAL_ENVIRONMENT } from '../server/client/keyspaces/environment.ts'
import { CALL_TIMEOUT_MS } from '../server/client/keyspaces/keyspace-client.ts'
import { AS_PEER } from '../server/client/keyspaces/link.ts'
import { followPeerTokens } from '../server/credentials/peer-tokens.ts'
import { followServices } from '../server/credentials/services-file.ts'
import { type FrontOptions, startFront } from '../server/etcd/front.ts'
import { FRONT_FLAGS } from '../server/etcd/front-flags.ts'
import { HostNames } from '../server/etcd/host-names.ts'
import { AcceptedTokens } from '../server/http/tokens/accepted-tokens.ts'
import { openFrontLink } from '../server/network/front/channels.ts'
import { listenOn } from '../server/process/address-families.ts'
import { formatHostPort, type HostPort } from '../server/process/flag-values.ts'
import { parseFlags } from '../server/process/flags.ts'
import { answerAgent } from '../server/process/inquiry.ts'
import { type Lifecycle, Refusal, type Running, runProcess } from '../server/process/lifecycle.ts'
import { keepToDataFolder } from '../server/runtime/disk/data-folder.ts'
import { nameOf } from '../server/runtime/options.ts'
import { processTls, startTls } from '../server/tls/process-tls.ts'
import { schemeOf } from '../server/tls/tls-flags.ts'
import { followCluster } from './cluster-state/membership/follow-cluster.ts'
import { expandLocal } from './machine/local/setup.ts'
import { altNamesOf } from './machine/provision/x509.ts'

const argv = process.argv.slice(2)

async function start(lifecycle: Lifecycle): Promise<Running> {
  const { log } = lifecycle
  const options = parseFlags('start-front', FRONT_FLAGS, expandLocal(argv), text =>
    log('warn', text),
  )
  const { listen: address, data, shardmasters, endpoints } = options
  if (shardmasters.length === 0) throw new Refusal('--shardmasters needs at least one URL')
  // Without a CA the certificate is only for clients, as before a cluster without TLS.
  await startTls(options, { isPeer: options.tlsCa !== undefined }, lifecycle)
  if (processTls()?.isEnforced && shardmasters.some(url => url.startsWith('http:')))
    log('warn', 'using TLS for http:// URLs too: leave out --tls-ca if the cluster has no TLS')
  // Changes of the tokens would wait for a front that has reported and then cannot serve.
  await checkAddress(address)
  const host = ['0.0.0.0', '::'].includes(address.host) ? hostname() : address.host
  const urlAt = (port: number): string =>
    options.advertise ?? `${schemeOf(options)}://${formatHostPort({ host, port })}`
  let own = urlAt(address.port)
  const peerTokens = followPeerTokens(options.peerTokenFile, lifecycle)
  const tokens = new AcceptedTokens(null, peerTokens, lifecycle)
  keepToDataFolder(data)
  const credential = (): string => peerTokens()[0] ?? ''
  const following = { folder: data, shardmasters, nodes: endpoints, credential, log }
  const follower = await followCluster(`front ${own}`, tokens, following)
  const clerk = new Clerk({
    ...AS_PEER,
    shardmasters: follower.shardmasters(),
    endpoints,
    token: credential,
  })
  const services = followServices(options.servicesFile)
  const members = (): readonly string[] => [
    ...new Set([own, ...(services().fronts ?? options.fronts)]),
  ]
  const link = openFrontLink(clerk, peerTokens)
  const masters = new ShardmasterClient({ shardmasters, token: credential })
  const catalog = new Catalog({
    link,
    shardmasters: masters,
    environment: REAL_ENVIRONMENT,
    timeoutMs: CALL_TIMEOUT_MS,
  })
  const front = await startFront({
    address,
    tls: processTls(),
    link,
    ...accessOf(tokens, catalog, members),
    members,
    version: options.etcdVersion,
    acts: follower.acts,
    log,
  })
  own = urlAt(front.port)
  log('info', 'serving', { port: front.port })
  // The offer to answer tells the agent that the front serves.
  answerAgent(() => ({}))
  return {
    stop: async () => {
      await front.stop()
      link.close()
      follower.stop()
      await Promise.all([clerk.close(), masters.close()])
    },
  }
}

function accessOf(
  tokens: AcceptedTokens,
  catalog: Catalog,
  fronts: () => readonly string[],
): Pick<FrontOptions, 'tokens' | 'siblingsOf'> {
  // Each call looks at its host name, so the lists are made only when the tokens change.
  let granted: readonly NamedKeyspace[] = []
  let known = new Set<string>()
  let labelled = new Set<string>()
  let listed: readonly NamedKeyspace[] = [DEFAULT_KEYSPACE]
  const index = (): void => {
    const { entries } = tokens.fromCluster
    const lists = entries.map(({ hash }) => tokens.keyspaceToken(hash)?.keyspaces ?? [])
    granted = lists.flat()
    labelled = new Set(lists.flatMap(list => list.slice(1)).map(({ name }) => name))
    known = new Set([...listed, ...granted].map(({ name }) => name))
  }
  const refresh = async (): Promise<void> => {
    index()
    // The catalog adds the keyspaces without a token. A front must serve while it is down.
    listed = await catalog.names().catch(() => listed)
    index()
  }
  void refresh()
  tokens.auth.onChange(refresh)
  const certified = (): readonly string[] => {
    const certificate = processTls()?.loaded.own
    return certificate ? altNamesOf(certificate) : []
  }
  const names = new HostNames({
    fronts,
    certified,
    isKeyspace: name => known.has(name),
    needsLabel: name => labelled.has(name),
  })
  return {
    tokens: {
      byHash: hash => tokens.keyspaceToken(hash),
      keyspaceIds: () => granted.map(({ id }) => id),
      isMisdirected: (host, keyspace) => names.isMisdirected(host, keyspace),
      meters: tokens.auth.meters,
      onChange: tokens.auth.onChange,
    },
    siblingsOf: host => names.siblingsOf(host),
  }
}

/** The refusal has the system's error code, by which an agent knows a port in use. */
async function checkAddress(address: HostPort): Promise<void> {
  const server = createServer(socket => socket.destroy())
  try {
    await listenOn(server, address)
  } catch (cause) {
    throw new Refusal(`cannot listen on ${formatHostPort(address)}`, { cause })
  }
  await once(server.close(), 'close')
}

await runProcess(nameOf(argv, 'front'), start)
