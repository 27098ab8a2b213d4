// A TLS handshake of a process with itself, in memory. It applies every rule that a peer's OpenSSL
// will apply, including those of intermediate CAs: key usage, name constraints and path length.

import { Duplex } from 'node:stream'
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { serverNameError } from '../client/connection/connect.ts'

/** The result of the handshake. */
export type Handshake = {
  /** OpenSSL's error code for the certificate as a server's; null if it was accepted. */
  readonly asServer: string | null
  /** OpenSSL's error code for the certificate as a client's; null if it was accepted. */
  readonly asClient: string | null
  /** Whether the certificate is valid for the given host name. */
  readonly isForHost: boolean
}

/** Runs the handshake. Rejects if none is possible at all, as with a key that is too weak. */
export async function handshakeWithSelf(
  pem: SecureContextOptions,
  host: string | undefined,
): Promise<Handshake> {
  const [near, far] = pipe()
  const options = { ...pem, rejectUnauthorized: false }
  try {
    return await new Promise((resolve, reject) => {
      const server = createServer({ ...options, requestCert: true })
      const client = connect({ ...options, socket: near, checkServerIdentity: () => undefined })
      client.on('error', reject)
      server.on('tlsClientError', reject)
      const accepted = new Promise<TLSSocket>(done => server.on('secureConnection', done))
      client.on('secureConnect', async () => {
        const isForHost = !host || !serverNameError(host, client.getPeerCertificate())
        resolve({ asServer: codeOf(client), asClient: codeOf(await accepted), isForHost })
      })
      server.emit('connection', far)
    })
  } finally {
    near.destroy()
    far.destroy()
  }
}

function codeOf(socket: TLSSocket): string | null {
  return socket.authorized ? null : String(socket.authorizationError)
}

function pipe(): readonly [Duplex, Duplex] {
  const end = (other: () => Duplex): Duplex =>
    new Duplex({
      read: () => undefined,
      write: (chunk, _encoding, done) => {
        // TLS must not be re-entered from its own write.
        queueMicrotask(() => other().push(chunk))
        done()
      },
    })
  const near: Duplex = end(() => far)
  const far: Duplex = end(() => near)
  return [near, far]
}
