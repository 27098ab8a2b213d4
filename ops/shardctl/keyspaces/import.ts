// `shardctl keyspace import`: checks a running etcd or its file, and copies it into a keyspace.

import { existsSync } from 'node:fs'
import { bytesOf } from '../../../server/base/bytes.ts'
import { SECOND } from '../../../server/base/duration.ts'
import { givenPath } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { durationText, plural } from '../../cluster-state/format.ts'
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
  const source = sourceOf(session, flags, { onProgress, onNote })
  try {
    // A mistake in the flags or the source must leave no keyspace behind.
    await source.check()
    const loader = await loaderFor(session, name, onNote)
    const status = await loader.status()
    const isFree =
      status.loading === null ? status.keys + status.leases === 0 : status.loading === 'importing'
    if (!isFree && !flags.replace) throw notEmpty(name, status)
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
    throw new UsageError('--replace deletes all keys of the keyspace, and so takes no --prefix')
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

async function loaderFor(
  session: Session,
  name: string,
  onNote: Listeners['onNote'],
): Promise<Loader> {
  const settings = { quota: null, retentionMs: null }
  const { keyspace, isNew } = await catalogOf(session).create(name, settings)
  if (isNew) onNote(`created the keyspace ${name}`)
  const onWait = (cause: string): void =>
    onNote(`${cause}; waiting up to ${durationText(1000 * OUTAGE_MS)} for the cluster`)
  return loaderOf(session, keyspace, { outages: { waitMs: OUTAGE_MS, onWait } })
}
