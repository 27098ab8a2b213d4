// Every way in which an older secret, certificate or list of tokens comes back, apart from backups
// and the replicas' own data. stolen-machine.test.ts has the secret's on real processes.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { Sessions } from '../../../../../dashboard/auth/session.ts'
import { FILES } from '../../../../../ops/machine/agent/folder.ts'
import { readClusterSecret } from '../../../../../ops/machine/agent/served/cluster-secret.ts'
import { DerivedCredentials } from '../../../../../ops/machine/agent/served/derived-credentials.ts'
import { Volume } from '../../../../../ops/machine/agent/served/volume.ts'
import { secret } from '../../../../../ops/machine/deploy/secret.ts'
import { createCa, issueCertificate } from '../../../../../ops/machine/provision/x509.ts'
import { followPeerTokens } from '../../../../../server/credentials/peer-tokens.ts'
import { hashToken } from '../../../../../server/http/gate/auth.ts'
import { AcceptedTokens, COPY_FILE } from '../../../../../server/http/tokens/accepted-tokens.ts'
import { replaceFile } from '../../../../../server/storage/atomic-file.ts'

const test = suite('older credentials')
const PLACE = { name: 'a', host: 'a', basePort: 4100, zone: '', bind: null }
const MACHINE = {
  ...PLACE,
  format: 1,
  cluster: 'one',
  shards: 1,
  isFilled: true,
  seeds: ['https://a:1'],
}
const LAST_REVISION = 10
const QUIET = { log() {}, onReload() {} }
const SIGNED = { at: 1, by: 'admin' }
const root = fs.mkdtempSync(join(tmpdir(), 'older-'))
const secretAt = (revision: number): string => join(root, `${revision}.secret`)
const newFolder = (): string => fs.mkdtempSync(join(root, 'folder-'))
const rotate = (folder: string, step: number) =>
  secret(['--out', join(root, folder), '--rotate', `${step}`, '--files-only'])

test.before(async () => {
  await secret(['--out', join(root, 'admin')])
  fs.cpSync(join(root, 'admin'), join(root, 'old-admin'), { recursive: true })
  for (let revision = 0; revision <= LAST_REVISION; revision++) {
    if (revision > 0) await rotate('admin', ((revision - 1) % 5) + 1)
    fs.copyFileSync(join(root, 'admin/cluster.secret'), secretAt(revision))
  }
})
test.after(() => fs.rmSync(root, { recursive: true }))

/** Starts a machine as `serve` does. `others` is the revision that the machines in --join show. */
async function boot(folder: string, secretFile: string, { others = 0, tlsDir = undefined } = {}) {
  const options = { secretFile, aliases: [], host: 'a', tlsDir }
  const volume = new Volume(folder)
  const credentials = new DerivedCredentials(volume, options, readClusterSecret(secretFile))
  await credentials.updateAtStart()
  const stop = credentials.follow(QUIET, () => {})
  await credentials.onRevision(others)
  await credentials.enter(MACHINE)
  await stop()
  const trusted = [FILES.tlsCa, FILES.tokens, FILES.peerToken].map(path => volume.read(path))
  return { problem: credentials.problem, held: [...trusted, credentials.record.joinTokens] }
}

async function assertKept(folder: string, held: unknown, secretFile: string): Promise<void> {
  const after = await boot(folder, secretFile)
  assert.deepEqual(after.held, held, secretFile)
  assert.match(after.problem, /^--secret-file: .* older than the cluster's/)
}

function accepts({ auth }: AcceptedTokens, token: string): boolean {
  const caller = { authorization: `Bearer ${token}`, remoteAddress: '', connection: null }
  return 'role' in auth.authenticate(caller)
}

const record = (name: string) => ({ name, role: 'admin', hash: hashToken(name) })
const listOf = (...entries) => ({ entries, forgottenUpTo: 0 })

const WAYS: Record<string, () => Promise<void> | void> = {
  'any earlier secret, at any step of two rotations': async () => {
    const folder = newFolder()
    for (let revision = 0; revision <= LAST_REVISION; revision++) {
      const { held, problem } = await boot(folder, secretAt(revision))
      assert.equal(problem, null)
      for (let older = 0; older < revision; older++) await assertKept(folder, held, secretAt(older))
    }
  },

  'an earlier secret on a volume of 0.6.0, which has no record': async () => {
    const folder = newFolder()
    const { held } = await boot(folder, secretAt(5))
    fs.rmSync(join(folder, FILES.secretRecord))
    const after = await boot(folder, secretAt(4))
    assert.deepEqual(after.held.slice(0, 3), held.slice(0, 3))
    assert.match(after.problem, /older/)
  },

  'an earlier secret on an empty volume, or on one that has missed the step': async () => {
    for (const hasMissed of [false, true]) {
      for (const revision of [2, 4, 7, 9]) {
        const folder = newFolder()
        const next = await boot(newFolder(), secretAt(revision + 1))
        if (hasMissed) await boot(folder, secretAt(revision))
        const { held, problem } = await boot(folder, secretAt(revision), { others: revision + 1 })
        // Step 3 also adds a key, which only its secret has.
        const compared = revision % 5 === 2 ? 1 : 4
        assert.deepEqual(held.slice(0, compared), next.held.slice(0, compared))
        assert.match(problem, /older/)
        await assertKept(folder, held, secretAt(revision))
        assert.deepEqual(await boot(folder, secretAt(revision + 1)), next)
      }
    }
  },

  'a rotation from an old copy of the folder': async () => {
    const folder = newFolder()
    const { held } = await boot(folder, secretAt(5))
    const forked = join(root, 'old-admin/cluster.secret')
    for (const step of [1, 2, 3, 4]) {
      await rotate('old-admin', step)
      await assertKept(folder, held, forked)
    }
    await rotate('old-admin', 5)
    await assert.rejects(boot(folder, forked), /not the secret of the cluster/)
  },

  'a CA in --tls-dir that was removed before the peer token changed': async () => {
    const dirOf = (...cas) => {
      const { cert, key } = issueCertificate(cas[0], 'a', { days: 9 })
      const tlsDir = newFolder()
      replaceFile(join(tlsDir, 'tls.crt'), cert)
      replaceFile(join(tlsDir, 'tls.key'), key)
      replaceFile(join(tlsDir, 'ca.crt'), cas.map(one => one.cert).join(''))
      return { tlsDir }
    }
    const folder = newFolder()
    const kept = createCa()
    const both = dirOf(kept, createCa())
    const one = dirOf(kept)
    // Until step 4, a CA that was removed too early may return.
    for (const dir of [both, one, both, one])
      assert.equal((await boot(folder, secretAt(3), dir)).problem, null)
    const { held } = await boot(folder, secretAt(4), one)
    const after = await boot(folder, secretAt(4), both)
    assert.deepEqual(after.held, held)
    assert.match(after.problem, /^--tls-dir: .* removed before a rotation/)
  },

  'a peer token file with a retired token': () => {
    const path = join(newFolder(), 'peer.token')
    replaceFile(`${path}.retired`, 'old\n')
    for (const text of ['new\nold\n', 'old\nnew\n']) {
      replaceFile(path, text)
      assert.deepEqual(followPeerTokens(path, QUIET)(), ['new'])
    }
  },

  'a tokens file with a revoked token': async () => {
    const folder = newFolder()
    const path = join(folder, 'tokens.json')
    const before = new AcceptedTokens(null, () => [], QUIET)
    await before.keepIn(folder)
    await before.merge('one', listOf({ ...record('stolen'), revoked: SIGNED }))
    replaceFile(path, JSON.stringify([record('stolen'), record('kept')]))
    const after = new AcceptedTokens(path, () => [], QUIET)
    await after.keepIn(folder)
    after.stop()
    assert.deepEqual([accepts(after, 'stolen'), accepts(after, 'kept')], [false, true])
  },

  "a copy of the cluster's tokens, on disk or from a shardmaster": async () => {
    const folder = newFolder()
    const valid = { ...record('stolen'), created: SIGNED }
    const older = JSON.stringify({ format: 1, cluster: 'one', tokens: listOf(valid) })
    replaceFile(join(folder, COPY_FILE), older)
    const tokens = new AcceptedTokens(null, () => [], QUIET)
    await tokens.merge('one', listOf({ ...valid, revoked: SIGNED }))
    await tokens.keepIn(folder)
    await tokens.merge('one', listOf(valid))
    assert.equal(accepts(tokens, 'stolen'), false)
    assert.match(fs.readFileSync(join(folder, COPY_FILE), 'utf8'), /revoked/)
  },

  "another dashboard's copy of a login that has ended, or whose token is revoked": async () => {
    const tokens = new AcceptedTokens(null, () => [], QUIET)
    const entries = ['left', 'stolen', 'kept'].map(name => ({ ...record(name), created: SIGNED }))
    await tokens.merge('one', listOf(...entries))
    const sessions = new Sessions(tokens.auth, Date.now)
    const ids = entries.map(
      ({ name }) => sessions.open(name, { name, role: 'admin', rights: null }).id,
    )
    const older = sessions.logins.values().map(login => ({ ...login, seenAt: login.seenAt + 1 }))
    sessions.close(ids[0])
    await tokens.merge('one', listOf({ ...entries[1], revoked: SIGNED }))
    sessions.merge(older)
    assert.deepEqual(
      ids.map(id => sessions.find(id) !== null),
      [false, false, true],
    )
  },
}

for (const [way, check] of Object.entries(WAYS)) test(`nothing is revived by ${way}`, check)

test.run()
