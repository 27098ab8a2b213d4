// Puts TLS in front of an HTTP server. The first byte distinguishes TLS from plain HTTP, so one
// port can serve both during a migration. When TLS is required, a plain client gets an error that
// says so.

import type { Server, Socket } from 'node:net'
import { createServer, TLSSocket } from 'node:tls'
import { certificateFault, TLS_PREFIX, TLS_REQUIRED } from '../client/connection/tls-error.ts'
import { SESSION_MS } from '../client/connection/tls-sessions.ts'
import type { TlsContext } from '../tls/tls-context.ts'
import { requiresTls } from '../tls/tls-flags.ts'
import { failedHandshakes, handshakeCauseOf } from './clients/failed-handshakes.ts'
import { problemText } from './exchange.ts'
import { type Problem, problem } from './gate/problem.ts'

export type TlsListenerOptions = {
  /** Ask for a client certificate. Only peers need one: clients have tokens. */
  readonly hasPeers: boolean
  /** Ask for a client certificate and name no CA, since the server knows its clients by their hashes. */
  readonly takesAnyCertificate?: boolean
  /** The protocols to negotiate, by preference. */
  readonly protocols?: readonly string[]
  /** How long to wait for the first byte, and then again for the handshake. */
  readonly timeoutMs: number
}

/** The content type of a TLS handshake record. No HTTP method begins with this byte. */
const HANDSHAKE = 0x16

/** TLS connections without a valid client certificate → what is wrong with it. */
const uncertified = new WeakMap<object, string>()

/**
 * Over TLS, the peer token also needs a valid client certificate. Returns what is wrong with this
 * connection's certificate, or null.
 */
export function peerCertificateProblem(connection: object | null): Problem | null {
  const fault = connection === null ? undefined : uncertified.get(connection)
  if (fault === undefined) return null
  return problem('forbidden', `${TLS_PREFIX}the connecting peer's certificate ${fault}`)
}

/**
 * Call it once Node's HTTP server has the connection. Its parser reads the socket's handle directly,
 * and pauses while a response is unsent. TLS goes on delivering the records that it has read, and
 * the paused parser fails on them (HPE_PAUSED). The socket's stream holds them back instead.
 */
export function parseThroughStream(socket: Socket): void {
  const listener = (): void => {}
  // The first further `data` listener detaches the parser from the handle for good.
  if (socket instanceof TLSSocket) socket.on('data', listener).off('data', listener)
}

/** Takes over the server's `connection` listeners, unless there is no certificate. */
export function serveTls(
  server: Server,
  tls: TlsContext | null,
  options: TlsListenerOptions,
): void {
  if (tls?.options.tlsCert === undefined) return
  const listeners = server.listeners('connection')
  const serve = (socket: Socket): void => {
    for (const listener of listeners) listener.call(server, socket)
  }
  const handshake = handshaker(tls, options, serve)
  server.removeAllListeners('connection').on('connection', socket => {
    const destroy = (): void => void socket.destroy()
    const timer = setTimeout(destroy, options.timeoutMs)
    socket.on('error', destroy).on('end', destroy)
    socket.once('close', () => clearTimeout(timer))
    socket.once('data', (bytes: Buffer) => {
      socket.off('end', destroy)
      const isTls = bytes[0] === HANDSHAKE
      // The rest of the request is read and dropped: a reset could swallow the response.
      if (!isTls && requiresTls(tls.options)) {
        failedHandshakes.note(socket.remoteAddress, 'plain')
        return void socket.end(problemText(problem('tls-required', TLS_REQUIRED)))
      }
      clearTimeout(timer)
      if (isTls) return unlessAbandoned(socket, bytes, handshake)
      socket.pause().unshift(bytes)
      serve(socket)
      socket.resume()
    })
  })
}

/**
 * Starts the handshake after one more read, unless that shows that the client has given up. A node
 * that has fallen behind would otherwise spend its CPU on the abandoned connections in its accept
 * queue. Newer ones would time out meanwhile and be retried, so the queue would never drain.
 */
function unlessAbandoned(socket: Socket, hello: Buffer, handshake: (socket: Socket) => void): void {
  const chunks = [hello]
  const keep = (chunk: Buffer): void => void chunks.push(chunk)
  const proceed = (): void => {
    if (!socket.readable) return void socket.destroy()
    socket.off('data', keep).pause().unshift(Buffer.concat(chunks))
    handshake(socket)
  }
  socket.on('data', keep)
  // The event loop polls its sockets between the two callbacks.
  setImmediate(() => setImmediate(proceed))
}

function handshaker(
  tls: TlsContext,
  { hasPeers, takesAnyCertificate, protocols, timeoutMs }: TlsListenerOptions,
  serve: (socket: Socket) => void,
): (socket: Socket) => void {
  const serverFor = (loaded: TlsContext['loaded']): Server => {
    const server = createServer({
      ...loaded.pem,
      requestCert: hasPeers,
      ...(takesAnyCertificate && { requestCert: true, ca: undefined }),
      ...(protocols && { ALPNProtocols: [...protocols] }),
      rejectUnauthorized: false,
      handshakeTimeout: timeoutMs,
    })
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      failedHandshakes.note(addressOf(socket), handshakeCauseOf(error.code))
      socket.destroy()
    })
    return server.on('secureConnection', socket => {
      socket.disableRenegotiation()
      const address = addressOf(socket)
      failedHandshakes.noteFinished(address)
      // Most clients check the certificate's name only after the handshake.
      socket.once('close', () => socket.bytesRead === 0 && failedHandshakes.note(address, 'unused'))
      const fault = clientFault(socket)
      // The certificate was verified against the CAs of the handshake's beginning.
      if (fault === null && tls.hasLostCaOf(loaded)) return void socket.destroy()
      if (fault === null) tls.track(socket)
      else uncertified.set(socket, fault)
      serve(socket)
    })
  }
  let { loaded } = tls
  let keyedAt = Date.now()
  let server = serverFor(loaded)
  return socket => {
    // A new server has new ticket keys, which ends all sessions. A client could otherwise resume
    // one after another for ever, and its certificate would never be verified again.
    if (loaded !== tls.loaded || Math.abs(Date.now() - keyedAt) >= SESSION_MS) {
      loaded = tls.loaded
      keyedAt = Date.now()
      server = serverFor(loaded)
    }
    // Reading the address makes the socket cache it. After a reset, the kernel does not tell it.
    void socket.remoteAddress
    server.emit('connection', socket)
  }
}

/** A TLS socket that has closed knows its address only through the socket that it wraps. */
function addressOf(socket: TLSSocket & { readonly _parent?: Socket }): string | undefined {
  return socket._parent?.remoteAddress ?? socket.remoteAddress
}

function clientFault(socket: TLSSocket): string | null {
  if (socket.authorized && !socket.isSessionReused()) return null
  // `getPeerCertificate` would print all fields and take three fingerprints.
  const certificate = socket.getPeerX509Certificate()
  // Node also sets `authorized` for a resumed TLS 1.3 session without a certificate.
  if (certificate === undefined) return 'is missing: start it with --tls-cert'
  const isExpired = Date.now() > certificate.validToDate.getTime()
  if (socket.authorized && !isExpired) return null
  const code = socket.authorized ? 'CERT_HAS_EXPIRED' : String(socket.authorizationError)
  return certificateFault(code) ?? `is not valid (${code})`
}
