// Where a served machine gets its TLS files: from --tls-dir, or from the CA in the secret.

import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { transient } from '../../../../server/process/transient.ts'
import {
  expiryMs,
  issuersOf,
  readKeyPair,
  toPem,
  validityFault,
} from '../../../../server/tls/certificates.ts'
import { TlsContext } from '../../../../server/tls/tls-context.ts'
import { altNamesOf, DAY_MS, type Issued, issueCertificate } from '../../provision/x509.ts'
import { FILES } from '../folder.ts'
import { bundleOf, type ClusterSecret } from './cluster-secret.ts'
import type { Volume } from './volume.ts'

/** In PEM format. */
export type TlsFiles = Issued & { readonly ca: string }

const VALID_DAYS = 90
/** Well ahead of the alert on expiring certificates, which fires at 14 days. */
const RENEW_DAYS_LEFT = 30

/** Rejects unless the files, named as by cert-manager, work together and for this host. */
export async function readTlsDir(folder: string, { host }: { host: string }): Promise<TlsFiles> {
  const [tlsCert, tlsKey, tlsCa] = tlsDirFiles(folder)
  const { loaded } = await TlsContext.open({ tlsCert, tlsKey, tlsCa }, { isPeer: true, host })
  return { cert: `${loaded.pem.cert}`, key: `${loaded.pem.key}\n`, ca: `${loaded.pem.ca}` }
}

export function tlsDirFiles(folder: string): readonly string[] {
  return ['tls.crt', 'tls.key', 'ca.crt'].map(name => join(folder, name))
}

/** The volume's certificate while it is fit, and otherwise a new one with a new key. */
export function selfIssued(
  volume: Volume,
  secret: ClusterSecret,
  names: readonly [string, ...string[]],
): TlsFiles {
  const [ca] = secret.cas
  const root = new X509Certificate(ca.cert)
  const fault = validityFault(root)
  // The clock may be wrong, as it often is at boot.
  if (fault !== null) throw transient(new Error(`its CA ${fault}`))
  const own =
    storedIfFit(volume, root, names) ?? issueCertificate(ca, names[0], { days: VALID_DAYS }, names)
  return { ...own, ca: bundleOf(secret) }
}

function storedIfFit(volume: Volume, ca: X509Certificate, names: readonly string[]): Issued | null {
  try {
    const { chain, key } = readKeyPair({
      cert: volume.at(FILES.tlsCert),
      key: volume.at(FILES.tlsKey),
    })
    const isFit =
      issuersOf(chain, [ca]) !== null &&
      validityFault(chain[0]) === null &&
      expiryMs(chain[0]) - Date.now() > RENEW_DAYS_LEFT * DAY_MS &&
      altNamesOf(chain[0]).join() === [...new Set(names)].join()
    return isFit ? { cert: toPem(chain), key: `${key}\n` } : null
  } catch {
    return null // a first start, or a crash between the writes of the key and the certificate
  }
}
