// The keyspaces in a release's data: how they are written, and what clients read in them.

import assert from 'node:assert/strict'
import type { TestCluster } from '../cluster/cluster.ts'
import { shardctlSays } from '../cluster/shardctl.ts'
import { entriesIn, keyspaceOf, putOp, txnOf } from '../keyspace-calls.ts'

const LEASE = -7n
const DAY_SECONDS = 86_400

type Shardctl = (...args: string[]) => Promise<string>

/** Writes two keyspaces, with history, a compaction and a lease, and deletes a third. */
export async function writeKeyspaces(cluster: TestCluster, shardctl: Shardctl) {
  await shardctl('keyspace', 'create', 'orders', '--quota', '1GiB', '--retention', '30d')
  await shardctl('keyspace', 'create', 'deleted')
  await shardctl('keyspace', 'delete', 'deleted', '--yes')
  await shardctl('keyspace', 'credentials', 'orders')
  for (const { id, keyspace } of await keyspacesIn(cluster)) {
    for (const call of [
      { type: 'grant', lease: LEASE, seconds: DAY_SECONDS },
      txnOf(putOp('versions', 'one'), putOp('gone', 'soon')),
      txnOf(putOp('versions', 'two'), putOp('\0\xff\x80', Buffer.from([0, 255, id]))),
      txnOf(putOp('versions', 'three'), putOp('empty', ''), putOp('lock', 'holder', LEASE)),
      txnOf({ type: 'delete', from: 'gone', to: 'gone\0', wantsPrevious: false }),
      txnOf(putOp('k'.repeat(1024), 'long')),
      { type: 'compact', revision: 3 },
    ])
      assert.notEqual((await keyspace.call(call)).type, 'failed')
  }
}

/** By name: the settings, the keys at each revision that is not compacted, and the lease. */
export async function keyspaceFacts(cluster: TestCluster) {
  const facts = {}
  for (const { name, keyspace } of await keyspacesIn(cluster)) {
    const { keys, leases, quota, retentionMs, historyBytesMax } = await keyspace.call({
      type: 'status',
    })
    const lease = await keyspace.call({ type: 'lease', lease: LEASE, keysFrom: '' })
    const revisions = []
    for (const revision of [0, 3, 4, 5, 6]) {
      const entries = await entriesIn(keyspace, revision)
      revisions.push(
        entries.map(one => ({
          ...one,
          value: one.value.toString('base64'),
          lease: `${one.lease}`,
        })),
      )
    }
    facts[name] = {
      keys,
      leases,
      quota,
      retentionMs,
      ...(historyBytesMax !== undefined && { historyBytesMax }),
      revisions,
      lease: [lease.seconds, lease.keys],
    }
  }
  return facts
}

async function keyspacesIn(cluster: TestCluster) {
  const listed = await shardctlSays(['keyspace', 'list', '--json'], cluster.shardctlEnv)
  const clerk = cluster.clerk(60_000)
  return JSON.parse(listed).keyspaces.map(one => ({ ...one, keyspace: keyspaceOf(clerk, one.id) }))
}
