// Every place that replaces, prunes or chooses a backup, with files of several clusters and releases.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { generateHybridIdentity, generateIdentity, identityToRecipient } from 'age-encryption'
import { suite } from 'uvu'
import { BackupWriter } from '../../../../ops/procedures/backup/file-writer.ts'
import { ChainWriter } from '../../../../ops/procedures/backup/folder.ts'
import { inspectChains } from '../../../../ops/procedures/backup/inspection.ts'
import { pruneFolder, removeAbandonedFiles } from '../../../../ops/procedures/backup/pruning.ts'
import { keepIfIrreplaceable, keptFilesOf } from '../../../../ops/procedures/backup/replacement.ts'
import { settingsForFolder } from '../../../../ops/procedures/backup/settings.ts'
import { openSnapshot } from '../../../../ops/procedures/backup/snapshot.ts'
import { Contents } from '../../../../ops/procedures/backup/source.ts'
import { planTokens } from '../../../../ops/procedures/restore/tokens.ts'
import { KEYSPACE_ID_MAX, rowPrefix } from '../../../../server/base/keyspace-rows.ts'
import { KEYSPACES_MAX } from '../../../../server/base/limits.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { withFileTokens } from '../../../../server/base/tokens.ts'
import { encode } from '../../../../server/shardkv/keyspaces/form.ts'
import { headerForm, initialHeader } from '../../../../server/shardkv/keyspaces/header.ts'
import { cutAt, del, fill, ORIGIN, put, stateOf } from '../../../support/backup-files.ts'

const test = suite('guards of backups')
const PRIVATE = await generateIdentity()
const PUBLIC = await identityToRecipient(PRIVATE)
const reading = { identities: [PRIVATE] }

const born = (digit, bornAt, more = {}) => ({
  ...ORIGIN,
  identity: { id: digit.repeat(16), bornAt },
  ...more,
})
const OLD = born('a', 500)
const NEW = born('b', 5000)
const RESTORED = { ...NEW, restoredFrom: OLD.identity.id }
const UPGRADED = born('c', 0)
/** Written as 0.3.0 did: without an identity, and without counts in the cut. */
const LEGACY = ORIGIN
const RESCANS = Array.from({ length: ORIGIN.shards }, (_, shard) => ({ type: 'rescan', shard }))
const keyed = value => [...RESCANS, put('k', value)]
const withKeys = count => ({ hasNativeKeys: count > 0, keyspaces: [] })

/** The header row of a keyspace, which is all that the guards read of it. */
function keyspace(id, fields) {
  const header = { ...initialHeader(id, RULES.at(-1)), exists: true, name: 'shop', ...fields }
  const value = encode(headerForm, header)
  return { type: 'put', shard: id % ORIGIN.shards, key: `${rowPrefix(id)}h`, value, dueAt: 0 }
}
const loadOf = (purpose, asOf) => ({ purpose, asOf, loader: 1, sub: 0, highest: 0 })
const CATALOG = [...RESCANS, keyspace(0, { keys: 2 })]
const SHOP = keyspace(7, { keys: 100 })
const DELETED = keyspace(7, { exists: false })
const RESTORING = keyspace(7, { keys: 40, load: loadOf('restoring', 1500) })
const NATIVE = put('k', 'v')

let dir = ''
let recipients = []
test.before.each(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'backup-guards-'))
  recipients = []
})
test.after.each(() => fs.rmSync(dir, { recursive: true }))

/** Runs it on plain files, and on encrypted ones. */
function inBothForms(name, work) {
  test(name, work)
  test(`${name} (encrypted)`, () => {
    recipients = [PUBLIC]
    return work()
  })
}

async function finish(writer, origin, contents, records, at) {
  if (origin === LEGACY) return fill(writer, records, at)
  for (const { tokens } of records) if (tokens) contents.addTokens(tokens)
  await contents.write(
    writer,
    records.filter(({ tokens }) => !tokens),
  )
  return contents.finish(writer, cutAt(at))
}

/** `cuts`: time → records. Resolves to the chain's path. */
async function chain(origin, cuts) {
  const writer = new ChainWriter(dir, origin, { recipients: origin === LEGACY ? [] : recipients })
  const contents = new Contents()
  for (const [at, records] of Object.entries(cuts))
    await finish(await writer.next(), origin, contents, records, +at)
  return writer.path
}

const restored = async (options = {}) =>
  (await stateOf(await openSnapshot(dir, { reading, ...options }))).k

for (const [what, earlier, records, next, puts, reason] of [
  ['a backup of the same cluster is replaced', OLD, keyed('v'), OLD, 1, null],
  ['an empty backup of the same cluster is replaced', OLD, RESCANS, OLD, 0, null],
  ['a backup from before the upgrade is replaced', LEGACY, keyed('v'), UPGRADED, 1, null],
  ["an older shardctl's backup of the same cluster is replaced", LEGACY, keyed('v'), OLD, 1, null],
  ['a backup of an earlier cluster is kept', OLD, keyed('v'), NEW, 1, /another cluster/],
  ['the source of a restore is kept', OLD, keyed('v'), RESTORED, 1, /another cluster/],
  [
    "a backup from before the cluster's birth is kept",
    LEGACY,
    keyed('v'),
    NEW,
    1,
    /another cluster/,
  ],
  [
    'a backup with an identity is kept from a cluster without one',
    OLD,
    keyed('v'),
    LEGACY,
    1,
    /another cluster/,
  ],
  [
    'a backup of another name is kept',
    LEGACY,
    keyed('v'),
    { ...LEGACY, cluster: 'x' },
    1,
    /another cluster/,
  ],
  ['a backup with keys is kept from an empty one', OLD, keyed('v'), OLD, 0, /has keys/],
  [
    'a backup with keys is kept from an empty one of the same name',
    LEGACY,
    keyed('v'),
    LEGACY,
    0,
    /has keys/,
  ],
]) {
  inBothForms(what, async () => {
    const path = join(dir, 'nightly.backup')
    const writer = await BackupWriter.toFile(path, earlier, {
      recipients: earlier === LEGACY ? [] : recipients,
    })
    await finish(writer, earlier, new Contents(), records, 1000)
    const bytes = fs.readFileSync(path)
    const kept = await keepIfIrreplaceable(path, { origin: next, inventory: withKeys(puts) })
    if (reason === null) return assert.deepEqual([kept, fs.readdirSync(dir).length], [null, 1])
    assert.match(kept.reason, reason)
    assert.match(basename(kept.path), /^nightly\.kept-\d{8}T.*Z\.backup$/)
    assert.deepEqual(fs.readFileSync(kept.path), bytes)
  })
}

const MOST = Array.from({ length: KEYSPACES_MAX }, (_, at) => KEYSPACE_ID_MAX - at)
for (const [what, earlier, later, reason] of [
  ['an open keyspace', [SHOP], [SHOP], null],
  ['a keyspace whose restore is interrupted', [SHOP], [RESTORING], /shop, which is only half/],
  ['the same beside other keys', [SHOP, NATIVE], [RESTORING, NATIVE], /only half loaded/],
  ['the only keyspace, once deleted', [SHOP], [DELETED], /deleted now/],
  ['a keyspace that is deleted beside other keys', [SHOP, NATIVE], [DELETED, NATIVE], /deleted/],
  ['the only keyspace, once emptied', [SHOP], [keyspace(7, { keys: 0 })], /has none now/],
  ['the only keyspace, once lost', [SHOP], [], /has none now/],
  ['a keyspace whose header is unreadable', [SHOP], [{ ...SHOP, value: Buffer.of(1) }], /has keys/],
  ['native keys that only a deleted keyspace follows', [NATIVE], [DELETED], /has none now/],
  ['a keyspace that was deleted already', [DELETED, NATIVE], [DELETED, NATIVE], null],
  ['a restore that was interrupted already', [RESTORING], [RESTORING], null],
  [
    'a keyspace beside a new import',
    [SHOP],
    [SHOP, keyspace(8, { load: loadOf('importing', 0) })],
    null,
  ],
  [
    'the most keyspaces, of which one is deleted',
    MOST.map(id => keyspace(id, { keys: 1 })),
    [NATIVE, keyspace(MOST.at(-1), { exists: false })],
    /deleted now/,
  ],
]) {
  inBothForms(`the backup of ${what} is ${reason ? 'kept' : 'replaced'}`, async () => {
    const path = join(dir, 'nightly.backup')
    const writer = await BackupWriter.toFile(path, OLD, { recipients })
    await finish(writer, OLD, new Contents(), [...CATALOG, ...earlier], 1000)
    const kept = await keepIfIrreplaceable(path, { origin: OLD, inventory: inventoryOf(later) })
    assert.match(kept?.reason ?? 'replaced', reason ?? /^replaced$/)
  })
}

for (const [what, epochs, isKept] of [
  ['from before a recovery', [0, 2e15], true],
  ['from between two recoveries', [1e15, 2e15], true],
  ['from after the last recovery', [2e15, 2e15], false],
]) {
  inBothForms(`a backup ${what} is ${isKept ? 'kept' : 'replaced'}`, async () => {
    const path = join(dir, 'nightly.backup')
    const [before, epoch] = epochs
    const writer = await BackupWriter.toFile(path, OLD, { recipients, epoch: before })
    const contents = new Contents()
    await contents.write(writer, [...CATALOG, SHOP, NATIVE])
    await contents.finish(writer, { ...cutAt(1000), version: before + 5 })
    const inventory = inventoryOf([NATIVE])
    const kept = await keepIfIrreplaceable(path, { origin: OLD, inventory, epoch })
    assert.match(kept?.reason ?? 'replaced', isKept ? /before a recovery/ : /^replaced$/)
  })
}

function inventoryOf(records) {
  const contents = new Contents()
  contents.write({ write() {} }, [...CATALOG, ...records])
  return contents.inventory
}

inBothForms(
  'a backup of 0.6.0, whose cut lists no keyspaces, is kept like a later one',
  async () => {
    const path = join(dir, 'nightly.backup')
    await fill(
      await BackupWriter.toFile(path, OLD, { recipients }),
      [...CATALOG, SHOP, NATIVE],
      1000,
    )
    const keep = later => keepIfIrreplaceable(path, { origin: OLD, inventory: inventoryOf(later) })
    assert.equal(await keep([SHOP, NATIVE]), null)
    assert.match((await keep([RESTORING, NATIVE])).reason, /half loaded now/)
  },
)

for (const [what, cuts, isDeleted] of [
  ['that is still open', { 6000: [SHOP] }, true],
  ['that was the only one, and is deleted', { 6000: [DELETED] }, false],
  ['that is deleted beside other keys', { 6000: [DELETED, NATIVE] }, true],
  ['whose restore is interrupted', { 6000: [RESTORING] }, false],
  ['whose restore is interrupted beside other keys', { 6000: [RESTORING, NATIVE] }, false],
  ['whose restore from it began in the next chain', { 6000: [SHOP], 9500: [RESTORING] }, false],
  ['whose restore has finished since', { 6000: [RESTORING], 9500: [SHOP] }, true],
]) {
  inBothForms(
    `pruning ${isDeleted ? 'deletes' : 'keeps'} the chain of a keyspace ${what}`,
    async () => {
      const path = await chain(OLD, { 1000: [...CATALOG, SHOP], 2000: [] })
      await chain(OLD, { ...cuts, 6000: [...CATALOG, ...cuts[6000]] })
      await pruneFolder(dir, { origin: OLD, keepFromMs: 9000 })
      assert.equal(fs.existsSync(path), !isDeleted)
    },
  )
}

test('a file that is no backup, or one in a newer format, is kept under a free name', async () => {
  const path = join(dir, 'file')
  const keep = () => keepIfIrreplaceable(path, { origin: OLD, inventory: withKeys(1) })
  fs.writeFileSync(path, 'some notes, and no backup')
  const notes = await keep()
  assert.equal(notes.reason, 'is not a backup')
  assert.equal(fs.readFileSync(notes.path, 'utf8'), 'some notes, and no backup')
  fs.rmSync(path)
  fs.writeFileSync(path, 'shardglass backup 99\n')
  assert.notEqual((await keep()).path, (await keep()).path)
})

for (const [what, earlier, later, records, isDeleted] of [
  ["the cluster's own outdated chain", OLD, OLD, keyed('new'), true],
  ['a chain from before the upgrade', LEGACY, UPGRADED, keyed('new'), true],
  ["an earlier cluster's chain", OLD, NEW, keyed('new'), false],
  ['the chain that the cluster was restored from', OLD, RESTORED, keyed('new'), false],
  ["a chain from before the cluster's birth", LEGACY, NEW, keyed('new'), false],
  ['a chain with keys that only an empty one follows', LEGACY, LEGACY, RESCANS, false],
  [
    'a chain with keys that only an empty one of the same cluster follows',
    OLD,
    OLD,
    RESCANS,
    false,
  ],
]) {
  inBothForms(`pruning ${isDeleted ? 'deletes' : 'keeps'} ${what}`, async () => {
    const path = await chain(earlier, { 1000: keyed('old'), 2000: [] })
    await chain(later, { 6000: records })
    const deleted = []
    await pruneFolder(dir, {
      origin: later,
      keepFromMs: 9000,
      onDeleted: one => deleted.push(one.path),
    })
    assert.deepEqual([deleted, fs.existsSync(path)], [isDeleted ? [path] : [], !isDeleted])
  })
}

inBothForms('pruning keeps an outdated chain while its successor is damaged', async () => {
  const old = await chain(OLD, { 1000: keyed('old') })
  const successor = await chain(OLD, { 6000: keyed('new') })
  const file = join(successor, fs.readdirSync(successor)[0])
  const bytes = fs.readFileSync(file)
  bytes[bytes.length - 20] ^= 1
  fs.writeFileSync(file, bytes)
  const damaged = []
  const onDamaged = ({ path }) => damaged.push(path)
  await pruneFolder(dir, { origin: OLD, keepFromMs: 9000, onDamaged })
  assert.deepEqual([fs.existsSync(old), damaged], [true, [successor]])
  await chain(OLD, { 7000: keyed('newest') })
  assert.equal(await pruneFolder(dir, { origin: OLD, keepFromMs: 9000 }), 2)
})

const CHOSEN = { keepMs: 0, recipients: [PUBLIC] }
const INHERITED = { keepMs: Number.POSITIVE_INFINITY, recipients: [PUBLIC] }
const NOT_CHOSEN = { keepMs: undefined, recipients: undefined }
/** Too many keys for a header, which then looks like one of 0.6.0. */
const UNNAMED = {
  recipients: new Array(26).fill(await identityToRecipient(await generateHybridIdentity())),
}
for (const [what, chains, expected] of [
  ["another cluster's settings", [CHOSEN], INHERITED],
  ['the latest choices', [CHOSEN, { keepMs: 5, recipients: [] }], { keepMs: 5, recipients: [] }],
  ['the choices from before a run of 0.6.0', [CHOSEN, {}], INHERITED],
  ['the choices from before a job that had none', [CHOSEN, { keepMs: null }], INHERITED],
  ['no keys after 0.6.0 has stopped encrypting', [UNNAMED, {}], NOT_CHOSEN],
  ['nothing from encrypted backups that name no keys', [CHOSEN, UNNAMED], /names no keys/],
]) {
  test(`--follow inherits ${what}`, async () => {
    for (const [index, details] of chains.entries())
      await fill(await new ChainWriter(dir, OLD, details).next(), keyed('v'), 1000 + index)
    if (expected instanceof RegExp) await assert.rejects(settingsForFolder(dir, {}), expected)
    else assert.deepEqual(await settingsForFolder(dir, {}), expected)
  })
}

test('an empty backup is recognized, and the files kept beside it are found', async () => {
  await chain(OLD, { 1000: RESCANS })
  assert.equal((await openSnapshot(dir)).isEmpty, true)
  await chain(OLD, { 2000: keyed('new') })
  assert.equal((await openSnapshot(dir)).isEmpty, false)
  const path = join(dir, 'nightly.backup')
  fs.writeFileSync(path, 'an earlier file')
  const kept = await keepIfIrreplaceable(path, { origin: OLD, inventory: withKeys(0) })
  assert.deepEqual(await keptFilesOf(path), [kept.path])
})

/** An empty file with the time of this process, whose clock may be shifted from the kernel's. */
function writeNow(path) {
  fs.writeFileSync(path, '')
  fs.utimesSync(path, new Date(), new Date())
}

test('pruning keeps an outdated chain as long as another process is writing it', async () => {
  const path = await chain(OLD, { 1000: keyed('old') })
  await chain(OLD, { 6000: keyed('new') })
  const partial = join(path, '00000001.00000000-1.aa.partial')
  const prune = () => pruneFolder(dir, { origin: OLD, keepFromMs: 9000 })
  writeNow(partial)
  assert.equal(await prune(), 0)
  fs.utimesSync(partial, 0, 0)
  assert.equal(await prune(), 1)
})

test('a file that is deleted after the folder was listed counts as unreadable', async () => {
  const path = fs.mkdtempSync(join(tmpdir(), 'chain-'))
  fs.rmdirSync(path)
  const files = [{ path: join(path, 'deleted.backup'), sequence: 0, at: 1 }]
  const [{ origin }] = await inspectChains([{ path, files }])
  assert.equal(origin, null)
})

test('unfinished files are removed unless their writer may be running', async () => {
  const writer = new ChainWriter(dir, OLD)
  const open = await writer.next()
  const [own] = fs.readdirSync(writer.path)
  const running = own.replace(`-${process.pid}.`, `-${process.ppid}.`)
  const [remote, abandoned] = ['00000000.00000000-1.aa.partial', '00000000.00000000-1.bb.partial']
  for (const name of [running, remote, abandoned, '00000000.0123abcd.partial'])
    writeNow(join(writer.path, name))
  fs.utimesSync(join(writer.path, abandoned), 0, 0)
  await removeAbandonedFiles(dir)
  assert.deepEqual(fs.readdirSync(writer.path).sort(), [remote, running].sort())
  await open.abort()
})

const BEFORE = [OLD, { 1000: keyed('old') }]
const AWAITING = [NEW, { 6000: RESCANS }]
const AFTER = [RESTORED, { 7000: keyed('restored') }]
const UNRELATED = [NEW, { 6000: keyed('new') }]
const WITHOUT_IDENTITY = [LEGACY, { 1000: keyed('old') }]
const SEVERAL = /several clusters: give --from-cluster .*; or --from-cluster b{16}/
for (const [what, chains, options, expected] of [
  ['passes over a new cluster that never had a key', [BEFORE, AWAITING], {}, 'old'],
  ['does not guess between clusters', [BEFORE, UNRELATED], {}, SEVERAL],
  [
    'does not guess between a cluster without an identity and a later one',
    [WITHOUT_IDENTITY, UNRELATED],
    {},
    SEVERAL,
  ],
  ['takes the cluster that is named', [BEFORE, UNRELATED], { fromCluster: 'AAAA' }, 'old'],
  [
    'takes the cluster without an identity by its name',
    [WITHOUT_IDENTITY, UNRELATED],
    { fromCluster: 'old' },
    'old',
  ],
  [
    'refuses a name that several clusters have',
    [BEFORE, UNRELATED],
    { fromCluster: 'old' },
    /names several/,
  ],
  ['refuses an unknown identity', [BEFORE], { fromCluster: 'ffff' }, /names no cluster/],
  ['takes the only cluster of that time', [BEFORE, UNRELATED], { at: 5999 }, 'old'],
  ['follows a restore to the new cluster', [BEFORE, AWAITING, AFTER], {}, 'restored'],
  ['goes back before a restore', [BEFORE, AWAITING, AFTER], { at: 6500 }, 'old'],
  [
    'follows a restore from a cluster without an identity',
    [WITHOUT_IDENTITY, [{ ...NEW, restoredFrom: 'old' }, AFTER[1]]],
    {},
    'restored',
  ],
  [
    'does not guess between a cluster and its copy',
    [[OLD, { 1000: keyed('old'), 8000: [] }], AFTER],
    {},
    SEVERAL,
  ],
  ['follows an upgrade', [WITHOUT_IDENTITY, [UPGRADED, { 6000: keyed('new') }]], {}, 'new'],
  [
    'goes back before an upgrade',
    [WITHOUT_IDENTITY, [UPGRADED, { 6000: keyed('new') }]],
    { at: 5999 },
    'old',
  ],
  [
    'refuses a chain that 0.3.0 continued with an empty cluster',
    [[LEGACY, { 1000: keyed('old'), 2000: [], 3000: RESCANS }]],
    {},
    /empty.*--at 1970-01-01T00:00:02.000Z for/,
  ],
  [
    'refuses a chain that 0.3.0 began on an empty cluster',
    [WITHOUT_IDENTITY, [LEGACY, { 3000: RESCANS }]],
    {},
    /empty.*--at 1970-01-01T00:00:01.000Z for/,
  ],
  [
    'takes a cut whose keys were deleted',
    [[LEGACY, { 1000: keyed('old'), 2000: [del('k')] }]],
    {},
    undefined,
  ],
  [
    'passes over a chain that 0.3.0 dated by a clock far ahead',
    [
      [LEGACY, { 4e12: keyed('old') }],
      [LEGACY, { 2000: keyed('new') }],
    ],
    {},
    'new',
  ],
]) {
  inBothForms(`a restore ${what}`, async () => {
    for (const [origin, cuts] of chains) await chain(origin, cuts)
    if (expected instanceof RegExp) await assert.rejects(restored(options), expected)
    else assert.equal(await restored(options), expected)
  })
}

const signed = { at: 1, by: 'ada' }
const token = (name, digit, more = {}) => ({
  name,
  role: 'writer',
  hash: digit.repeat(64),
  ...more,
})
const tokens = (...entries) => ({ tokens: { entries, forgottenUpTo: 0 } })
const APP = token('app', '1', { created: signed })
const REVOKED = { ...APP, revoked: signed }

inBothForms(
  'an earlier cut comes with the revocations of its cluster and of those restored from it',
  async () => {
    const other = token('other', '2', { created: signed })
    await chain(OLD, {
      1000: [put('k', 'old'), tokens(APP, other)],
      2000: [tokens(REVOKED)],
      3000: [],
    })
    await chain(RESTORED, { 7000: [tokens(APP, { ...other, revoked: signed })] })
    await chain(born('d', 8000), { 9000: [tokens(token('foreign', '3', { created: signed }))] })
    const snapshot = await openSnapshot(dir, { at: 1000, reading })
    assert.deepEqual([snapshot.tokens.entries, snapshot.lastAt], [[APP, other], 7000])
    assert.deepEqual((await snapshot.laterTokens()).entries, [
      REVOKED,
      { ...other, revoked: signed },
    ])
  },
)

test('a damaged newest file costs only its own revocations, with a warning', async () => {
  const path = await chain(OLD, { 1000: [tokens(APP)], 2000: [tokens(REVOKED)], 3000: [] })
  fs.truncateSync(join(path, fs.readdirSync(path).sort().at(-1)), 100)
  const warnings = []
  const snapshot = await openSnapshot(dir, {
    at: 1000,
    reading: { onWarning: text => warnings.push(text) },
  })
  assert.deepEqual((await snapshot.laterTokens()).entries, [REVOKED])
  assert.match(warnings.join(), /revocations may be missing.*truncated/)
})

test("a restored revocation of a file's token blocks its hash, and not its name", () => {
  const { others } = planTokens(
    tokens(token('admin', '1', { revoked: signed })).tokens,
    'secret',
    0,
  )
  const all = withFileTokens(others, [token('admin', '2'), token('renamed', '1')])
  assert.deepEqual(
    all.filter(({ revoked }) => !revoked).map(({ hash }) => hash[0]),
    ['2'],
  )
})

/** File → how often it reads this machine's wall clock, and why that is safe. */
const LOCAL_CLOCK = {
  'ops/procedures/backup/capture/http-port.ts': [1, 'stored for diagnosis'],
  'ops/procedures/backup/cluster-clock.ts': [2, 'compared with the nodes'],
  'ops/procedures/backup/housekeeping.ts': [1, 'can only delay pruning'],
  'ops/procedures/backup/folder.ts': [1, 'names a directory'],
  'ops/procedures/backup/s3/client.ts': [2, "signs requests, until the server's clock corrects it"],
  'ops/procedures/backup/s3/credentials.ts': [
    1,
    'only for credentials that come before any response',
  ],
  'ops/procedures/backup/storage/file-system.ts': [1, "the age of another host's unfinished file"],
  'ops/procedures/backup/snapshot.ts': [1, 'versions decide'],
  'ops/shardctl/backup/jobs.ts': [1, 'only printed'],
  'ops/shardctl/backup/source.ts': [1, 'only printed'],
  'ops/shardctl/restore/restore.ts': [1, 'checks the form of --at'],
}

test("backups and restores read this machine's wall clock only where it decides nothing", () => {
  const sources = fs
    .readdirSync('ops', { recursive: true })
    .map(path => `ops/${path}`)
    .filter(path => /^ops\/(shardctl|procedures)\/(backup|restore).*\.ts$/.test(path))
  const counts = sources.flatMap(path => {
    const uses = fs.readFileSync(path, 'utf8').match(/Date\.now|new Date\(\)/g)
    return uses === null ? [] : [[path, uses.length]]
  })
  const allowed = Object.entries(LOCAL_CLOCK).map(([path, [count]]) => [path, count])
  assert.deepEqual(Object.fromEntries(counts), Object.fromEntries(allowed))
})

test.run()
