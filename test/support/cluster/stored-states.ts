// What the replicas of a cluster have stored, byte for byte, once nothing changes any more.

import { join } from 'node:path'
import * as assert from 'uvu/assert'
import { openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'
import { type ClusterNode, type TestCluster, until } from './cluster.ts'

type Slots = { readonly decided: number; readonly applied: number; readonly durable: number }

/** Ends all nodes, and compares the replicas of each group. Returns how many entries they hold. */
export async function compareStores(cluster: TestCluster): Promise<number> {
  await until('all replicas have stored all slots', () => isSettled(cluster))
  await Promise.all(cluster.nodes.map(({ name }) => cluster.kill(name)))
  let entries = 0
  for (const gid of new Set(cluster.nodes.map(node => node.gid))) {
    const stores = await Promise.all(cluster.group(gid).map(stored))
    const [first = new Map<string, string>()] = stores
    for (const other of stores) assert.equal(differences(first, other), [], `group ${gid}`)
    entries += first.size
  }
  return entries
}

async function isSettled(cluster: TestCluster): Promise<boolean> {
  for (const gid of new Set(cluster.nodes.map(node => node.gid))) {
    const all = await Promise.all(cluster.group(gid).map(({ name }) => cluster.status(name)))
    const slots = all.flatMap(status => {
      const { decided, applied, durable } = (status?.slots ?? {}) as Partial<Slots>
      return [decided, applied, durable]
    })
    if (slots[0] === undefined || new Set(slots).size > 1) return false
  }
  return true
}

async function stored({ folder }: ClusterNode): Promise<ReadonlyMap<string, string>> {
  const store = await openLmdbStore(join(folder, 'store'), {
    onFailure: error => {
      throw error
    },
  })
  const entries = [...store.range({ from: '', to: '\xff' })]
  await store.close()
  return new Map(entries.map(([key, value]) => [key, Buffer.from(value).toString('latin1')]))
}

/** The first few keys whose bytes are not the same. */
function differences(
  one: ReadonlyMap<string, string>,
  other: ReadonlyMap<string, string>,
): readonly string[] {
  const keys = new Set([...one.keys(), ...other.keys()])
  return [...keys].filter(key => one.get(key) !== other.get(key)).slice(0, 5)
}
