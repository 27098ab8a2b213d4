import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { FILES } from '../../../../../ops/machine/agent/folder.ts'
import { DerivedCredentials } from '../../../../../ops/machine/agent/served/derived-credentials.ts'
import { Volume } from '../../../../../ops/machine/agent/served/volume.ts'
import { secret } from '../../../../../ops/machine/deploy/secret.ts'
import { SecretFolder } from '../../../../../ops/machine/deploy/secret-folder.ts'
import {
  altNamesOf,
  createCa,
  issueCertificate,
} from '../../../../../ops/machine/provision/x509.ts'
import { readPeerTokens, readRetiredTokens } from '../../../../../server/credentials/peer-tokens.ts'
import { readSecret } from '../../../../../server/credentials/secrets.ts'
import { hashToken } from '../../../../../server/http/gate/auth.ts'
import { issuersOf, readCertificates } from '../../../../../server/tls/certificates.ts'
import { until } from '../../../../support/until.ts'

const test = suite("a served machine's credentials")
const host = `shardglass-0.shardglass-peers.${'n'.repeat(40)}.svc.cluster.local`
const MACHINE = { format: 1, name: host, host, basePort: 4100, zone: '', bind: null, shards: 6 }
let root: string
let admin: SecretFolder

const command = (...flags: string[]) => secret(['--out', join(root, 'admin'), ...flags])
const rotate = (step: number) => command('--rotate', `${step}`, '--files-only')

test.before.each(async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'served-'))
  admin = new SecretFolder(join(root, 'admin'))
  await command()
})
test.after.each(() => fs.rmSync(root, { recursive: true }))

/** The files of a machine after a start on the volume of that name. */
async function boot(name = 'volume', { cluster = 'one', ...flags } = {}) {
  const volume = new Volume(join(root, name))
  volume.makePrivate()
  const options = { secretFile: admin.at('secret'), aliases: [], host, ...flags }
  const credentials = new DerivedCredentials(volume, options, admin.read())
  const hasChanged = await credentials.update()
  await credentials.enter({ ...MACHINE, cluster, isFilled: true, seeds: ['https://a:4101'] })
  return {
    ...{ volume, credentials, hasChanged },
    chain: readCertificates(volume.at(FILES.tlsCert)),
    cas: readCertificates(volume.at(FILES.tlsCa)),
    peerTokens: readPeerTokens(volume.at(FILES.peerToken)),
    hashes: volume.read(FILES.tokens),
    adminHash: hashToken(readSecret(admin.at('token'))),
  }
}

/** Whether `one` accepts the certificate, the peer token and the admin token of `other`. */
function accepts(one, other): boolean[] {
  return [
    issuersOf(other.chain, one.cas) !== null,
    one.peerTokens.includes(other.peerTokens[0]),
    one.hashes.includes(other.adminHash),
  ]
}

test("the secret has only the admin token's hash, and is never overwritten", async () => {
  const [text, token] = [readSecret(admin.at('secret')), readSecret(admin.at('token'))]
  assert.deepEqual([text.includes(token), text.includes(hashToken(token))], [false, true])
  await assert.rejects(command(), /exists already/)
  assert.equal(readSecret(admin.at('secret')), text)
})

test('two clusters from one secret have different peer tokens', async () => {
  assert.deepEqual(accepts(await boot(), await boot('b', { cluster: 'two' })), [true, false, true])
})

test('a restart writes nothing, also after Kubernetes has opened the files to a group', async () => {
  const { volume } = await boot()
  for (const path of ['data/kv1', 'lost+found']) fs.mkdirSync(volume.at(path), { recursive: true })
  for (const path of fs.readdirSync(volume.folder, { recursive: true }))
    fs.chmodSync(volume.at(path), 0o770)
  assert.equal((await boot()).hasChanged, false)
  const modeOf = (path: string): number => fs.statSync(volume.at(path)).mode & 0o777
  assert.deepEqual([FILES.tlsKey, 'data/kv1', 'lost+found'].map(modeOf), [0o700, 0o700, 0o770])
})

test('a certificate is replaced in its last 30 days, for new aliases, and if its key is lost', async () => {
  const { volume, credentials } = await boot()
  for (const days of [31, 29, -1]) {
    const { cert, key } = issueCertificate(admin.read().cas[0], host, { days })
    await volume.write({ [FILES.tlsCert]: cert, [FILES.tlsKey]: key })
    assert.equal(await credentials.update(), days < 30, `${days} days`)
  }
  await volume.write({ [FILES.tlsKey]: createCa().key })
  assert.equal(await credentials.update(), true)
  const aliases = ['kv.example.org', '::1', '10.0.0.9']
  assert.deepEqual(altNamesOf((await boot('volume', { aliases })).chain[0]), [host, ...aliases])
  assert.equal((await boot('volume', { aliases })).hasChanged, false)
})

test('--tls-dir is followed through swapped links, and faulty files are not taken', async () => {
  const [tlsDir, ca] = [join(root, 'mount'), createCa()]
  const names = ['tls.crt', 'tls.key', 'ca.crt']
  const publish = (name: string): string => {
    const { cert, key } = issueCertificate(ca, name, { days: 9 })
    const folder = fs.mkdtempSync(join(tlsDir, '..version'))
    for (const [at, text] of [cert, key, ca.cert].entries())
      fs.writeFileSync(join(folder, names[at]), text, { mode: 0o400 })
    fs.symlinkSync(folder, join(tlsDir, '..next'))
    fs.renameSync(join(tlsDir, '..next'), join(tlsDir, '..data'))
    return cert
  }
  fs.mkdirSync(tlsDir)
  for (const name of names) fs.symlinkSync(join('..data', name), join(tlsDir, name))
  const first = publish(host)
  const { volume, credentials, cas } = await boot('volume', { tlsDir })
  assert.equal(cas.join(), `${new X509Certificate(ca.cert)}`)
  const polls = []
  let changes = 0
  const lifecycle = { log: () => {}, onReload: poll => polls.push(poll) }
  const stop = credentials.follow(lifecycle, () => changes++)
  try {
    publish('other')
    polls[0]()
    await until('the files are refused', () => credentials.problem !== null)
    assert.match(credentials.problem, /^--tls-dir: .*is for DNS:other/)
    assert.deepEqual([volume.read(FILES.tlsCert), changes], [first, 0])
    const renewed = publish(host.replace(/^[^.]+/, '*'))
    polls[0]()
    await until('the files are taken', () => changes > 0)
    assert.deepEqual([volume.read(FILES.tlsCert), credentials.problem], [renewed, null])
  } finally {
    stop()
  }
})

test('machines one step apart accept each other, and a rotation locks the old secret out', async () => {
  for (const _ of ['first rotation', 'second rotation']) {
    const stolen = await boot()
    let before = stolen
    for (const step of [1, 2, 3, 4, 5]) {
      await rotate(step)
      const after = await boot()
      assert.ok([...accepts(before, after), ...accepts(after, before)].every(Boolean), `${step}`)
      const isNewTokenSent = after.peerTokens[0] !== stolen.peerTokens[0]
      assert.ok(!(isNewTokenSent && accepts(before, stolen)[0]), 'the old CA is dropped first')
      await rotate(step)
      assert.equal((await boot()).hasChanged, false)
      before = after
    }
    assert.deepEqual(accepts(before, stolen), [false, false, false])
    assert.equal(readRetiredTokens(before.volume.at(FILES.peerToken))[0], stolen.peerTokens[0])
  }
})

test("a volume that missed a rotation takes the new secret, but never another cluster's", async () => {
  await boot()
  for (const step of [1, 2, 3, 4, 5]) await rotate(step)
  assert.deepEqual(accepts(await boot(), await boot('other')), [true, true, true])
  await secret(['--out', join(root, 'foreign')])
  const secretFile = join(root, 'foreign/cluster.secret')
  await assert.rejects(boot('volume', { secretFile }), /--secret-file: .*not the secret of the/)
  assert.equal((await boot()).hasChanged, false)
})

test('a rotation skips no step, and switches to no admin token that is lost', async () => {
  await assert.rejects(command('--rotate', '1'), /--shardmasters is required/)
  for (const step of [2, 6]) await assert.rejects(rotate(step), /next step is --rotate 1/)
  fs.rmSync(admin.at('token'))
  for (const step of [1, 2, 3]) await rotate(step)
  fs.rmSync(admin.at('nextToken'))
  await assert.rejects(rotate(4), /repeat --rotate 3/)
  for (const step of [3, 4, 5]) await rotate(step)
  const { hashes, adminHash } = await boot()
  assert.ok(hashes.includes(adminHash))
})

test.run()
