// `shardctl keyspace import`: reads etcdctl's flags and variables, and copies that etcd into a keyspace.

import { SECOND } from '../../../server/base/duration.ts'
import { splitList } from '../../../server/process/arguments.ts'
import { givenPath, invocation } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { readCertificates, readKeyPair, toPem } from '../../../server/tls/certificates.ts'
import { plural } from '../../cluster-state/format.ts'
import { RANGE } from '../../procedures/keyspaces/etcd-calls.ts'
import { type EtcdAccess, EtcdConnection } from '../../procedures/keyspaces/etcd-connection.ts'
import { EtcdImport } from '../../procedures/keyspaces/etcd-import.ts'
import { ALL } from '../../procedures/keyspaces/etcd-pages.ts'
import type { EtcdTls } from '../../procedures/keyspaces/etcd-probe.ts'
import { RestoreError } from '../../procedures/restore/target.ts'
import { Progress } from '../progress.ts'
import { microsOf, type Session, say, sayFailure, show, UsageError } from '../session.ts'
import { catalogOf } from './catalog.ts'
import { credentialCommands } from './import-users.ts'
import { exitCodeOf, loaderOf, runLoad } from './loading.ts'

const LEASE_WAIT = '5min'
const VARIABLES = ['cacert', 'cert', 'key', 'user', 'password'] as const

export type ImportFlags = { readonly [Name in (typeof VARIABLES)[number]]?: string } & {
  readonly from: string
  readonly insecureSkipTlsVerify?: boolean
  readonly idleFor: string
  readonly leaseWait?: string
}

export async function importEtcd(
  session: Session,
  name: string,
  flags: ImportFlags,
): Promise<number> {
  const idleMs = microsOf(flags.idleFor, SECOND, '--idle-for must be seconds') / 1e3
  const { leaseWait = idleMs === 0 ? '0' : LEASE_WAIT } = flags
  const leaseWaitMs = microsOf(leaseWait, SECOND, '--lease-wait must be seconds') / 1e3
  const etcd = new EtcdConnection(accessOf(withVariables(flags), session.timeoutMs))
  const progress = new Progress(session, text => onNote(text))
  const onProgress = (text: string): void => progress.show(text)
  const onNote = (detail: string): void => {
    progress.clear()
    say(session.isJson ? JSON.stringify({ type: 'note', detail }) : escaped(detail))
  }
  try {
    // A mistake in the flags must leave no keyspace behind.
    await etcd.call(RANGE, { key: ALL, range_end: ALL, count_only: true })
    const settings = { quota: null, retentionMs: null }
    const { keyspace, isNew } = await catalogOf(session).create(name, settings)
    if (isNew) onNote(`created the keyspace ${name}`)
    const loader = loaderOf(session, keyspace)
    const load = { loader, again: 'the import again', unfinished: 'not-imported' } as const
    return await runLoad({ session, progress }, load, async () => {
      const options = { etcd, loader, idleMs, leaseWaitMs, onProgress, onNote }
      const imported = await new EtcdImport(options).run()
      const { keys, leases, revision, etcdRevision } = imported
      const what = `${plural(keys, 'key')} and ${plural(leases, 'lease')}`
      const text = `imported ${what} as of etcd's revision ${etcdRevision}`
      const credentials = await credentialCommands(etcd, name)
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
    etcd.close()
  }
}

function withVariables(flags: ImportFlags): ImportFlags {
  const { env } = invocation()
  const set = VARIABLES.map(name => [name, env[`ETCDCTL_${name.toUpperCase()}`]])
  return { ...Object.fromEntries(set.filter(([, value]) => value)), ...flags }
}

function accessOf(flags: ImportFlags, timeoutMs: number): EtcdAccess {
  const tls = tlsOf(flags)
  const hasTls = tls.ca !== null || tls.cert !== null || !tls.rejectUnauthorized
  const urls = splitList(flags.from).map(text => urlOf(text, hasTls ? 'https' : 'http'))
  if (urls.length === 0) throw new UsageError("--from must name etcd's client URL")
  return { urls, tls, user: userOf(flags), timeoutMs }
}

/** As in etcdctl, an address may lack its scheme. */
function urlOf(text: string, scheme: string): URL {
  const whole = text.includes('://') ? text : `${scheme}://${text}`
  const url = URL.canParse(whole) ? new URL(whole) : null
  if (url?.username || url?.password) throw new UsageError('--from takes no password: use --user')
  if (url !== null && /^https?:$/.test(url.protocol) && url.pathname === '/') return url
  throw new UsageError(`--from must be URLs such as https://10.0.0.1:2379, not "${text}"`)
}

function tlsOf({ cacert, cert, key, insecureSkipTlsVerify }: ImportFlags): EtcdTls {
  if ((cert === undefined) !== (key === undefined))
    throw new UsageError('give both --cert and --key')
  try {
    const pair = cert && key ? readKeyPair({ cert: givenPath(cert), key: givenPath(key) }) : null
    return {
      ca: cacert ? Buffer.from(toPem(readCertificates(givenPath(cacert)))) : null,
      cert: pair && Buffer.from(toPem(pair.chain)),
      key: pair && Buffer.from(pair.key),
      rejectUnauthorized: insecureSkipTlsVerify !== true,
    }
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error))
  }
}

/** As in etcdctl, a name may have a colon if the password is given apart. */
function userOf({ user, password }: ImportFlags): EtcdAccess['user'] {
  if (user === undefined) {
    if (password === undefined) return null
    throw new UsageError('a password needs --user')
  }
  if (password !== undefined) return { name: user, password }
  const colon = user.indexOf(':')
  if (colon >= 0) return { name: user.slice(0, colon), password: user.slice(colon + 1) }
  throw new UsageError('--user needs a password: give NAME:PASSWORD, or set ETCDCTL_PASSWORD')
}
