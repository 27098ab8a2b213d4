// `shardctl keyspace credentials`: makes a keyspace token, as a password or as a client certificate.

import { createHash, randomBytes, X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { SECOND } from '../../../server/base/duration.ts'
import {
  type NamedKeyspace,
  type Permission,
  TOKEN_KEYSPACES_MAX,
  TOKEN_NAME,
} from '../../../server/base/tokens.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import type { Catalog } from '../../../server/client/keyspaces/catalog.ts'
import { parseBaseUrl } from '../../../server/process/flag-values.ts'
import { givenPath } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { requireWholeOutput } from '../../../server/process/standard-output.ts'
import { readCertificates, toPem } from '../../../server/tls/certificates.ts'
import { issueSelfSigned } from '../../machine/provision/x509.ts'
import { warn } from '../confirmation.ts'
import { refuseRemote } from '../local-path.ts'
import { type PermissionFlags, permissionsOf } from '../permissions.ts'
import { CODE, microsOf, type Session, say, show, UsageError } from '../session.ts'
import { awaitFronts } from './fronts.ts'

export type CredentialFlags = PermissionFlags & {
  readonly user?: string
  readonly certDir?: string
  readonly ttl?: string
  readonly front?: string
  readonly tlsCa?: string | undefined
}

type Credential = {
  readonly hash: string
  /** For the JSON output. */
  readonly fields: object
  readonly etcdctlFlags: readonly string[]
  /** Removes what was written for it. */
  discard(): void
}

export async function credentials(
  session: Session,
  catalog: Catalog,
  given: readonly string[],
  flags: CredentialFlags,
): Promise<number> {
  const names = [...new Set(given)]
  if (names.length > TOKEN_KEYSPACES_MAX)
    throw new UsageError(`a token can list at most ${TOKEN_KEYSPACES_MAX} keyspaces`)
  if (flags.user !== undefined && !TOKEN_NAME.test(flags.user))
    throw new UsageError('--user must be 1 to 64 characters of A-Z a-z 0-9 . _ @ -')
  const { ttl, certDir, tlsCa } = flags
  const ttlMs =
    ttl === undefined ? undefined : Math.round(microsOf(ttl, SECOND, '--ttl must be seconds') / 1e3)
  const named = flags.front === undefined ? null : parseBaseUrl(flags.front)
  if (flags.front !== undefined && named === null)
    throw new UsageError(`--front must be an http:// or https:// URL, not "${flags.front}"`)
  const permissions = permissionsOf(session, flags)
  const keyspaces: NamedKeyspace[] = []
  for (const name of names) keyspaces.push(await catalog.find(name))
  const name = flags.user ?? (await freeName(session, names[0] ?? ''))
  const credential =
    certDir === undefined ? password(name, tlsCa) : certificate(name, certDir, tlsCa)
  const { hash, fields, etcdctlFlags } = credential
  const delivery = await session.shardmasters.tokens
    .createForKeyspaces({ name, keyspaces, permissions, hash, ttlMs })
    .catch((error: unknown) => {
      if (error instanceof ShardglassError && error.outcome === 'not_applied') credential.discard()
      throw error
    })
  requireWholeOutput() // a password is shown only once
  const found = await awaitFronts(session)
  const endpoints = named === null ? found : [named]
  const front = endpoints.join()
  const words = ['etcdctl', '--endpoints', front, ...etcdctlFlags, ...firstCallOf(permissions)]
  const command = words.map(quoted).join(' ')
  const shown = { user: name, ...fields }
  const lines = Object.entries(shown).map(([label, value]) => `${label.padEnd(10)}${value}`)
  show(
    session,
    { ...shown, keyspaces, permissions, endpoints, command, ...delivery },
    [...lines, command].join('\n'),
  )
  if (certDir !== undefined && !front.startsWith('https:'))
    warn(session, `a certificate needs a front with TLS, and ${front} has none`)
  if (delivery.unconfirmed.length > 0 && !session.isJson)
    say(`not yet known to: ${escaped(delivery.unconfirmed.join(', '))}`)
  return CODE.ok
}

/** A call that changes nothing, and that the token may make. */
function firstCallOf(permissions: readonly Permission[] | undefined): readonly string[] {
  const readable = permissions?.find(({ access }) => access !== 'write')
  if (permissions !== undefined && readable === undefined) return ['endpoint', 'status']
  return ['get', readable?.prefix ?? '', '--prefix', '--keys-only', '--limit', '10']
}

/** The keyspace's name, or with the first free number, so that a token can be rotated. */
async function freeName({ shardmasters }: Session, keyspace: string): Promise<string> {
  const taken = new Set((await shardmasters.tokens.list()).map(({ name }) => name))
  let name = keyspace
  for (let number = 2; taken.has(name); number++) name = `${keyspace.slice(0, 58)}-${number}`
  return name
}

function password(name: string, tlsCa: string | undefined): Credential {
  const secret = randomBytes(32).toString('hex')
  const trust = tlsCa === undefined ? [] : ['--cacert', tlsCa]
  const etcdctlFlags = [...trust, '--user', `${name}:${secret}`]
  return { hash: sha256(secret), fields: { password: secret }, etcdctlFlags, discard: () => {} }
}

/** Writes the files before the token exists, so that a folder that fails leaves no token. */
function certificate(name: string, folder: string, tlsCa: string | undefined): Credential {
  refuseRemote(folder, 'output')
  const { cert, key } = issueSelfSigned(name)
  const files = [
    { flag: 'cert', path: join(folder, 'client.crt'), text: cert },
    { flag: 'key', path: join(folder, 'client.key'), text: key },
  ]
  if (tlsCa !== undefined) {
    const text = toPem(readCertificates(givenPath(tlsCa)))
    files.push({ flag: 'cacert', path: join(folder, 'ca.crt'), text })
  }
  const written: string[] = []
  const discard = (): void => {
    for (const path of written) rmSync(path, { force: true })
  }
  try {
    mkdirSync(givenPath(folder), { recursive: true, mode: 0o700 })
    for (const file of files) {
      const path = givenPath(file.path)
      if (existsSync(path) && readFileSync(path, 'utf8') === file.text) continue
      if (existsSync(path)) throw new Error(`${file.path} exists: name another folder`)
      written.push(path)
      writeFileSync(path, file.text, { mode: 0o600, flag: 'wx', flush: true })
    }
  } catch (error) {
    discard()
    throw new UsageError(`--cert-dir: ${error instanceof Error ? error.message : error}`)
  }
  return {
    hash: sha256(new X509Certificate(cert).raw),
    fields: Object.fromEntries(files.map(({ flag, path }) => [flag, path])),
    etcdctlFlags: files.flatMap(({ flag, path }) => [`--${flag}`, path]),
    discard,
  }
}

function sha256(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex')
}

export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
}
