// The contents of a cluster as clients can read them: keys with their versions, responses to
// retries, configurations, traces, the dashboard's audit.

import { ArchiveClient } from '../../../ops/archive/client.ts'
import { asked } from '../../releases/programs/http-requests.ts'
import { TOKEN } from '../cluster/cluster.ts'
import type { KeptCluster } from './kept-cluster.ts'

export type Facts = {
  /** [key, value in base64, version]; null: no such key. */
  readonly keys: readonly (readonly [string, string, number] | readonly [string, null])[]
  readonly repeats: readonly Repeat[]
  readonly configs: readonly unknown[]
  readonly instance: unknown
  readonly handoffs: unknown
  /** Newest first. */
  readonly audit: readonly unknown[]
}

type Repeat = readonly [path: string, status: number, body: string, tag: string]

const CLIENT = 'c'.repeat(32)
const HISTORY = 1000

/** Requests of one client, each with its number: asking again changes nothing. */
const REPEATS = ['puthash/repeated/a', 'puthash/repeated/b', 'puthash/repeated/a']

export async function factsOf(kept: KeptCluster, keys: readonly string[]): Promise<Facts> {
  const { cluster } = kept
  const [clerk, shardmasters] = [cluster.clerk(60_000), cluster.shardmasters(60_000)]
  const archive = new ArchiveClient({ url: kept.archiveUrl, token: TOKEN, timeoutMs: 60_000 })
  try {
    const repeats = [await repeatedChange(kept)]
    for (const [at, path] of REPEATS.entries()) repeats.push(await repeated(kept, path, at + 1))
    const found = keys.map(async key => {
      const entry = await clerk.get(key)
      if (entry === null) return [key, null] as const
      return [key, entry.value.toString('base64'), entry.version] as const
    })
    const configs = await shardmasters.history(HISTORY)
    const audit = await auditOf(kept)
    return { keys: await Promise.all(found), repeats, configs, audit, ...(await tracesOf(archive)) }
  } finally {
    await archive.close()
  }
}

/** Counters in both groups, which one transaction has set to 5. */
export const SUMS = Array.from({ length: 12 }, (_, at) => `sums/${at}`)

/** That transaction, or a retry of it. Returns the status. */
export async function addToSums({ cluster }: KeptCluster): Promise<number> {
  const headers = {
    'content-type': 'application/json',
    'idempotency-key': 'sums/1',
    'shardglass-timeout-ms': '60000',
  }
  const body = JSON.stringify({ ops: SUMS.map(key => ({ op: 'add', key, amount: 5 })) })
  const site = { url: cluster.node('kv1-0').url, token: TOKEN }
  return (await asked(site, '/v1/atomic', { method: 'POST', headers, body })).status
}

/** Takes (POST) or renews (PUT) the cluster's one lock over HTTP. */
export function lockRequest({ cluster }: KeptCluster, method: string, { ttl, tag = null }) {
  const headers = { 'shardglass-timeout-ms': '60000', ...(tag !== null && { 'if-match': tag }) }
  const site = { url: cluster.node('kv1-0').url, token: TOKEN }
  return asked(site, `/v1/locks/held?ttl=${ttl}`, { method, headers })
}

/** The writes of some keys, as the archive's history has them. */
export async function writesOf({ cluster }: KeptCluster) {
  const site = { url: cluster.node('kv1-0').url, token: TOKEN }
  const writes = []
  for (const key of ['versions', 'deleted', 'hashes', SUMS[0], 'backed-up/deleted']) {
    const { status, body } = await asked(site, `/v1/history?key=${key}`)
    if (status !== 200) throw new Error(`the history of ${key}: ${body}`)
    const { entries } = JSON.parse(body.toString())
    writes.push([key, entries.filter(({ type }) => type === 'write')])
  }
  return writes
}

async function tracesOf(archive: ArchiveClient): Promise<Pick<Facts, 'instance' | 'handoffs'>> {
  const instance = foundIn(await archive.instance(1, 20))
  const handoffs = []
  // On a busy machine the archive runs out of time, and returns a short page.
  for (let before: string | undefined; ;) {
    const page = foundIn(await archive.handoffs({ before }))
    // How long a shard paused is worked out from the spans, and more closely in later releases.
    handoffs.push(...page.handoffs.map(({ pauseMicros: _, ...rest }) => rest))
    if (page.next === null) return { instance, handoffs }
    before = page.next
  }
}

function foundIn(result) {
  if (result.type !== 'found') throw new Error(JSON.stringify(result))
  return result.value
}

async function repeated({ cluster }: KeptCluster, path: string, number: number): Promise<Repeat> {
  const headers = { 'idempotency-key': `${CLIENT}/${number}`, 'shardglass-acked': '0' }
  const how = { method: 'POST', headers, body: `value ${number}` }
  const url = cluster.group(1)[0]?.url ?? ''
  const { status, body, headers: said } = await asked({ url, token: TOKEN }, `/v1/${path}`, how)
  return [path, status, body.toString('base64'), said.get('etag') ?? '']
}

/** It moved a shard once, and moves none since. */
async function repeatedChange({ cluster }: KeptCluster): Promise<Repeat> {
  const path = '/v1/config/move'
  const headers = {
    ...{ 'content-type': 'application/json', 'shardglass-acked': '0' },
    'idempotency-key': `${CLIENT}/1`,
  }
  const how = { method: 'POST', headers, body: JSON.stringify({ shard: 3, gid: 2 }) }
  const url = cluster.shardmasterUrls[0] ?? ''
  const { status, body, headers: said } = await asked({ url, token: TOKEN }, path, how)
  return [path, status, body.toString('base64'), said.get('etag') ?? '']
}

async function auditOf(kept: KeptCluster): Promise<readonly unknown[]> {
  const page = await kept.page('/settings.json')
  if (typeof page !== 'object' || page === null || !('audit' in page)) throw new Error('no audit')
  const entries = Array.isArray(page.audit) ? page.audit : []
  // These are derived from the cluster's tokens, and dated among those that a release has stored.
  return entries.filter(({ id }) => !id.startsWith('token/'))
}
