// The certificate and CAs that a process uses at present, and their replacement while it runs.

import type { X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import {
  type ConnectionOptions,
  connect,
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls'
import type { TlsConnector } from '../client/connection/connect.ts'
import { describe } from '../process/lifecycle.ts'
import { transient } from '../process/transient.ts'
import {
  expiryMs,
  issuersOf,
  readCertificates,
  readKeyPair,
  toPem,
  usageFault,
  validityFault,
} from './certificates.ts'
import { handshakeWithSelf } from './self-handshake.ts'
import { checkTlsFlags, requiresTls, type TlsOptions } from './tls-flags.ts'

export type TlsRole = {
  /** Whether the process uses mutual TLS with other processes of the cluster. */
  readonly isPeer: boolean
  /** The host name at which others reach the process, if known. */
  readonly host?: string | undefined
}

type Loaded = {
  readonly pem: SecureContextOptions
  /** The SHA-256 fingerprints of the trusted CAs. */
  readonly fingerprints: readonly string[]
  /** The process's own certificate, or null if it has none. */
  readonly own: X509Certificate | null
  /**
   * When the process's certificate expires (`own`), and the earliest expiry among the CAs above it
   * (`ca`), in ms since 1970.
   */
  readonly expiry: { readonly own?: number; readonly ca?: number }
}

export class TlsContext implements TlsConnector {
  readonly options: TlsOptions
  readonly isEnforced: boolean
  /** The contents of the TLS files. A reload replaces the whole object. */
  loaded: Loaded
  private readonly role: TlsRole
  private secureContext: SecureContext
  private readonly verified = new Set<TLSSocket>()
  /** The `sourceOf` the files when they were last found to hold what is loaded. */
  private checkedSource: string | null = null
  private reloading: Promise<unknown> = Promise.resolve()

  /** Rejects with an error that names the file and its mistake. */
  static async open(options: TlsOptions, role: TlsRole): Promise<TlsContext> {
    checkTlsFlags(options, role.isPeer)
    const loaded = load(options, role)
    await verify(loaded, options, role)
    return new TlsContext(options, role, loaded)
  }

  private constructor(options: TlsOptions, role: TlsRole, loaded: Loaded) {
    this.options = options
    this.role = role
    this.isEnforced = requiresTls(options) && options.tlsCa !== undefined
    this.loaded = loaded
    this.secureContext = createSecureContext(this.loaded.pem)
  }

  /** Resolves to whether the files have changed. If it rejects, the previous ones stay in use. */
  reload(): Promise<boolean> {
    // Reloads run one at a time, so that an earlier one cannot overwrite a later one.
    const result = this.reloading.then(() => this.replace())
    this.reloading = result.catch(() => undefined)
    return result
  }

  private async replace(): Promise<boolean> {
    const previous = this.loaded
    // Parsing keys and checking signatures takes milliseconds, and the files are polled.
    const source = sourceOf(this.options)
    const isValid = Object.values(previous.expiry).every(end => Date.now() <= end)
    if (source !== null && source === this.checkedSource && isValid) return false
    this.checkedSource = null
    const next = load(this.options, this.role)
    if (JSON.stringify(next.pem) === JSON.stringify(previous.pem)) {
      this.checkedSource = source
      return false
    }
    await verify(next, this.options, this.role)
    this.secureContext = createSecureContext(next.pem)
    this.loaded = next
    const hasLostCa = this.hasLostCaOf(previous)
    if (hasLostCa) for (const socket of this.verified) socket.destroy()
    return true
  }

  /** Whether a CA that the `earlier` files trusted has been removed since. */
  hasLostCaOf(earlier: Loaded): boolean {
    return earlier.fingerprints.some(one => !this.loaded.fingerprints.includes(one))
  }

  connect(options: ConnectionOptions): TLSSocket {
    const socket = connect({ ...options, secureContext: this.secureContext }).setNoDelay(true)
    this.track(socket)
    return socket
  }

  /**
   * Registers a verified connection, to be closed if a reload removes a CA. A peer channel would
   * otherwise stay trusted for ever.
   */
  track(socket: TLSSocket): void {
    this.verified.add(socket)
    socket.once('close', () => this.verified.delete(socket))
  }
}

/** The files' permissions and bytes. Null if one cannot be read, which `load` explains. */
function sourceOf({ tlsCert, tlsKey, tlsCa }: TlsOptions): string | null {
  try {
    const paths = [tlsCert, tlsKey, tlsCa].filter(path => path !== undefined)
    return JSON.stringify(paths.map(path => [statSync(path).mode, readFileSync(path, 'latin1')]))
  } catch {
    return null
  }
}

function load({ tlsCert, tlsKey, tlsCa }: TlsOptions, role: TlsRole): Loaded {
  const trusted = tlsCa === undefined ? [] : readCertificates(tlsCa)
  const fingerprints = trusted.map(({ fingerprint256 }) => fingerprint256)
  const trust = { minVersion: 'TLSv1.2', ...(tlsCa && { ca: toPem(trusted) }) } as const
  if (tlsCert === undefined || tlsKey === undefined)
    return { pem: trust, fingerprints, own: null, expiry: {} }
  const { chain, key } = readKeyPair({ cert: tlsCert, key: tlsKey })
  const issuers = issuersOf(chain, trusted)
  if (role.isPeer && issuers === null)
    throw new Error(`the certificate ${tlsCert} is not signed by a root CA in ${tlsCa}`)
  // The clock may be wrong, as it often is at boot.
  const fault = validityFault(chain[0])
  if (fault !== null) throw transient(new Error(`the certificate ${tlsCert} ${fault}`))
  const issuerFault = issuers?.map(validityFault).find(Boolean)
  if (issuerFault) throw transient(new Error(`the CA of the certificate ${tlsCert} ${issuerFault}`))
  const ca = issuers && { ca: Math.min(...issuers.map(expiryMs)) }
  const pem = { ...trust, cert: toPem(chain), key }
  return { pem, fingerprints, own: chain[0], expiry: { own: expiryMs(chain[0]), ...ca } }
}

async function verify(loaded: Loaded, { tlsCert }: TlsOptions, role: TlsRole): Promise<void> {
  const fault = await faultOf(loaded, role).catch(error => `cannot be used: ${describe(error)}`)
  if (fault !== null) throw new Error(`the certificate ${tlsCert} ${fault}`)
}

async function faultOf(
  { pem, own, expiry }: Loaded,
  { host, isPeer }: TlsRole,
): Promise<string | null> {
  if (own === null) return null
  const bare = host?.replace(/^\[|\]$/g, '')
  const { asServer, asClient, isForHost } = await handshakeWithSelf(pem, bare)
  if (!isForHost) return `is for ${own.subjectAltName ?? own.subject}, not for ${bare}`
  // A certificate that only browsers see may be from a CA that this process does not know.
  if (expiry.ca === undefined) return usageFault(own, 'serverAuth')
  if (asServer !== null) return rejection(own, 'serverAuth', asServer)
  return isPeer && asClient !== null ? rejection(own, 'clientAuth', asClient) : null
}

function rejection(own: X509Certificate, use: 'serverAuth' | 'clientAuth', code: string): string {
  if (code !== 'INVALID_PURPOSE') return `is rejected in a handshake (${code})`
  return (
    usageFault(own, use) ??
    `is not allowed for ${use} by its key usage, or by that of a CA above it`
  )
}
