// The adoption of folders from `init`, without processes. test/releases/adoption.test.ts runs them.

import { X509Certificate } from 'node:crypto'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FILES } from '../../../ops/machine/agent/folder.ts'
import { VolumeFile } from '../../../ops/machine/agent/founding/volume-file.ts'
import { peerTokenOf, readClusterSecret } from '../../../ops/machine/agent/served/cluster-secret.ts'
import { DerivedCredentials } from '../../../ops/machine/agent/served/derived-credentials.ts'
import { Volume } from '../../../ops/machine/agent/served/volume.ts'
import { StateFile } from '../../../ops/machine/agent/state-file.ts'
import { servedMachines } from '../../../ops/machine/deploy/local-machines.ts'
import { secret } from '../../../ops/machine/deploy/secret.ts'
import { createCa } from '../../../ops/machine/provision/x509.ts'
import { adopt, adoptLocalMachines } from '../../../ops/migrations/admin-folder.ts'
import { adoptionOf } from '../../../ops/migrations/machine-folder.ts'
import { lockFolder } from '../../../server/node/identity-lock.ts'
import {
  INIT_FOLDERS,
  type InitRelease,
  unpackInitFolders,
} from '../../support/releases/init-folders.ts'

const test = suite('adoption')
const parent = fs.mkdtempSync(join(tmpdir(), 'adoption-'))
test.after(() => fs.rmSync(parent, { recursive: true, force: true }))

/** One machine of the release's deployment, with the flags that adopt it. */
function deployment(release: InitRelease, number = 1) {
  const out = fs.mkdtempSync(join(parent, 'prod-'))
  unpackInitFolders(release, out)
  const { hostPrefix, aliases } = INIT_FOLDERS[release]
  const host = hostPrefix + number
  const home = join(out, host)
  const secretFile = join(out, 'admin/cluster.secret')
  const zone = release === '4c12b669' ? 'a' : ''
  const options = { name: host, host, basePort: 4100, zone, bind: null, aliases, secretFile }
  const plan = (flags = {}) =>
    adoptionOf(home, { ...options, ...flags }, readClusterSecret(flags.secretFile ?? secretFile))
  return {
    out,
    home,
    secretFile,
    plan,
    adopt: () => adopt(['--out', out]),
    read: (path: string) => fs.readFileSync(join(home, path), 'utf8'),
    write: (path: string, text: string) =>
      fs.writeFileSync(join(home, path), text, { mode: 0o600 }),
    /** What `serve` writes before it starts the agent. */
    async start(): Promise<void> {
      const volume = new Volume(home)
      await volume.write(await plan())
      await new DerivedCredentials(volume, options, readClusterSecret(secretFile)).update()
    },
    async refuses(pattern: RegExp, flags = {}): Promise<void> {
      const before = contentsOf(home)
      assert.match(await plan(flags).then(() => 'adopted', String), pattern)
      assert.equal(contentsOf(home), before)
    },
  }
}

function contentsOf(folder: string): Record<string, string> {
  const names = fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })
  const files = names.filter(name => fs.statSync(join(folder, name)).isFile())
  return Object.fromEntries(
    files.map(name => [name, fs.readFileSync(join(folder, name), 'latin1')]),
  )
}

for (const release of Object.keys(INIT_FOLDERS)) {
  test(`${release}: after a crash at any write, a start keeps the data and all credentials`, async () => {
    for (let written = 0, isLast = false; !isLast; written++) {
      const machine = deployment(release)
      machine.adopt()
      const before = contentsOf(machine.home)
      const files = Object.entries(await machine.plan())
      for (const [path, text] of files.slice(0, written)) machine.write(path, text)
      for (const [path] of files.slice(written)) machine.write(`${path}.new`, '{"form')
      isLast = written === files.length
      await machine.start()
      const after = contentsOf(machine.home)
      assert.equal(JSON.parse(after[FILES.tokens]), JSON.parse(before[FILES.tokens]))
      const changed = Object.keys(before).filter(name => after[name] !== before[name])
      assert.equal(changed, [FILES.tokens])
      const { stage, founding } = new VolumeFile(join(machine.home, FILES.data)).volume
      const { cluster } = JSON.parse(machine.read('data/kv1/identity.json'))
      assert.equal([stage, founding.id], ['member', cluster])
      assert.equal(await machine.plan(), {})
    }
  })
}

test('a machine of 0.3.0 starts its replicas under their ids, whichever command added it', async () => {
  const given = { replicas: [], services: [], replaces: 'itself', shardmasters: [] }
  const started: string[] = []
  for (const number of INIT_FOLDERS['78150234'].numbers) {
    const machine = deployment('78150234', number)
    machine.adopt()
    await machine.start()
    const { replicas, services, shardmasters } = new StateFile(machine.home, given).state.firstStart
    assert.is(shardmasters[1], 'https://127.77.3.2:4101')
    started.push([...replicas.map(({ gid, replica }) => `${gid}/${replica}`), ...services].join())
  }
  assert.equal(started, ['0/0,1/0,archive,dashboard', '0/1,1/1', '0/2,1/2', '1/3'])
})

test('a rotation retires the adopted peer tokens, and keeps the tokens of jobs', async () => {
  const machine = deployment('4c12b669')
  const peerTokens = machine.read('peer.token') + machine.read('peer.token.retired')
  machine.adopt()
  for (const step of [1, 2, 3, 4, 5])
    await secret(['--out', join(machine.out, 'admin'), '--rotate', `${step}`, '--files-only'])
  await machine.start()
  assert.is(machine.read('peer.token.retired'), peerTokens)
  assert.not(peerTokens.includes(machine.read('peer.token')))
  const [admin, ...jobs] = JSON.parse(machine.read(FILES.tokens)).map(({ name }) => name)
  assert.equal([admin.slice(0, 6), jobs], ['admin-', ['prometheus', 'backup']])
  assert.throws(machine.adopt, /has been rotated since the adoption/)
})

test('a later cluster with the same secret has another peer token', () => {
  const machine = deployment('5b299278')
  machine.adopt()
  const [{ seed }] = readClusterSecret(machine.secretFile).keys
  const token = machine.read('peer.token').trim()
  assert.is(peerTokenOf(seed, JSON.parse(machine.read(FILES.machine))), token)
  assert.not.match(peerTokenOf(seed, { cluster: 'later' }), token)
})

test('adopt refuses a lost admin folder, an unfinished command, and a wrong key or token', () => {
  const machine = deployment('4c12b669')
  assert.throws(() => adopt(['--out', machine.home]), /rebuild-admin of release 0.6.0/)
  for (const [name, text, pattern] of [
    ['ca.key', createCa().key, /ca.key matches no certificate/],
    ['admin.token', 'another', /admin.token is not an admin token of/],
    ['next-peer.token', '', /renew --peer-token is unfinished/],
    ['eviction.json', '', /evict is unfinished/],
  ]) {
    machine.write(`../admin/${name}`, text)
    assert.throws(machine.adopt, pattern)
  }
  assert.not(fs.existsSync(machine.secretFile))
})

test("without the CA's key, a machine needs --tls-dir or the new CA", async () => {
  const machine = deployment('5b299278')
  const oldCa = machine.read(FILES.tlsCa)
  fs.rmSync(join(machine.out, 'admin/ca.key'))
  assert.match(machine.adopt().join(), 'the secret has a new CA')
  const written = contentsOf(join(machine.out, 'admin'))
  machine.adopt()
  assert.equal(contentsOf(join(machine.out, 'admin')), written)
  await machine.refuses(/clients would refuse this machine: pass --tls-dir/)
  assert.ok(FILES.founding in (await machine.plan({ tlsDir: 'certificates' })))
  machine.write(FILES.tlsCa, written['ca.crt'])
  await machine.start()
  assert.ok(machine.read(FILES.tlsCa).endsWith(oldCa))
  const issued = new X509Certificate(machine.read(FILES.tlsCert))
  assert.ok(issued.verify(new X509Certificate(written['ca.crt']).publicKey))
})

test('serve refuses another secret, and tokens that it would drop or bring back', async () => {
  const machine = deployment('5b299278')
  machine.adopt()
  await secret(['--out', join(machine.out, 'new')])
  const secretFile = join(machine.out, 'new/cluster.secret')
  await machine.refuses(/is not its cluster's secret: .* shardglass adopt/, { secretFile })
  const [admin, prometheus] = JSON.parse(machine.read(FILES.tokens))
  const tokens = JSON.stringify([
    admin,
    prometheus,
    { ...admin, name: 'mine', hash: '1'.repeat(64) },
  ])
  machine.write(FILES.tokens, tokens)
  await machine.refuses(/differ in the tokens mine, backup/)
  machine.write('../admin/tokens.json', tokens)
  machine.adopt()
  await machine.start()
  assert.is(machine.read(FILES.tokens).trim(), tokens)
})

test('serve names the settings of the folder that it lacks', async () => {
  const machine = deployment('4c12b669')
  machine.adopt()
  await machine.refuses(/add --zone a --aliases kv.example.com$/, { zone: '', aliases: [] })
  await machine.refuses(/add --host 127.77.6.1 --base-port 4100$/, { basePort: 5100 })
  machine.write('.env', 'export SHARDGLASS_KEEP_BYTES=9GB\r\n')
  await machine.refuses(/set SHARDGLASS_KEEP_BYTES in its environment/)
  const old = deployment('78150234')
  old.adopt()
  await old.refuses(/first adopt .* 127.77.3.1:4100/, { movedFrom: { host: '127.77.3.1' } })
  old.write('Procfile', old.read('Procfile').replaceAll('--listen 127.77.3.1', '--listen 0.0.0.0'))
  await old.refuses(/add --bind 0.0.0.0$/)
})

test('serve refuses a machine that still runs, or whose data is elsewhere', async () => {
  const machine = deployment('78150234')
  machine.adopt()
  for (const path of ['data', 'data/kv1']) {
    const unlock = await lockFolder(join(machine.home, path))
    await machine.refuses(/is in use: stop shardglass run/).finally(unlock)
  }
  fs.rmSync(join(machine.home, 'data/kv1'), { recursive: true })
  await machine.refuses(/the Procfile runs kv1, but .* has no data/)
  fs.rmSync(join(machine.home, 'data'), { recursive: true })
  await machine.refuses(/has no data: mount/)
})

test('the local machines of release 0.5.0 get a secret, and keep their number and ports', () => {
  const path = join(parent, 'local/machines')
  fs.mkdirSync(path, { recursive: true })
  unpackInitFolders('5b299278', path)
  adoptLocalMachines(join(parent, 'local'))
  const { machines, basePort } = servedMachines(join(parent, 'local'))
  assert.equal([machines.length, basePort], [1, 4100])
  assert.is(readClusterSecret(join(path, 'admin/cluster.secret')).keys[0].admin.name, 'admin')
})

test.run()
