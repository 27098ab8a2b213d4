// The backups in a release's data, made by its own shardctl: one file, and a folder of `--follow`,
// in the clear, encrypted, and in a bucket.

import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateIdentity, identityToRecipient } from 'age-encryption'
import { built, Child } from '../cluster/child.ts'
import { type TestCluster, until } from '../cluster/cluster.ts'
import { IN_BUCKET, type KeptBucket } from './kept-bucket.ts'

/** Where the backups are, below the cluster's folder. */
export function backupPaths(folder: string, isEncrypted: boolean) {
  const parent = join(folder, isEncrypted ? 'encrypted' : 'backups')
  const [file, followed, identity] = ['single.backup', 'followed', 'identity'].map(name =>
    join(parent, name),
  )
  return { parent, file, followed, identity }
}

/** Key → its value in base64, and whether it has a TTL. */
export type Contents = Record<string, readonly [value: string, hasTtl: boolean]>

export async function contentsOf(cluster: TestCluster): Promise<Contents> {
  const contents: Contents = {}
  for await (const { key, value, ttlMs } of cluster.clerk(60_000).list({ values: true })) {
    contents[key] = [value.toString('base64'), ttlMs !== null]
  }
  return contents
}

type Destination = {
  readonly file: string
  readonly followed: string
  readonly flags: readonly string[]
  /** What is below `followed`, and perhaps more. */
  names(): readonly string[] | Promise<readonly string[]>
}

export async function makeBackups(cluster: TestCluster, root: string, isEncrypted = false) {
  const { parent, file, followed, identity } = backupPaths(cluster.folder, isEncrypted)
  mkdirSync(parent)
  const flags = isEncrypted ? ['--encrypt-to', await newRecipient(identity)] : []
  const names = () => (existsSync(followed) ? readdirSync(followed, { recursive: true }) : [])
  return backUp(cluster, root, { file, followed, flags, names })
}

export function makeBackupsInBucket(cluster: TestCluster, root: string, bucket: KeptBucket) {
  return backUp(cluster, root, { ...IN_BUCKET, flags: [], names: bucket.paths })
}

/** Returns what the file holds, as does the folder's first cut, and what its last cut holds. */
async function backUp(cluster: TestCluster, root: string, destination: Destination) {
  const { file, followed, flags, names } = destination
  const clerk = cluster.clerk(60_000)
  const backup = (...args: string[]) =>
    new Child('backup').run(
      built('ops/shardctl.js', ['--timeout', '60', 'backup', ...args, ...flags], root),
      cluster.shardctlEnv,
    )
  const cuts = async () => (await names()).filter(name => /Z\.(backup|cut)$/.test(name)).length
  await clerk.delete('backed-up/added')
  for (const name of ['changed', 'deleted']) await clerk.put(`backed-up/${name}`, 'before')
  const single = backup(file)
  assert.equal(await single.gone(), 0, single.output)
  const first = await contentsOf(cluster)
  const follower = backup('--follow', followed, '--every', '1s')
  try {
    await until('the full backup', async () => (await cuts()) > 0)
    // One transaction, so that the next file has all of it.
    await clerk.atomic(
      [],
      [
        { op: 'put', key: 'backed-up/changed', value: 'after' },
        { op: 'put', key: 'backed-up/added', value: 'after', ttlMs: 86_400_000 },
        { op: 'delete', key: 'backed-up/deleted' },
      ],
    )
    await until('a file of changes', async () => (await cuts()) > 1)
  } finally {
    await follower.kill('SIGTERM')
  }
  return { first, last: await contentsOf(cluster) }
}

/** Writes a private key that protects nothing but test data, and returns its public key. */
async function newRecipient(file: string): Promise<string> {
  const identity = await generateIdentity()
  writeFileSync(file, `${identity}\n`, { mode: 0o600 })
  return identityToRecipient(identity)
}
