// `shardctl keyspace import`: checks a running etcd or its file, and copies it into a keyspace.

import { existsSync } from 'node:fs'
import { bytesOf } from '../../../server/base/bytes.ts'
import { SECOND } from '../../../server/base/duration.ts'
import { givenPath } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import type { Status } from '../../../server/shardkv/keyspaces/results.ts'
import { durationText, plural } from '../../cluster-state/format.ts'
import { keepsOwnLeases } from '../../procedures/keyspaces/keyspace-restore.ts'
import { type Loader, notEmpty } from '../../procedures/keyspaces/loader.ts'
import { checkFit } from '../../procedures/keyspaces/survey.ts'
import { RestoreError } from '../../procedures/restore/target.ts'
import { Progress } from '../progress.ts'
import { microsOf, type Session, say, sayFailure, show, UsageError } from '../session.ts'
import { catalogOf } from './catalog.ts'
import { accessOf, type EtcdctlFlags, variableOf } from './etcdctl-flags.ts'
import { fileSource } from './import-file.ts'
import { runningSource, type Source, type SourceOptions } from './import-source.ts'
import { credentialCommands } from './import-users.ts'
import { exitCodeOf, loaderOf, runLoad } from './loading.ts'

export type ImportFlags = EtcdctlFlags & {
  readonly from?: string
  readonly prefix?: string
  readonly replace?: boolean
  readonly idleFor: string
  readonly leaseWait?: string
}

type Listeners = Omit<SourceOptions, 'prefix'>

const LEASE_WAIT = '5min'
/** Outlasts a reboot of all machines. */
const OUTAGE_MS = 15 * 60_000

export async function importEtcd(
  session: Session,
  name: string,
  flags: ImportFlags,
): Promise<number> {
  const progress = new Progress(session, text => onNote(text))
  const onProgress = (text: string): void => progress.show(text)
  const onNote = (detail: string): void => {
    progress.clear()
    say(session.isJson ? JSON.stringify({ type: 'note', detail }) : escaped(detail))
  }
  const { replace: replaces = false } = flags
  const source = sourceOf(session, flags, { onProgress, onNote })
  try {
    // A mistake in the flags or the source must leave no keyspace behind.
    await source.check()
    const loader = await loaderFor(session, name, { replaces, onNote })
    const status = await loader.status()
    if (!replaces) await checkFree(loader, status)
    if (status.loading !== null) onNote(`taking over the unfinished load of ${name}`)
    const onChecked = (keys: number): void => onProgress(`checking: ${plural(keys, 'key')}`)
    const total = await checkFit(
      source.pages(),
      { name, status },
      { onProgress: onChecked, onNote },
    )
    const load = { loader, again: 'the import again', unfinished: 'not-imported' } as const
    return await runLoad({ session, progress }, load, async () => {
      const imported = await loader.persistently(() => source.copy(loader, total))
      const { keys, leases, revision, etcdRevision } = imported
      const what = `${plural(keys, 'key')} and ${plural(leases, 'lease')}`
      const text = `imported ${what} as of etcd's revision ${etcdRevision}`
      const credentials = credentialCommands(await source.accounts(), name)
      const lines = [`${text}; ${name} serves at revision ${revision}`, ...credentials]
      progress.clear()
      show(session, { name, ...imported, credentials }, lines.join('\n'))
    })
  } catch (error) {
    progress.clear()
    if (!(error instanceof RestoreError)) throw error
    sayFailure({ code: error.code, detail: error.message }, session.isJson)
    return exitCodeOf(error)
  } finally {
    await source.close()
  }
}

function sourceOf(session: Session, flags: ImportFlags, listeners: Listeners): Source {
  const { from = variableOf('endpoints'), replace: replaces = false } = flags
  if (from === undefined) {
    const cause = "give --from with etcd's client URLs or a snapshot, or set ETCDCTL_ENDPOINTS"
    throw new UsageError(`${cause}; --endpoints means Shardglass`)
  }
  // An unset shell variable must not import the keys of all programs.
  if (flags.prefix === '') throw new UsageError('--prefix is empty: leave it out for all keys')
  if (replaces && flags.prefix !== undefined)
    throw new UsageError('--replace concerns the whole keyspace, and so takes no --prefix')
  const options = { ...listeners, prefix: bytesOf(flags.prefix ?? '') }
  const isAddress = /:\/\/|^[^/]*:\d+\/?(?:$|[\s,])/.test(from) && !existsSync(givenPath(from))
  if (!isAddress) return fileSource(givenPath(from), { ...options, replaces })
  if (replaces) throw new UsageError('--replace needs a file in --from')
  const idleMs = microsOf(flags.idleFor, SECOND, '--idle-for must be seconds') / 1e3
  const { leaseWait = idleMs === 0 ? '0' : LEASE_WAIT } = flags
  const leaseWaitMs = microsOf(leaseWait, SECOND, '--lease-wait must be seconds') / 1e3
  const access = accessOf(from, flags, session.timeoutMs)
  return runningSource(access, { ...options, idleMs, leaseWaitMs })
}

/** A misspelt name must not make `--replace` succeed on a new keyspace. */
async function loaderFor(
  session: Session,
  name: string,
  { replaces, onNote }: { readonly replaces: boolean; readonly onNote: Listeners['onNote'] },
): Promise<Loader> {
  const catalog = catalogOf(session)
  const { keyspace, isNew } = replaces
    ? { keyspace: await catalog.find(name), isNew: false }
    : await catalog.create(name, { quota: null, retentionMs: null })
  if (isNew) onNote(`created the keyspace ${name}`)
  const onWait = (cause: string): void =>
    onNote(`${cause}; waiting up to ${durationText(1000 * OUTAGE_MS)} for the cluster`)
  const onBack = (): void => onNote('the cluster is back; going on with the keys copied so far')
  return loaderOf(session, keyspace, { outages: { waitMs: OUTAGE_MS, onWait, onBack } })
}

/** An unfinished import counts as empty, unless it was to replace a keyspace that had leases. */
async function checkFree(loader: Loader, status: Status): Promise<void> {
  const { loading, keys, leases } = status
  const isEmpty = loading === null ? keys + leases === 0 : loading === 'importing'
  if (isEmpty && !(await keepsOwnLeases(loader, { knowsLeases: false }))) return
  const { message } = notEmpty(loader.name, status)
  throw new RestoreError('not-empty', `${message}; a file can also --replace its keys`)
}
