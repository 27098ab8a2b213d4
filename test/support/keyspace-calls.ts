// An in-process cluster whose keyspaces a test calls directly, without a front.

import assert from 'node:assert/strict'
import { DevCluster } from '../../ops/machine/dev/cluster.ts'
import { Clerk } from '../../server/client/clerk.ts'
import { REAL_ENVIRONMENT } from '../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../server/client/keyspaces/keyspace-client.ts'
import { linkOf } from '../../server/client/keyspaces/link.ts'
import { runShardctl } from './cluster/shardctl.ts'

export const EVERY_KEY = { from: '', to: '' }

export function putOp(key: string, value: string | Uint8Array, lease = 0n) {
  return { type: 'put', key, value: Buffer.from(value), lease, wantsPrevious: false } as const
}

export function txnOf(...success) {
  return { type: 'txn', compares: [], success, failure: [] } as const
}

export function keyspaceOf(clerk: Clerk, id = 1): KeyspaceClient {
  const link = linkOf(clerk)
  return new KeyspaceClient({ id, caller: null, link, environment: REAL_ENVIRONMENT })
}

/** All keys at a revision; 0: the current one. */
export async function entriesIn(keyspace: KeyspaceClient, revision = 0) {
  const entries = []
  const options = { take: 100_000, hasValues: true, counts: false, filter: null }
  let page = { revision, next: null }
  do {
    const scan = { type: 'scan', ...EVERY_KEY, ...options }
    const result = await keyspace.call(
      txnOf({ ...scan, revision: page.revision, cursor: page.next }),
    )
    assert.equal(result.type, 'done', result.failure)
    page = result.outcome.outcomes[0].page
    entries.push(...page.entries.map(entry => ({ ...entry, value: Buffer.from(entry.value) })))
  } while (page.next !== null)
  return entries
}

/** Replaces all keys with these, given by their versions, as an import or a restore does. */
export async function loadKeys(
  keyspace: KeyspaceClient,
  purpose,
  versions: Record<string, number>,
) {
  const common = { value: Buffer.from('loaded'), createRevision: 2, lease: 0n }
  const keys = Object.entries(versions).map(([key, version]) => ({
    ...common,
    key,
    version,
    modRevision: 1 + version,
  }))
  for (const call of [
    { type: 'beginLoad', purpose, replaces: true, asOf: 0 },
    { type: 'load', keys, leases: [] },
    { type: 'endLoad', revision: 0 },
  ])
    assert.equal((await keyspace.call({ ...call, loader: 1 })).type, 'done')
}

export async function startCluster(groups: number, flags: object) {
  const cluster = await DevCluster.start({ groups }, undefined, flags)
  const { shardmasters, token } = cluster.access
  const clerk = new Clerk({ shardmasters, token, timeoutMs: 60_000 })
  const env = {
    SHARDGLASS_SHARDMASTERS: shardmasters.join(),
    SHARDGLASS_TOKEN: token,
    SHARDGLASS_TIMEOUT: '60',
  }
  async function ctl(args: readonly string[], code = 0): Promise<string> {
    const said = await runShardctl(args, env)
    assert.equal(said.code, code, said.err)
    return said.out + said.err
  }
  const stop = () => clerk.close().then(() => cluster.stop())
  return { cluster, clerk, env, ctl, stop }
}
