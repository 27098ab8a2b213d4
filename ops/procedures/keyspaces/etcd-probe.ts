// Finds out why a connection to etcd fails. The gRPC library reports little more than that it has.

import { once } from 'node:events'
import { connect as connectPlain, type Socket } from 'node:net'
import {
  connect as connectSecure,
  createSecureContext,
  type SecureContext,
  TLSSocket,
} from 'node:tls'

/** In PEM. Without `ca`, the system's CAs are trusted. */
export type EtcdTls = {
  readonly ca: Buffer | null
  readonly cert: Buffer | null
  readonly key: Buffer | null
  readonly rejectUnauthorized: boolean
}

/** How a connection of HTTP/2 begins: the preface, and an empty SETTINGS frame. */
const GREETING = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0', 'latin1')
const SETTINGS = 4
const NOT_GRPC = "it does not speak gRPC: name etcd's client port"

/** Null if the address responds in HTTP/2. */
export async function connectionFault(
  url: URL,
  tls: EtcdTls,
  timeoutMs: number,
): Promise<string | null> {
  const isSecure = url.protocol === 'https:'
  const place = { host: hostOf(url), port: Number(url.port || (isSecure ? 443 : 80)) }
  const secure = { secureContext: secureContextOf(tls), rejectUnauthorized: tls.rejectUnauthorized }
  const socket: Socket = isSecure
    ? connectSecure({ ...place, ...secure, ALPNProtocols: ['h2'] })
    : connectPlain(place)
  socket.setTimeout(timeoutMs, () => socket.destroy(new Error('it does not respond')))
  socket.once('end', () => socket.destroy(Object.assign(new Error(), { code: 'ECONNRESET' })))
  try {
    socket.write(GREETING)
    const [first]: Buffer[] = await once(socket, 'data')
    return first?.[3] === SETTINGS ? null : `${NOT_GRPC}, with https:// if it has TLS`
  } catch (error) {
    return causeOf(error as NodeJS.ErrnoException, socket, tls)
  } finally {
    socket.destroy()
  }
}

/** As in Go, any certificate in `ca` is trusted: also an intermediate one, or the server's own. */
export function secureContextOf({ ca, cert, key }: EtcdTls): SecureContext {
  const files = { ca: ca ?? undefined, cert: cert ?? undefined, key: key ?? undefined }
  return createSecureContext({ ...files, allowPartialTrustChain: true })
}

export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '')
}

function causeOf({ code = '', message }: NodeJS.ErrnoException, socket: Socket, tls: EtcdTls) {
  const isSecure = socket instanceof TLSSocket
  const isClosed = code === 'ECONNRESET' || code === 'EPIPE'
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `its certificate is for another name: ${message}`
  if (isSecure && socket.authorizationError && tls.rejectUnauthorized)
    return `its certificate is not trusted (${message}): give etcd's CA with --cacert`
  if (isSecure && (/ALERT.*(CERT|_CA)/.test(code) || (isClosed && socket.alpnProtocol)))
    return tls.cert === null
      ? 'it requires a client certificate: give --cert and --key'
      : "it has refused the client certificate: give a --cert that is valid and signed by etcd's CA"
  if (isSecure && (isClosed || code === 'ERR_SSL_WRONG_VERSION_NUMBER'))
    return 'it does not speak TLS: use http://'
  return isClosed ? 'it has closed the connection: use https:// if it has TLS' : message.trim()
}
