// A deployment's CA in its admin folder. ca.crt holds every trusted CA, ca.key the key of the one
// that signs, and next-ca.key that of its successor during a rotation.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { readSecret } from '../../server/credentials/secrets.ts'
import { Refusal } from '../../server/process/lifecycle.ts'
import { moveFile, replaceFile } from '../../server/storage/atomic-file.ts'
import { issuersOf, readCertificates, toPem } from '../../server/tls/certificates.ts'
import type { Phase } from '../deploy/rotation.ts'
import { createCa, type Issued } from '../provision/x509.ts'

const NEXT_KEY = 'next-ca.key'

export function readSigner(admin: string): Issued {
  return readPair(admin, 'ca.key')
}

function readPair(admin: string, keyName: string): Issued {
  const [keyFile, bundle] = [join(admin, keyName), join(admin, 'ca.crt')]
  if (!existsSync(keyFile)) {
    throw new Refusal(`${keyFile} is missing: put it back, or make a new CA with renew --ca add`)
  }
  const key = `${readSecret(keyFile)}\n`
  const found = readCertificates(bundle).find(one => one.checkPrivateKey(createPrivateKey(key)))
  if (found === undefined) throw new Refusal(`${keyFile} matches no certificate in ${bundle}`)
  return { cert: found.toString(), key }
}

export function readBundle(admin: string): string {
  return toPem(readCertificates(join(admin, 'ca.crt')))
}

export function hasNextCa(admin: string): boolean {
  return existsSync(join(admin, NEXT_KEY))
}

/** `issued`: the paths of the machines' certificates, none of which may need a dropped CA. */
export function changeCa(admin: string, phase: Phase, issued: readonly string[] = []): void {
  if (phase === 'add') return addNextCa(admin)
  if (phase === 'drop') return dropOldCas(admin, issued)
  readNextCa(admin)
  moveFile(join(admin, NEXT_KEY), join(admin, 'ca.key'))
}

/** A repeated call keeps the first new CA, which machines may have been given already. */
function addNextCa(admin: string): void {
  if (hasNextCa(admin)) return
  const { cert, key } = createCa()
  replaceFile(join(admin, 'ca.crt'), readBundle(admin) + cert)
  replaceFile(join(admin, NEXT_KEY), key)
}

export function readNextCa(admin: string): X509Certificate {
  if (!hasNextCa(admin)) {
    throw new Refusal('there is no new CA to switch to: run renew --ca add first')
  }
  return new X509Certificate(readPair(admin, NEXT_KEY).cert)
}

/** The CA that remains when the old ones are dropped. */
export function readLastCa(admin: string): X509Certificate {
  if (hasNextCa(admin)) {
    throw new Refusal('the machines still use the old CA: run renew --ca switch first')
  }
  return new X509Certificate(readSigner(admin).cert)
}

function dropOldCas(admin: string, issued: readonly string[]): void {
  const ca = readLastCa(admin)
  const isOld = (path: string): boolean =>
    existsSync(path) && issuersOf(readCertificates(path), [ca]) === null
  const old = issued.find(isOld)
  if (old !== undefined) throw new Refusal(`${old} is signed by the old CA: run renew first`)
  replaceFile(join(admin, 'ca.crt'), ca.toString())
}
