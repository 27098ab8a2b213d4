// Adds the status and metrics of each node, the machines, and the archive's data to a support report.

import type { ShardmasterClient } from '../../../server/client/clerk.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { CLIENT_LIMIT_MAX } from '../../../server/http/clients/client-report.ts'
import { FLEET_HISTORY_MAX } from '../../../server/shardmaster/fleet/limits.ts'
import { ArchiveClient } from '../../archive/client.ts'
import { readClients } from '../../cluster-state/clients.ts'
import { nodeViews, readStatus, statusTable } from '../../cluster-state/cluster-view.ts'
import { isNode, newestTargets, urlOfTarget } from '../../cluster-state/membership/target-file.ts'
import { retentionText } from '../../cluster-state/retention.ts'
import type { Bundle } from './bundle.ts'
import { addTraces, type TraceSelection } from './traces.ts'

export type Access = { readonly token: string; readonly timeoutMs: number }

/** Host names in folder names are cut to this length, so that the whole path fits a tar header. */
const HOST_LENGTH_MAX = 36

/**
 * Adds every node's status and metrics. Any one of the `seeds` that is up can list the other nodes,
 * even without a quorum.
 */
export async function addNodes(
  bundle: Bundle,
  seeds: readonly string[],
  access: Access,
): Promise<void> {
  const targets = await newestTargets(
    { shardmasters: seeds, token: () => access.token },
    access.timeoutMs,
  )
  if (targets === null) {
    bundle.addMissing('list of nodes', 'no known node gave it; name any live node with --endpoints')
  }
  const listed = (targets ?? []).filter(isNode).map(urlOfTarget)
  const unlisted = await nodeViews(
    targets === null ? [] : seeds.filter(url => !listed.includes(url)),
    access.token,
  )
  // An API port has no status of its own.
  const ports = unlisted.filter(({ error }) => error === 'http-404').map(({ url }) => url)
  const urls = [...new Set([...listed, ...seeds.filter(url => !ports.includes(url))])]
  const views = await Promise.all(
    urls.map(async (url, at) => {
      const view = await readStatus(url, access)
      const host = new URL(url).host.replace(/[^\w.-]/g, '_').slice(0, HOST_LENGTH_MAX)
      const folder = `nodes/${at + 1}-${host}`
      await bundle.attempt(`node ${url}`, async () => {
        if (view.status === null) throw new Error(view.cause ?? view.error)
        await bundle.addJson(`${folder}/status.json`, view.json)
        await bundle.addText(`${folder}/metrics.txt`, await textAt(url, '/metrics', access))
      })
      return view
    }),
  )
  await bundle.addText('status.txt', statusTable(views))
  const live = urls.filter((_, at) => views[at]?.status)
  await bundle.addJson(
    'clients.json',
    await readClients(live, { sort: 'requests', limit: CLIENT_LIMIT_MAX }, access),
  )
}

/** Adds the view of the fleet, unless the cluster has no agents. */
export async function addMachines(bundle: Bundle, shardmasters: ShardmasterClient): Promise<void> {
  const fleet = await shardmasters.machines(FLEET_HISTORY_MAX, { isStale: true })
  if (fleet.machines.length + fleet.applicants.length > 0)
    await bundle.addJson('machines.json', fleet)
}

export async function addArchive(
  bundle: Bundle,
  [url, ...others]: readonly [string, ...string[]],
  access: Access,
  selection: TraceSelection,
): Promise<void> {
  const archive = new ArchiveClient({ url, others, ...access })
  const copy = (path: string, file: string): Promise<void>[] =>
    [url, ...others].map((base, at) => {
      const name = `archive/${at === 0 ? '' : `${at + 1}-`}${file}`
      return bundle.attempt(name, async () =>
        bundle.addText(name, await textAt(base, path, access)),
      )
    })
  try {
    const status = await archive.status()
    if (status.type !== 'found') throw new Error(`${status.reason} (${url})`)
    await bundle.addJson('archive/status.json', status.value)
    await bundle.addText('archive/retention.txt', retentionText(status.value, Date.now()))
    await Promise.all([...copy('/metrics', 'metrics.txt'), ...copy('/v1/audit', 'audit.json')])
    await bundle.attempt('traces', () => addTraces(bundle, archive, selection))
  } finally {
    await archive.close()
  }
}

async function textAt(url: string, path: string, access: Access): Promise<string> {
  const answer = await callNode(url, { ...access, path })
  if (answer.type === 'failed') throw new Error(`${path}: ${answer.reason}`)
  if (answer.status !== 200) throw new Error(`${path}: HTTP ${answer.status}`)
  return answer.body.toString()
}
