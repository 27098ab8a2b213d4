// Does cert-manager's work: fills the Secret that the chart's Certificate asks for.

import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { apply } from '../rig/api.ts'
import { run } from '../rig/programs.ts'

export const TLS_SECRET = 'kv-tls'
export const ISSUER_CA = 'ca.crt'

const NEW_CERTIFICATE =
  'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 90'

/** Issues a certificate with a new key, and returns its serial number. */
export async function issueCertificate(): Promise<string> {
  if (!existsSync(ISSUER_CA))
    await run(`${NEW_CERTIFICATE} -subj /CN=issuer -keyout ca.key -out ${ISSUER_CA}`)
  const request = await run(`helm template kv chart.tgz --show-only templates/certificate.yaml
    --set image.repository=any,secret.secretName=any,tls.issuerRef.name=any`)
  const names: string[] = JSON.parse(/dnsNames: (.*)/.exec(request)![1])
  await run(`${NEW_CERTIFICATE} -subj /CN=kv -CA ${ISSUER_CA} -CAkey ca.key -keyout tls.key -out tls.crt
    -addext basicConstraints=CA:FALSE -addext keyUsage=digitalSignature
    -addext extendedKeyUsage=serverAuth,clientAuth
    -addext subjectAltName=${names.map(name => `DNS:${name}`)}`)
  const files = ['tls.crt', 'tls.key', ISSUER_CA].map(name => [name, readFileSync(name, 'utf8')])
  await apply('Secret', TLS_SECRET, { stringData: Object.fromEntries(files) })
  return new X509Certificate(readFileSync('tls.crt')).serialNumber
}
