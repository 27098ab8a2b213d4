// Reads a certificate, its key and a CA bundle, and names the common mistakes in them. Whether they
// work is decided by a handshake (self-handshake.ts).

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { isCode, readSecret } from '../credentials/secrets.ts'
import { BinaryFileError, readTextFile } from '../process/text-file.ts'
import { transient } from '../process/transient.ts'

export type Certificates = readonly [X509Certificate, ...X509Certificate[]]

/** A private key and its `chain`: the process's own certificate, then any intermediate CAs. */
export type KeyPair = { readonly chain: Certificates; readonly key: string }

const BLOCK = /-----BEGIN CERTIFICATE-----[^-]*(?:-----END CERTIFICATE-----)?/g
const USAGES = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' }

export function readCertificates(path: string): Certificates {
  const text = readPem(path, readTextFile)
  const [first, ...others] = certificateBlocks(text).map((block, at) => {
    try {
      return new X509Certificate(block)
    } catch {
      throw new Error(`certificate ${at + 1} in ${path} is damaged or incomplete`)
    }
  })
  if (first !== undefined) return [first, ...others]
  const error = new Error(`${path} contains no certificate in PEM format`)
  throw text === '' ? transient(error) : error
}

export function certificateBlocks(pem: string): readonly string[] {
  return pem.match(BLOCK) ?? []
}

/** By default, a key that other users can read is refused. */
export function readKeyPair(
  paths: { readonly cert: string; readonly key: string },
  readKey: (path: string) => string = readSecret,
): KeyPair {
  const chain = readCertificates(paths.cert)
  const key = readPem(paths.key, readKey)
  if (!chain[0].checkPrivateKey(parseKey(key, paths.key))) {
    throw new Error(`the key ${paths.key} does not match the certificate ${paths.cert}`)
  }
  return { chain, key }
}

export function toPem(certificates: readonly X509Certificate[]): string {
  return certificates.map(certificate => certificate.toString()).join('')
}

export function expiryMs(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo)
}

/** The CAs above a certificate, up to a root in `trusted`; null if there is no such path. */
export function issuersOf(
  [own, ...intermediates]: Certificates,
  trusted: readonly X509Certificate[],
): readonly X509Certificate[] | null {
  // A bundle may hold a CA twice, before and after its validity was extended.
  const candidates = [...trusted.toSorted((a, b) => expiryMs(b) - expiryMs(a)), ...intermediates]
  const path: X509Certificate[] = []
  for (let current = own; ;) {
    const issuer = candidates.find(one => !path.includes(one) && isSignedBy(current, one))
    if (issuer === undefined) return null
    path.push(issuer)
    if (trusted.includes(issuer) && isSignedBy(issuer, issuer)) return path
    current = issuer
  }
}

// The next two functions return a text that completes "the certificate …", or null if nothing is
// wrong.

export function validityFault(certificate: X509Certificate): string | null {
  const [from, to] = [new Date(certificate.validFrom), new Date(certificate.validTo)]
  if (Date.now() > to.getTime()) return `expired at ${to.toISOString()}`
  return Date.now() < from.getTime() ? `is not valid before ${from.toISOString()}` : null
}

export function usageFault(certificate: X509Certificate, use: keyof typeof USAGES): string | null {
  const allowed: readonly string[] | undefined = certificate.keyUsage
  return allowed?.includes(USAGES[use]) === false ? `lacks the extended key usage ${use}` : null
}

function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.issuer === issuer.subject && certificate.verify(issuer.publicKey)
}

export function parseKey(pem: string, path: string): KeyObject {
  if (/BEGIN ENCRYPTED|4,ENCRYPTED/.test(pem)) {
    throw new Error(`the key ${path} has a passphrase: remove it with openssl pkey`)
  }
  try {
    return createPrivateKey(pem)
  } catch {
    throw new Error(`${path} contains no private key in PEM format`)
  }
}

function readPem(path: string, read: (path: string) => string): string {
  try {
    return read(path)
  } catch (error) {
    if (isCode(error, 'ENOENT')) throw transient(new Error(`${path} does not exist`))
    if (isCode(error, 'EISDIR')) throw new Error(`${path} is a folder, not a file`)
    if (error instanceof BinaryFileError) throw new Error(`${path} is binary: convert it to PEM`)
    throw error
  }
}
