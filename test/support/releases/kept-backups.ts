// The backups in a release's data, made by its own shardctl: one file, and a folder of `--follow`.

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { built, Child } from '../cluster/child.ts'
import { type TestCluster, until } from '../cluster/cluster.ts'

export const BACKUP_FILE = 'backups/single.backup'
export const BACKUP_FOLDER = 'backups/followed'

/** Key → its value in base64, and whether it has a TTL. */
export type Contents = Record<string, readonly [value: string, hasTtl: boolean]>

export async function contentsOf(cluster: TestCluster): Promise<Contents> {
  const contents: Contents = {}
  for await (const { key, value, ttlMs } of cluster.clerk(60_000).list({ values: true })) {
    contents[key] = [value.toString('base64'), ttlMs !== null]
  }
  return contents
}

/** Returns what the file holds, as does the folder's first cut, and what its last cut holds. */
export async function makeBackups(cluster: TestCluster, root: string) {
  const clerk = cluster.clerk(60_000)
  const folder = join(cluster.folder, BACKUP_FOLDER)
  const backup = (...args: string[]) =>
    new Child('backup').run(
      built('ops/shardctl.js', ['--timeout', '60', 'backup', ...args], root),
      cluster.shardctlEnv,
    )
  const files = () =>
    readdirSync(folder, { recursive: true }).filter(name => name.endsWith('.backup')).length
  mkdirSync(join(cluster.folder, 'backups'))
  for (const name of ['changed', 'deleted']) await clerk.put(`backed-up/${name}`, 'before')
  const single = backup(join(cluster.folder, BACKUP_FILE))
  assert.equal(await single.gone(), 0, single.output)
  const first = await contentsOf(cluster)
  const follower = backup('--follow', folder, '--every', '1s')
  try {
    await until('the full backup', () => existsSync(folder) && files() === 1)
    // One transaction, so that the next file has all of it.
    await clerk.atomic(
      [],
      [
        { op: 'put', key: 'backed-up/changed', value: 'after' },
        { op: 'put', key: 'backed-up/added', value: 'after', ttlMs: 86_400_000 },
        { op: 'delete', key: 'backed-up/deleted' },
      ],
    )
    await until('a file of changes', () => files() > 1)
  } finally {
    await follower.kill('SIGTERM')
  }
  return { first, last: await contentsOf(cluster) }
}
