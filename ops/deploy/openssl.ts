// Makes a CA and signs certificates with the openssl command. It uses `openssl ca`, the only
// subcommand that can set a start date before OpenSSL 3.4.

import { spawnSync } from 'node:child_process'
import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isCode } from '../../server/credentials/secrets.ts'

/** In PEM format. */
export type Issued = { readonly cert: string; readonly key: string }

export type SigningRequest = {
  readonly name: string
  readonly days: number
  /** Lines of an OpenSSL extension section. */
  readonly extensions: readonly string[]
  /** Default: a new one. */
  readonly key?: string | undefined
}

export const DAY_MS = 86_400_000
export const CA_DAYS = 3_650
const COMMON_NAME_LENGTH_MAX = 64

/** A root CA, or an intermediate below `parent`. Names are unique, so that a bundle can hold two. */
export function createCa(parent: Issued | null = null, days = CA_DAYS): Issued {
  const extensions = ['basicConstraints = critical,CA:TRUE', 'keyUsage = critical,keyCertSign']
  return sign(parent, { name: `Shardglass CA ${randomBytes(6).toString('hex')}`, days, extensions })
}

/** Issues a machine's certificate, for use as a server and as a client. `host` must be a valid name or IP address. */
export function issueCertificate(
  ca: Issued,
  host: string,
  options: Pick<SigningRequest, 'days' | 'key'>,
): Issued {
  const extensions = [
    'basicConstraints = critical,CA:FALSE',
    'keyUsage = critical,digitalSignature',
    'extendedKeyUsage = serverAuth,clientAuth',
    `subjectAltName = ${isIP(host) === 0 ? 'DNS' : 'IP'}:${host}`,
  ]
  return sign(ca, { ...options, name: host, extensions })
}

/** Self-signs if `ca` is null. The validity starts a day ago, to tolerate slow clocks. */
export function sign(ca: Issued | null, request: SigningRequest): Issued {
  const key = request.key ?? newKey()
  const toMs = Date.now() + request.days * DAY_MS
  const fromMs = Math.min(Date.now(), toMs) - DAY_MS
  const files = {
    config: configOf(request),
    index: '',
    serial: `40${randomBytes(15).toString('hex')}\n`,
    key,
    ...(ca && { 'ca.crt': ca.cert, 'ca.key': ca.key }),
  }
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-ca-'))
  try {
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(folder, name), text, { mode: 0o600 })
    }
    const signer = ca === null ? '-selfsign -keyfile key' : '-cert ca.crt -keyfile ca.key'
    const dates = `-startdate ${asn1Time(fromMs)} -enddate ${asn1Time(toMs)}`
    openssl(folder, 'req -new -config config -key key -out request')
    openssl(folder, `ca -batch -notext -config config ${signer} ${dates} -in request -out cert`)
    return { cert: readFileSync(join(folder, 'cert'), 'utf8'), key }
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}

function configOf({ name, extensions }: SigningRequest): string {
  return `[req]
prompt = no
distinguished_name = subject
[subject]
CN = ${name.slice(0, COMMON_NAME_LENGTH_MAX)}
[ca]
default_ca = signer
[signer]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[extensions]
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
${extensions.join('\n')}
`
}

/** RFC 5280 wants two digits for years before 2050. */
function asn1Time(ms: number): string {
  const text = new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, '')
  return text < '2050' ? text.slice(2) : text
}

function openssl(cwd: string, command: string): void {
  const { error, status, stderr } = spawnSync('openssl', command.split(' '), { cwd })
  if (isCode(error, 'ENOENT'))
    throw new Error('openssl is not installed: it makes the certificates')
  if (status !== 0) throw new Error(`openssl failed: ${error?.message ?? String(stderr).trim()}`)
}
