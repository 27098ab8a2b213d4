// The source of `shardctl keyspace import` that is etcd's snapshot, or a member's `db`.

import { closeSync, fstatSync, openSync, readSync, statSync } from 'node:fs'
import { spanOfPrefix } from '../../../server/shardkv/keyspaces/calls.ts'
import { revisionAt } from '../../../server/shardkv/keyspaces/header.ts'
import { nextEpoch } from '../../../server/shardmaster/config/epoch.ts'
import { plural } from '../../cluster-state/format.ts'
import { BadFile, type Bytes } from '../../procedures/keyspaces/bolt-reader.ts'
import type { Pages } from '../../procedures/keyspaces/differences.ts'
import type { Accounts } from '../../procedures/keyspaces/etcd-users.ts'
import { keepsOwnLeases, restoreInto } from '../../procedures/keyspaces/keyspace-restore.ts'
import { SavedEtcd } from '../../procedures/keyspaces/saved-etcd.ts'
import { RestoreError } from '../../procedures/restore/target.ts'
import { UsageError } from '../session.ts'
import { checkEmpty, type Source, type SourceOptions } from './import-source.ts'

export function fileSource(
  path: string,
  { prefix, replaces, onProgress, onNote }: SourceOptions & { readonly replaces: boolean },
): Source {
  const file = openFile(path)
  const saved = new SavedEtcd(file, prefix === '' ? null : spanOfPrefix(prefix))
  let accounts: Accounts | null = null
  /** The keys with a lease, as of the last pass. */
  let leased = 0
  /** A file that changes looks damaged, so that is examined first. */
  const explained = (error: unknown): never => {
    file.checkUnchanged()
    throw error instanceof BadFile
      ? new RestoreError('conflict', `${path} ${error.message}`)
      : error
  }
  async function* pages(): Pages {
    leased = 0
    try {
      for await (const page of saved.pages()) {
        leased += page.filter(({ lease }) => lease !== 0n).length
        yield page
      }
    } catch (error) {
      explained(error)
    }
    file.checkUnchanged()
  }
  return {
    async check() {
      try {
        await saved.open(share => onProgress(`reading: ${Math.floor(100 * share)} %`))
        accounts = saved.accounts()
      } catch (error) {
        explained(error)
      }
      file.checkUnchanged()
      if ((await saved.pages().next()).value?.length === 0) checkEmpty(saved.revision, prefix)
      if (!saved.hasChecksum)
        onNote(
          `${path} has no checksum. A member's db may lack the last writes, which are in its log`,
        )
    },
    pages,
    async copy(loader, total) {
      // Clients may have seen later revisions than the file's, so these go on from the clock.
      const floor = Math.max(saved.revision, revisionAt(nextEpoch(0, Date.now())))
      const canKeepLeases = (await loader.status()).limits !== undefined
      const plan = { replaces, asOf: 0, revision: floor, knowsLeases: false, canKeepLeases }
      const keepsLeases = await keepsOwnLeases(loader, plan)
      const { keys, leases, revision } = await restoreInto(
        loader,
        { pages, leases: saved.leases },
        { purpose: 'importing', ...plan },
        {
          onClearing: () => onProgress('clearing'),
          onProgress: tally => onProgress(`copying: ${tally.keys} of ${plural(total, 'key')}`),
        },
      )
      const revisions = { revision, etcdRevision: saved.revision }
      if (!keepsLeases) return { ...revisions, keys, leases }
      const kept = `${loader.name} has kept its ${plural(leases, 'lease')} with their keys`
      onNote(`${kept}, in place of the file's ${plural(leased, 'key')} with a lease`)
      return { ...revisions, keys: total - leased, leases: 0 }
    },
    accounts: async () => accounts,
    close: () => saved.close().finally(file.close),
  }
}

function openFile(path: string): Bytes & { checkUnchanged(): void; close(): void } {
  const found = statSync(path, { throwIfNoEntry: false })
  if (found === undefined) {
    const expected = 'a snapshot, or URLs such as https://10.0.0.1:2379'
    throw new UsageError(`--from must be ${expected}, and there is no file ${path}`)
  }
  if (found.isDirectory())
    throw new UsageError(`${path} is a folder: in etcd's data folder, give member/snap/db`)
  if (!found.isFile()) throw new UsageError(`${path} is no regular file: save it as one first`)
  const descriptor = openReadable(path)
  const { size, mtimeMs } = fstatSync(descriptor)
  return {
    size,
    read(offset, length) {
      // From the pool, it would stay in memory with the small buffers that the sort keeps.
      const bytes = Buffer.allocUnsafeSlow(length)
      if (readSync(descriptor, bytes, 0, length, offset) === length) return bytes
      throw new BadFile('is truncated')
    },
    checkUnchanged() {
      const now = fstatSync(descriptor)
      if (now.size === size && now.mtimeMs === mtimeMs) return
      const advice = 'if its etcd runs, stop that, or give its URL to --from'
      throw new RestoreError('conflict', `${path} has changed while it was read: ${advice}`)
    },
    close: () => closeSync(descriptor),
  }
}

function openReadable(path: string): number {
  try {
    return openSync(path, 'r')
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${(error as NodeJS.ErrnoException).code}`)
  }
}
