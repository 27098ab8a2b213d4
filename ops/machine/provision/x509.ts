// Makes a CA and signs certificates (RFC 5280). @peculiar/asn1-x509 encodes them, and node:crypto
// makes the keys and signatures.

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign as signBytes,
  X509Certificate,
} from 'node:crypto'
import { createRequire } from 'node:module'
import { isIP, isIPv6 } from 'node:net'
import type * as Schema from '@peculiar/asn1-schema'
import type * as X509 from '@peculiar/asn1-x509'
import { Refusal } from '../../../server/process/lifecycle.ts'
import { parseHost } from './flag-kinds.ts'

/** In PEM format. */
export type Issued = { readonly cert: string; readonly key: string }

export type SigningRequest = {
  readonly name: string
  /** The attribute of the subject that holds the name. Default: the Common Name. */
  readonly attribute?: string
  readonly days: number
  /** The key identifiers are added to these. */
  readonly extensions: readonly X509.Extension[]
  /** Default: a new one. */
  readonly key?: string | undefined
}

type Algorithm = {
  readonly id: string
  readonly digest: string | null
  readonly parameters?: ArrayBuffer | null
}

export const DAY_MS = 86_400_000
export const CA_DAYS = 3_650
const COMMON_NAME = '2.5.4.3'
const UNIT_NAME = '2.5.4.11'
const COMMON_NAME_LENGTH_MAX = 64
const PSS_SALT_BYTES = 32
/** RSASSA-PSS-params (RFC 4055) in DER: SHA-256, MGF1 with SHA-256, and that length of salt. */
const PSS_PARAMETERS = Uint8Array.from(
  Buffer.from(
    '3034a00f300d06096086480165030402010500' +
      'a11c301a06092a864886f70d010108300d06096086480165030402010500a203020120',
    'hex',
  ),
).buffer
/** By the type of the CA's key. Ours is `ec`; an operator may have put another CA in its place. */
const ALGORITHMS: Readonly<Record<string, Algorithm>> = {
  ec: { id: '1.2.840.10045.4.3.2', digest: 'sha256' },
  rsa: { id: '1.2.840.113549.1.1.11', digest: 'sha256', parameters: null },
  'rsa-pss': { id: '1.2.840.113549.1.1.10', digest: 'sha256', parameters: PSS_PARAMETERS },
  ed25519: { id: '1.3.101.112', digest: null },
  ed448: { id: '1.3.101.113', digest: null },
}

let loaded: (typeof Schema & typeof X509) | undefined

/** Loaded on first use, because most commands that import this file issue nothing. */
export function asn1(): typeof Schema & typeof X509 {
  const load = createRequire(import.meta.url)
  loaded ??= { ...load('@peculiar/asn1-schema'), ...load('@peculiar/asn1-x509') }
  return loaded as NonNullable<typeof loaded>
}

/** A root CA, or an intermediate below `parent`. Names are unique, so that a bundle can hold two. */
export function createCa(parent: Issued | null = null, days = CA_DAYS): Issued {
  const extensions = [basicConstraints(true), keyUsage('keyCertSign')]
  return sign(parent, { name: `Shardglass CA ${randomBytes(6).toString('hex')}`, days, extensions })
}

/** Issues a machine's certificate, for use as a server and as a client. `host` must be a valid name or IP address. */
export function issueCertificate(
  ca: Issued,
  host: string,
  options: Pick<SigningRequest, 'days' | 'key'>,
  aliases: readonly string[] = [],
): Issued {
  const extensions = [
    basicConstraints(false),
    keyUsage('digitalSignature'),
    extendedKeyUsage('serverAuth', 'clientAuth'),
    subjectAltName(...new Set([host, ...aliases])),
  ]
  return sign(ca, { ...options, name: host, extensions })
}

/**
 * A client certificate that is known by its hash. It has no CA, since the cluster's would make it
 * pass as a peer's. It outlasts any token, whose expiry is the one that counts. It has no
 * Common Name, since `etcd grpc-proxy` refuses a certificate with one.
 */
export function issueSelfSigned(name: string): Issued {
  const extensions = [
    basicConstraints(false),
    keyUsage('digitalSignature'),
    extendedKeyUsage('clientAuth'),
  ]
  return sign(null, { name, attribute: UNIT_NAME, days: 10 * CA_DAYS, extensions })
}

/** When `sign` made the certificate, ms since 1970, rounded up to a second. */
export function issuedAt({ cert }: Issued): number {
  return Date.parse(new X509Certificate(cert).validFrom) + DAY_MS + 1_000
}

/** Self-signs if `ca` is null. The validity starts a day ago, to tolerate slow clocks. */
export function sign(ca: Issued | null, request: SigningRequest): Issued {
  const { AsnConvert, ...x509 } = asn1()
  const key = request.key ?? newKey()
  const signingKey = createPrivateKey(ca?.key ?? key)
  const { id, digest, parameters } = algorithmOf(signingKey)
  const algorithm = new x509.AlgorithmIdentifier({
    algorithm: id,
    ...(parameters !== undefined && { parameters }),
  })
  const issuer =
    ca && AsnConvert.parse(new X509Certificate(ca.cert).raw, x509.Certificate).tbsCertificate
  const subject = subjectOf(request)
  const spki = createPublicKey(key).export({ type: 'spki', format: 'der' })
  const publicKey = AsnConvert.parse(spki, x509.SubjectPublicKeyInfo)
  const toMs = Date.now() + request.days * DAY_MS
  const fromMs = Math.min(Date.now(), toMs) - DAY_MS
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the number positive and its length fixed.
    serialNumber: Uint8Array.of(0x40, ...randomBytes(15)).buffer,
    signature: algorithm,
    issuer: issuer?.subject ?? subject,
    validity: new x509.Validity({ notBefore: new Date(fromMs), notAfter: new Date(toMs) }),
    subject,
    subjectPublicKeyInfo: publicKey,
    extensions: new x509.Extensions([...keyIdentifiers(publicKey, issuer), ...request.extensions]),
  })
  const signature = signBytes(digest, Buffer.from(AsnConvert.serialize(tbsCertificate)), {
    key: signingKey,
    saltLength: PSS_SALT_BYTES,
  })
  const certificate = new x509.Certificate({
    tbsCertificate,
    signatureAlgorithm: algorithm,
    signatureValue: Uint8Array.from(signature).buffer,
  })
  return {
    cert: new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString(),
    key,
  }
}

/** `value` is an instance of one of the library's classes. */
export function extension(extnID: string, value: object, critical = false): X509.Extension {
  const { AsnConvert, Extension, OctetString } = asn1()
  const extnValue = new OctetString(AsnConvert.serialize(value))
  return new Extension({ extnID, critical, extnValue })
}

export function basicConstraints(isCa: boolean): X509.Extension {
  const { BasicConstraints, id_ce_basicConstraints } = asn1()
  return extension(id_ce_basicConstraints, new BasicConstraints({ cA: isCa }), true)
}

function keyUsage(use: keyof typeof X509.KeyUsageFlags): X509.Extension {
  const { KeyUsage, KeyUsageFlags, id_ce_keyUsage } = asn1()
  return extension(id_ce_keyUsage, new KeyUsage(KeyUsageFlags[use]), true)
}

export function extendedKeyUsage(
  ...uses: readonly ('serverAuth' | 'clientAuth')[]
): X509.Extension {
  const x509 = asn1()
  const ids = uses.map(use => x509[`id_kp_${use}`])
  return extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(ids))
}

export function subjectAltName(...hosts: readonly string[]): X509.Extension {
  const { GeneralName, SubjectAlternativeName, id_ce_subjectAltName } = asn1()
  const names = hosts.map(host => {
    // The library cannot read an IPv6 address that ends in dotted decimal; a URL's never does.
    const iPAddress = isIPv6(host) ? new URL(`https://[${host}]`).hostname.slice(1, -1) : host
    return new GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress })
  })
  return extension(id_ce_subjectAltName, new SubjectAlternativeName(names))
}

/** The host names and IP addresses for which a certificate is valid. */
export function altNamesOf(certificate: X509Certificate): readonly string[] {
  const names = certificate.subjectAltName?.split(', ') ?? []
  return names.flatMap(name => parseHost(name.replace(/^(DNS|IP Address):/, '')) ?? [])
}

/** The authority's identifier is copied from the CA, which may have derived it in another way. */
function keyIdentifiers(
  { subjectPublicKey }: X509.SubjectPublicKeyInfo,
  issuer: X509.TBSCertificate | null,
): readonly X509.Extension[] {
  const { AsnConvert, ...x509 } = asn1()
  const hash = createHash('sha1').update(Buffer.from(subjectPublicKey)).digest()
  const own = extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(hash))
  const ofCa = issuer?.extensions?.find(({ extnID }) => extnID === own.extnID)
  if (ofCa === undefined) return [own]
  const keyIdentifier = AsnConvert.parse(ofCa.extnValue, x509.KeyIdentifier)
  const authority = new x509.AuthorityKeyIdentifier({ keyIdentifier })
  return [own, extension(x509.id_ce_authorityKeyIdentifier, authority)]
}

function subjectOf({ name, attribute: type = COMMON_NAME }: SigningRequest): X509.Name {
  const { AttributeTypeAndValue, AttributeValue, Name, RelativeDistinguishedName } = asn1()
  const value = new AttributeValue({ utf8String: name.slice(0, COMMON_NAME_LENGTH_MAX) })
  const attribute = new AttributeTypeAndValue({ type, value })
  return new Name([new RelativeDistinguishedName([attribute])])
}

function algorithmOf({ asymmetricKeyType: type }: KeyObject): Algorithm {
  const algorithm = ALGORITHMS[type ?? '']
  if (algorithm !== undefined) return algorithm
  throw new Refusal(`a CA key of type ${type} cannot sign: give serve a --tls-dir`)
}

function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}
