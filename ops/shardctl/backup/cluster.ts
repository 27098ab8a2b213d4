// Reads from the shardmasters what `shardctl backup` needs besides keys: the cluster's identity,
// its configuration and its tokens.

import type { TokenList } from '../../../server/base/tokens.ts'
import { nodesOf, ShardglassError } from '../../../server/client/clerk.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { noGroup } from '../../../server/client/problem.ts'
import { tokenExport } from '../../../server/http/tokens/token-docs.ts'
import { fromJson } from '../../../server/shardmaster/config/schema.ts'
import { readStatus } from '../../cluster-state/cluster-view.ts'
import { httpPort } from '../../procedures/backup/capture/http-port.ts'
import { PAGES_MAX } from '../../procedures/backup/capture/page-reader.ts'
import { CaptureError } from '../../procedures/backup/capture/port.ts'
import { ClusterClock } from '../../procedures/backup/cluster-clock.ts'
import { isStill, originOf } from '../../procedures/backup/origin.ts'
import type { Origin } from '../../procedures/backup/records.ts'
import type { Description, SourceCluster } from '../../procedures/backup/source.ts'
import { AdminCalls, jsonPost } from '../../procedures/restore/admin-calls.ts'
import type { Session } from '../session.ts'
import type { BackupJob } from './job.ts'

const REFUSED = [401, 403]
/** A short timeout comes first, so that one unreachable node costs little. */
const STATUS_TIMEOUTS_MS = [500, 2_000]

/** A replica gets this share of `--timeout` before the next one is tried. */
const SILENCE_SHARE = 0.2

type Parts = {
  readonly connections: Connections
  readonly clock: ClusterClock
  readonly onWarning: (text: string) => void
}

type OpenSource = {
  readonly source: Pick<
    BackupJob['source'],
    'cluster' | 'silenceMs' | 'stallMsMax' | 'portWith' | 'onWarning'
  >
  readonly clock: ClusterClock
  close(): Promise<unknown>
}

/** How a backup reaches the session's cluster. */
export function openSource(session: Session, onWarning: Parts['onWarning']): OpenSource {
  const { shardmasters, token, timeoutMs } = session
  const connections = new Connections({ perNode: PAGES_MAX })
  const clock = new ClusterClock()
  const cluster = new HttpSourceCluster(session, { connections, clock, onWarning })
  return {
    source: {
      cluster,
      silenceMs: timeoutMs * SILENCE_SHARE,
      stallMsMax: timeoutMs,
      portWith: signal => httpPort({ connections, shardmasters, token, clock, signal }),
      onWarning,
    },
    clock,
    close: () => Promise.all([connections.close(), cluster.close()]),
  }
}

export class HttpSourceCluster implements SourceCluster {
  private readonly session: Session
  private readonly parts: Parts
  private readonly calls: AdminCalls

  constructor(session: Session, parts: Parts) {
    this.session = session
    this.parts = parts
    this.calls = new AdminCalls(session)
  }

  async describe(signal: AbortSignal): Promise<Description> {
    const { shardmasters, givenMasters, token, timeoutMs } = this.session
    const { clock, connections } = this.parts
    const config = await shardmasters.query(-1, { signal }).catch(error => {
      const isOutage = error instanceof ShardglassError && !REFUSED.includes(error.status ?? 0)
      throw isOutage ? new CaptureError(error.message, { cause: error }) : error
    })
    if (Object.keys(config.groups).length === 0) {
      const cause = noGroup('the cluster has no group to back up')
      throw new CaptureError(cause.message, { cause })
    }
    const urls = [...givenMasters, ...nodesOf(config).slice(0, 3)]
    const [cluster] = await Promise.all([
      clusterName(urls, token),
      clock.measure(connections, urls, timeoutMs),
    ])
    if (cluster === undefined) throw new CaptureError('no node reports the name of the cluster')
    return { config, origin: originOf(cluster, config) }
  }

  async tokens(origin: Origin, signal: AbortSignal): Promise<TokenList> {
    const { 0: urls = [] } = await this.session.shardmasters.members({ signal })
    const response = await this.calls.post(urls, () => jsonPost('/v1/tokens/export', {}))
    const exported = fromJson(tokenExport, response)
    const { cluster, identity, tokens, keyspaceTokens = [], restrictedTokens = [] } = exported
    const all = { ...tokens, entries: [...tokens.entries, ...keyspaceTokens, ...restrictedTokens] }
    if (isStill(origin, { cluster, ...(identity && { identity }) })) return all
    throw new Error('the shardmasters belong to another cluster now')
  }

  close(): Promise<void> {
    return this.calls.close()
  }
}

async function clusterName(urls: readonly string[], token: string): Promise<string | undefined> {
  for (const timeoutMs of STATUS_TIMEOUTS_MS) {
    const views = await Promise.all(urls.map(url => readStatus(url, { token, timeoutMs })))
    const name = views.find(({ status }) => status !== null)?.status?.cluster
    if (name !== undefined) return name
  }
  return undefined
}
