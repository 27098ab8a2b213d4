// The certificate and CAs that a process uses at present, and their replacement while it runs.

import {
  type ConnectionOptions,
  connect,
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls'
import type { TlsConnector } from '../client/connect.ts'
import {
  type Certificates,
  expiryMs,
  issuersOf,
  nameFault,
  readCertificates,
  readKeyPair,
  toPem,
  usageFault,
  validityFault,
} from './certificates.ts'
import { checkTlsFlags, requiresTls, type TlsOptions } from './tls-flags.ts'

export type TlsRole = {
  /** It authenticates to other processes of the cluster, or they to it. */
  readonly isPeer: boolean
  /** The name at which others reach it, if that is known. */
  readonly host?: string | undefined
}

type Loaded = {
  readonly pem: SecureContextOptions
  readonly fingerprints: readonly string[]
  /** In ms since 1970: of its own certificate, and of the CA above it that expires first. */
  readonly expiry: { readonly own?: number; readonly ca?: number }
}

export class TlsContext implements TlsConnector {
  readonly options: TlsOptions
  readonly isEnforced: boolean
  /** Replaced as a whole by a reload. */
  loaded: Loaded
  private readonly role: TlsRole
  private secureContext: SecureContext
  private readonly verified = new Set<TLSSocket>()

  /** Throws an error that names the file and its mistake. */
  constructor(options: TlsOptions, role: TlsRole) {
    checkTlsFlags(options, role.isPeer)
    this.options = options
    this.role = role
    this.isEnforced = requiresTls(options) && options.tlsCa !== undefined
    this.loaded = load(options, role)
    this.secureContext = createSecureContext(this.loaded.pem)
  }

  /** Returns whether the files have changed. If it throws, the previous ones stay in use. */
  reload(): boolean {
    const [previous, next] = [this.loaded, load(this.options, this.role)]
    if (JSON.stringify(next.pem) === JSON.stringify(previous.pem)) return false
    this.secureContext = createSecureContext(next.pem)
    this.loaded = next
    const hasLostCa = previous.fingerprints.some(one => !next.fingerprints.includes(one))
    if (hasLostCa) for (const socket of this.verified) socket.destroy()
    return true
  }

  connect(options: ConnectionOptions): TLSSocket {
    const socket = connect({ ...options, secureContext: this.secureContext }).setNoDelay(true)
    this.track(socket)
    return socket
  }

  /** Closes the connection when a CA is removed: a peer channel would otherwise stay trusted for ever. */
  track(socket: TLSSocket): void {
    this.verified.add(socket)
    socket.once('close', () => this.verified.delete(socket))
  }
}

function load({ tlsCert, tlsKey, tlsCa }: TlsOptions, role: TlsRole): Loaded {
  const trusted = tlsCa === undefined ? [] : readCertificates(tlsCa)
  const fingerprints = trusted.map(({ fingerprint256 }) => fingerprint256)
  const trust = { minVersion: 'TLSv1.2', ...(tlsCa && { ca: toPem(trusted) }) } as const
  if (tlsCert === undefined || tlsKey === undefined) return { pem: trust, fingerprints, expiry: {} }
  const { chain, key } = readKeyPair({ cert: tlsCert, key: tlsKey })
  const issuers = issuersOf(chain, trusted)
  const isForeign = role.isPeer && issuers === null
  const fault = isForeign ? `is not signed by a root CA in ${tlsCa}` : faultOf(chain, role)
  if (fault !== null) throw new Error(`the certificate ${tlsCert} ${fault}`)
  const issuerFault = issuers?.map(validityFault).find(Boolean)
  if (issuerFault) throw new Error(`the CA of the certificate ${tlsCert} ${issuerFault}`)
  const ca = issuers && { ca: Math.min(...issuers.map(expiryMs)) }
  const pem = { ...trust, cert: toPem(chain), key }
  return { pem, fingerprints, expiry: { own: expiryMs(chain[0]), ...ca } }
}

function faultOf([own]: Certificates, { host, isPeer }: TlsRole): string | null {
  return (
    validityFault(own) ??
    (host === undefined ? null : nameFault(own, host)) ??
    usageFault(own, 'serverAuth') ??
    (isPeer ? usageFault(own, 'clientAuth') : null)
  )
}
