// A certificate, its key and a CA bundle on disk, as a process is given them.

import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import {
  basicConstraints,
  type Issued,
  issueCertificate,
  sign,
  subjectAltName,
} from '../../../ops/machine/provision/x509.ts'
import { replaceFile } from '../../../server/storage/atomic-file.ts'

export function loopbackCertificate(ca: Issued, days = 30): Issued {
  return issueCertificate(ca, '127.0.0.1', { days })
}

/** A certificate for 127.0.0.1 that is its own CA. */
export function selfSigned(): Issued {
  const extensions = [subjectAltName('127.0.0.1'), basicConstraints(true)]
  return sign(null, { name: 'peer', days: 30, extensions })
}

export function tlsFiles(parent: string, own: Issued, ca: string) {
  const folder = mkdtempSync(join(parent, 'tls-'))
  const write = (texts: Partial<Record<'cert' | 'key' | 'ca', string>>): void => {
    for (const [name, text] of Object.entries(texts)) replaceFile(join(folder, name), text)
  }
  write({ ...own, ca })
  const [tlsCert, tlsKey, tlsCa] = ['cert', 'key', 'ca'].map(name => join(folder, name))
  const flags = ['--tls-cert', tlsCert, '--tls-key', tlsKey, '--tls-ca', tlsCa]
  return { options: { tlsCert, tlsKey, tlsCa }, flags, write }
}
