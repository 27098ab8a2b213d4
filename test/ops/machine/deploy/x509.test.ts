// Other implementations judge our certificates, and make CAs for us to sign with.

import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { createCa, DAY_MS, issueCertificate } from '../../../../ops/machine/provision/x509.ts'
import { isInstalled, shell } from '../../../support/languages.ts'

const test = suite('X.509')
const folder = mkdtempSync(join(tmpdir(), 'x509-'))
const P256 = 'ec -pkeyopt ec_paramgen_curve:P-256'
const VERIFY = 'openssl verify -x509_strict -check_ss_sig -CAfile ca.crt'

test.after(() => rmSync(folder, { recursive: true }))

function run(script, files = {}) {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text)
  return shell(script, folder)
}

async function opensslCa(key, subject, keyId = 'hash', strings = 'utf8only') {
  const config = `[req]\nprompt = no\nutf8 = yes\nstring_mask = ${strings}
    distinguished_name = subject\nx509_extensions = extensions\n[subject]\n${subject}
    [extensions]\nsubjectKeyIdentifier = ${keyId}
    basicConstraints = critical,CA:TRUE\nkeyUsage = critical,keyCertSign\n`
  await run(`openssl req -x509 -config config -nodes -newkey ${key} -keyout ca.key -out ca.crt`, {
    config,
  })
  const read = name => readFileSync(join(folder, name), 'utf8')
  return { cert: read('ca.crt'), key: read('ca.key') }
}

test('a certificate names its host, lasts from yesterday, and keeps a given key', () => {
  const ca = createCa()
  for (const [host, days, name] of [
    [`${'a'.repeat(60)}.example`, 1, `DNS:${'a'.repeat(60)}.example`],
    ['10.0.0.7', 825, 'IP Address:10.0.0.7'],
    ['::ffff:10.0.0.7', 36_500, 'IP Address:0:0:0:0:0:FFFF:A00:7'],
  ]) {
    const first = issueCertificate(ca, host, { days })
    const [own, renewed] = [first, issueCertificate(ca, host, { days, key: first.key })].map(
      ({ cert }) => new X509Certificate(cert),
    )
    assert.equal([own.subject, own.subjectAltName], [`CN=${host.slice(0, 64)}`, name])
    assert.is(Math.round((Date.now() - Date.parse(own.validFrom)) / DAY_MS), 1)
    assert.is(Math.round((Date.parse(own.validTo) - Date.now()) / DAY_MS), days)
    assert.ok(own.publicKey.equals(renewed.publicKey))
    assert.is.not(own.serialNumber, renewed.serialNumber)
  }
})

test('OpenSSL, Python, Go and curl accept a chain under their strictest rules', async () => {
  if (!['openssl', 'python3', 'go', 'curl'].every(isInstalled)) return
  const ca = createCa()
  const middle = createCa(ca)
  const { cert, key } = issueCertificate(middle, '127.0.0.1', { days: 1 })
  const server = createServer({ cert: cert + middle.cert, key }, (_, response) => response.end())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${server.address().port}`
  const python = `import ssl, urllib.request
context = ssl.create_default_context(cafile="ca.crt")
context.verify_flags |= ssl.VERIFY_X509_STRICT
urllib.request.urlopen("${url}", context=context)`
  const go = `package main
    import "net/http"
    func main() { if _, err := http.Get("${url}"); err != nil { panic(err) } }`
  const script = `${VERIFY} -untrusted middle.crt -purpose sslserver -verify_ip 127.0.0.1 own.crt
    ${VERIFY} -untrusted middle.crt -purpose sslclient own.crt
    export no_proxy=127.0.0.1
    python3 get.py
    SSL_CERT_FILE=ca.crt go run get.go
    curl -sS --cacert ca.crt ${url}`
  const files = { 'ca.crt': ca.cert, 'middle.crt': middle.cert, 'own.crt': cert }
  await run(script, { ...files, 'get.py': python, 'get.go': go }).finally(() => server.close())
})

test("a CA made by OpenSSL signs, with its own name's bytes and its own key id", async () => {
  if (!isInstalled('openssl')) return
  const foreign = 'C = DE\nO = Müller\nOU = Ελλάδα\n+CN = root\nemailAddress = ca@db.example'
  for (const form of [
    [P256, 'CN = Shardglass CA 0123456789ab'], // as releases up to 0.5 made it
    ['rsa:2048', foreign, '01:02:03:04', 'default'], // PrintableString, T61String and BMPString
    ['ec -pkeyopt ec_paramgen_curve:P-384', foreign],
    ['rsa-pss -pkeyopt rsa_keygen_bits:2048', foreign],
    ['ed25519', foreign],
    ['ed448', foreign],
  ]) {
    const { cert } = issueCertificate(await opensslCa(...form), 'db.example', { days: 1 })
    await run(`${VERIFY} -verify_hostname db.example own.crt`, { 'own.crt': cert })
    const print = async (file, name, id) => {
      const options = `-${name} -nameopt dump_all,dump_der,sep_comma_plus -ext ${id}KeyIdentifier`
      const text = await run(`openssl x509 -noout -in ${file} ${options}`)
      return /^\w+=(.+#.+)\n.*\n\s*(?:keyid:)?([\dA-F:]+)$/m.exec(text).slice(1)
    }
    assert.equal(
      await print('own.crt', 'issuer', 'authority'),
      await print('ca.crt', 'subject', 'subject'),
    )
  }
})

test('a CA key of a type that cannot sign is named', () => {
  const key = generateKeyPairSync('x25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
  const ca = { ...createCa(), key }
  assert.throws(() => issueCertificate(ca, 'db.example', { days: 1 }), /type x25519 cannot sign/)
})

test.run()
