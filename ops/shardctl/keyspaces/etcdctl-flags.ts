// Reads the flags, variables and files by which etcdctl reaches an etcd, with their meaning there.

import { SECOND } from '../../../server/base/duration.ts'
import { splitList } from '../../../server/process/arguments.ts'
import { givenPath, invocation } from '../../../server/process/invocation.ts'
import { readTextFile } from '../../../server/process/text-file.ts'
import { readCertificates, readKeyPair, toPem } from '../../../server/tls/certificates.ts'
import type { EtcdAccess } from '../../procedures/keyspaces/etcd-connection.ts'
import type { EtcdTls } from '../../procedures/keyspaces/etcd-probe.ts'
import { flagOf, microsOf, UsageError } from '../session.ts'

const TIMEOUTS = ['commandTimeout', 'dialTimeout'] as const
const TEXTS = ['cacert', 'cert', 'key', 'user', 'password', ...TIMEOUTS] as const
const SWITCHES = ['insecureSkipTlsVerify', 'insecureTransport'] as const

export type EtcdctlFlags = { readonly [Name in (typeof TEXTS)[number]]?: string } & {
  readonly [Name in (typeof SWITCHES)[number]]?: boolean
}

/** etcdctl's timeouts can lengthen `leastMs`. */
export function accessOf(endpoints: string, given: EtcdctlFlags, leastMs: number): EtcdAccess {
  const flags = withVariables(given)
  const tls = tlsOf(flags)
  const hasFiles = tls.ca !== null || tls.cert !== null
  const hasTls = hasFiles || !tls.rejectUnauthorized || flags.insecureTransport === false
  const urls = splitList(endpoints).map(text => urlOf(text, hasTls ? 'https' : 'http'))
  if (urls.length === 0) throw new UsageError("--from must name etcd's client URL")
  const timeouts = TIMEOUTS.map(
    name => microsOf(flags[name] ?? '0', SECOND, `${flagOf(name)} must be seconds`) / 1e3,
  )
  return { urls, tls, user: userOf(flags), timeoutMs: Math.max(leastMs, ...timeouts) }
}

/** An empty variable counts as unset. */
export function variableOf(name: string): string | undefined {
  return invocation().env[variableName(name)] || undefined
}

function variableName(name: string): string {
  return `ETCDCTL_${name.replace(/[A-Z]/g, '_$&').toUpperCase()}`
}

function withVariables(flags: EtcdctlFlags): EtcdctlFlags {
  const set = [
    ...TEXTS.map(name => [name, variableOf(name)]),
    ...SWITCHES.map(name => [name, switchOf(name)]),
  ]
  return { ...Object.fromEntries(set), ...flags }
}

/** Takes the spellings of Go's `strconv.ParseBool`. */
function switchOf(name: string): boolean | undefined {
  const text = variableOf(name)
  if (text === undefined) return undefined
  if (/^(?:[01tf]|true|false)$/i.test(text)) return /^[1t]/i.test(text)
  throw new UsageError(`${variableName(name)} must be true or false, not "${text}"`)
}

/** As in etcdctl, an address may lack its scheme. */
function urlOf(text: string, scheme: string): URL {
  const whole = text.includes('://') ? text : `${scheme}://${text}`
  const url = URL.canParse(whole) ? new URL(whole) : null
  if (url?.username || url?.password) throw new UsageError('--from takes no password: use --user')
  if (url !== null && /^https?:$/.test(url.protocol) && url.pathname === '/') return url
  throw new UsageError(
    `--from must be a file, or URLs such as https://10.0.0.1:2379, not "${text}"`,
  )
}

function tlsOf({ cacert, cert, key, insecureSkipTlsVerify }: EtcdctlFlags): EtcdTls {
  if ((cert === undefined) !== (key === undefined))
    throw new UsageError('give both --cert and --key')
  try {
    const pair =
      cert && key ? readKeyPair({ cert: givenPath(cert), key: givenPath(key) }, readTextFile) : null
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
function userOf({ user, password }: EtcdctlFlags): EtcdAccess['user'] {
  if (user === undefined) {
    if (password === undefined) return null
    throw new UsageError('a password needs --user')
  }
  if (password !== undefined) return { name: user, password }
  const colon = user.indexOf(':')
  if (colon >= 0) return { name: user.slice(0, colon), password: user.slice(colon + 1) }
  throw new UsageError('--user needs a password: give NAME:PASSWORD, or set ETCDCTL_PASSWORD')
}
