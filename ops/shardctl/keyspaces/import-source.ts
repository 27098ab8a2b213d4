// What `shardctl keyspace import` needs of its source, and the source that is a running etcd.

import type { ByteString } from '../../../server/base/bytes.ts'
import { keyText } from '../../../server/telemetry/keys/key-text.ts'
import type { Pages } from '../../procedures/keyspaces/differences.ts'
import { Denied, keysOf, RANGE } from '../../procedures/keyspaces/etcd-calls.ts'
import { type EtcdAccess, EtcdConnection } from '../../procedures/keyspaces/etcd-connection.ts'
import {
  EtcdImport,
  type Imported,
  type ImportOptions,
} from '../../procedures/keyspaces/etcd-import.ts'
import { rangeOf } from '../../procedures/keyspaces/etcd-pages.ts'
import { type Accounts, readAccounts } from '../../procedures/keyspaces/etcd-users.ts'
import type { Loader } from '../../procedures/keyspaces/loader.ts'
import { RestoreError } from '../../procedures/restore/target.ts'

export type Source = {
  /** Throws what is wrong with the source itself. */
  check(): Promise<void>
  pages(): Pages
  /** Can be repeated. `keys` is about how many there are. */
  copy(loader: Loader, keys: number): Promise<Imported>
  /** Null if the user may not read them. */
  accounts(): Promise<Accounts | null>
  close(): Promise<void>
}

export type SourceOptions = Pick<ImportOptions, 'onProgress' | 'onNote'> & {
  readonly prefix: ByteString
}

export function runningSource(
  access: EtcdAccess,
  options: SourceOptions & Pick<ImportOptions, 'idleMs' | 'leaseWaitMs'>,
): Source {
  const { prefix } = options
  const etcd = new EtcdConnection(access)
  return {
    async check() {
      const { header, count } = await etcd
        .call(RANGE, { ...rangeOf(prefix), count_only: true })
        .catch((error: unknown) => {
          if (!(error instanceof Denied)) throw error
          const needed =
            prefix === ''
              ? 'all keys, or give --prefix'
              : `every key that begins with "${keyText(prefix)}"`
          throw new Denied(
            error.code,
            `${error.message}; the user must be allowed to read ${needed}`,
          )
        })
      checkRelease((await etcd.status())?.version ?? '')
      if (count === 0) checkEmpty(header?.revision ?? 0, prefix)
    },
    pages: () => keysOf(etcd, prefix, 0),
    copy: loader => new EtcdImport({ ...options, etcd, loader }).run(),
    accounts: () =>
      readAccounts(etcd).catch(error =>
        error instanceof RestoreError ? null : Promise.reject(error),
      ),
    close: async () => etcd.close(),
  }
}

/** Throws if a source without keys is probably not the one that was meant. */
export function checkEmpty(revision: number, prefix: ByteString): void {
  if (revision <= 1) {
    const cause =
      "the source has never had a key of the v3 API, and etcd's v2 keys cannot be imported"
    throw new RestoreError('conflict', `${cause}: for an empty keyspace, use keyspace create`)
  }
  if (prefix !== '')
    throw new RestoreError('conflict', `no key begins with "${keyText(prefix)}": check --prefix`)
}

/** Earlier releases cannot list their leases, split large events, or report a watch's progress. */
function checkRelease(version: string): void {
  if (!/^(?:2|3\.[0-3])\./.test(version)) return
  const advice = 'stop its clients, run etcdctl snapshot save, and give that file to --from'
  throw new RestoreError('conflict', `etcd ${version} is older than 3.4: ${advice}`)
}
