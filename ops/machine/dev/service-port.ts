// The port of `shardglass dev --listen`. It is a machine's API port without TLS, so it is the only
// one that a container has to publish.

import { Entries } from '../../../server/http/entries.ts'
import { createAuth } from '../../../server/http/gate/auth.ts'
import { ResponseBudget } from '../../../server/http/responses/budget.ts'
import { Listener } from '../../../server/http/server.ts'
import { formatHostPort, type HostPort } from '../../../server/process/flag-values.ts'
import { Refusal } from '../../../server/process/lifecycle.ts'
import type { Log } from '../../../server/process/log.ts'
import { type ShardkvEntry, shardkvTable } from '../../../server/runtime/node-routes.ts'
import { ApiPort } from '../host/api-port.ts'
import type { DevCluster } from './cluster.ts'
import type { ClusterAccess } from './testing.ts'

const LOOPBACK_OF: ReadonlyMap<string, string> = new Map([
  ['0.0.0.0', '127.0.0.1'],
  ['::', '::1'],
])

/** Serves until the process ends. Resolves to the cluster's access through this port. */
export async function openServicePort(
  { access, credentials }: DevCluster,
  address: HostPort,
  log: Log,
): Promise<ClusterAccess> {
  const { shardmasters, groups, token } = access
  const keys = Object.values(groups).flat()
  const any = [...shardmasters, ...keys]
  const ownPorts = any.map(url => new URL(url).host)
  const targets = { keys, shardmasters, any, planned: any, agent: [], ownPorts }
  // Each node is a host of its own, so the port forwards everything.
  const entries = new Entries<ShardkvEntry>()
  // The port would log that it keeps trying, whereas this command ends.
  let onLog: Log = () => undefined
  const port = await new ApiPort({
    address,
    tls: null,
    auth: createAuth({ tokens: [], peerTokens: () => [credentials.peerToken] }),
    host: { entries, table: shardkvTable(entries, new ResponseBudget()), listener: new Listener() },
    targets: () => targets,
    readerToken: () => token,
    log: (...line) => onLog(...line),
  }).opened()
  if (typeof port === 'string')
    throw new Refusal(`cannot listen on ${formatHostPort(address)}: ${port}`)
  onLog = log
  const host = LOOPBACK_OF.get(address.host) ?? address.host
  const url = `http://${formatHostPort({ host, port })}`
  return { ...access, url, shardmasters: [url] }
}
