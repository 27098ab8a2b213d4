// Opens one client's TLS connections, and resumes a session where it has one. A resumed handshake
// carries no certificates, and so verifies none. A session is therefore used only for the address
// that it was verified for, under the same CAs and own certificate, and while the server's
// certificate is valid.

import {
  type ConnectionOptions,
  connect,
  createSecureContext,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls'
import { isDeepStrictEqual } from 'node:util'

/** Opens TLS connections with the CAs and the certificate that the process has at that moment. */
export type TlsConnector = {
  /** Use TLS for http:// URLs too: configurations from before a migration still contain them. */
  readonly isEnforced: boolean
  /** Replaced whenever the CAs or the certificate change. */
  readonly loaded: object
  connect(options: ConnectionOptions): TLSSocket
}

/** How long one verification of the certificates counts, on either side. */
export const SESSION_MS = 10 * 60_000
/** More addresses than one client uses at a time. */
const SESSIONS_MAX = 1_000

/** `untilMs` is in ms since 1970. */
type Session = { readonly ticket: Buffer; readonly untilMs: number }

/** The method by which Node applies the option `session`. Without it, handshakes are full ones. */
type Resumable = { setSession?(ticket: Buffer): void }

const settings = new WeakMap<object, SecureContextOptions>()

/** Whether the connection was opened with these CAs and this certificate, and by no connector. */
export function wasOpenedWith(socket: object, wanted: SecureContextOptions): boolean {
  return isDeepStrictEqual(settings.get(socket), wanted)
}

export class TlsSessions {
  /** What the sessions were verified under. */
  private trust: object | null = null
  /** By `host:port`. Replaced with `trust`, so that a handshake in progress adds nothing to it. */
  private sessions = new Map<string, Session>()
  private context: SecureContext | null = null

  /** Throws if the settings are invalid. */
  connect(options: ConnectionOptions, source: TlsConnector | SecureContextOptions): TLSSocket {
    const isConnector = 'loaded' in source
    const trust = isConnector ? source.loaded : source
    if (isConnector ? trust !== this.trust : !isDeepStrictEqual(trust, this.trust)) {
      this.context = isConnector ? null : createSecureContext(source)
      this.sessions = new Map()
      this.trust = trust
    }
    const { sessions, context } = this
    const address = `${options.host}:${options.port}`
    const known = sessions.get(address)
    const socket = isConnector
      ? source.connect(options)
      : connect({ ...options, ...source, ...(context && { secureContext: context }) }).setNoDelay(
          true,
        )
    // Parsing a session is most of the cost of a refused dial, so it waits for the TCP connect.
    if (known && Date.now() < known.untilMs)
      socket.prependOnceListener('connect', () => (socket as Resumable).setSession?.(known.ticket))
    if (!isConnector) settings.set(socket, source)
    // A ticket from a resumed session would extend the first verification for ever.
    return socket.once('session', ticket => {
      if (!socket.authorized || socket.isSessionReused()) return
      const expiresAt = Date.parse(socket.getPeerCertificate()?.valid_to)
      if (sessions.size >= SESSIONS_MAX) sessions.clear()
      sessions.set(address, { ticket, untilMs: Math.min(expiresAt, Date.now() + SESSION_MS) })
    })
  }
}
