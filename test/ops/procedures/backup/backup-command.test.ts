import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  promises,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ChainWriter, chainsIn } from '../../../../ops/procedures/backup/folder.ts'
import { headerOf, isEncrypted } from '../../../../ops/procedures/backup/inspection.ts'
import { openSnapshot } from '../../../../ops/procedures/backup/snapshot.ts'
import { cutsInFiles, cutsInFolder } from '../../../lab/history/backup-files.ts'
import { fill, put, stateOf } from '../../../support/backup-files.ts'
import { TestCluster, until } from '../../../support/cluster/cluster.ts'
import { RunningShardctl } from '../../../support/cluster/running-shardctl.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'
import { ShardctlProcess } from '../../../support/cluster/shardctl-process.ts'
import { failCall } from '../../../support/failing-call.ts'
import { KvNode, TOKENS } from '../../../support/http/kv-node.ts'
import { ClusterArchive } from '../../../support/traces/cluster-archive.ts'

const test = suite('shardctl backup')

const ACCOUNTS = Array.from({ length: 8 }, (_, index) => `account-${index}`)
const LARGE = Buffer.alloc(1024 * 1024, '\x00\xff\r\n', 'latin1')
const archive = await ClusterArchive.plan()
let cluster: TestCluster
let folder: string

const env = () => ({ ...cluster.shardctlEnv, SHARDGLASS_TIMEOUT: '60' })
const backup = (...args: string[]) => runShardctl(['backup', ...args], env())
const started: RunningShardctl[] = []
function start(...args: string[]) {
  started.push(new RunningShardctl(['backup', '--json', ...args], env()))
  return started.at(-1)
}
const sumOf = ({ contents }) =>
  ACCOUNTS.reduce((sum, key) => sum + Number(contents.get(key)?.value ?? 0), 0)

/** Rejects if any transfer fails. */
async function besideTransfers<T>(work: () => Promise<T>): Promise<T> {
  const clerk = cluster.clerk()
  let isOver = false
  const transfer = async (turn: number): Promise<void> => {
    for (; !isOver; turn++) {
      const debit = { op: 'add', key: ACCOUNTS[turn % 8], amount: -turn } as const
      await clerk.atomic([], [debit, { op: 'add', key: ACCOUNTS[(turn + 3) % 8], amount: turn }])
    }
  }
  const working = work().finally(() => {
    isOver = true
  })
  return (await Promise.all([working, transfer(1), transfer(2)]))[0]
}

test.before(async () => {
  const shardmasterFlags = ['--shards', '8']
  cluster = await TestCluster.start({
    groups: [1, 1],
    shardmasters: 1,
    shardmasterFlags,
    flags: ['--archive', archive.url],
  })
  archive.start(cluster.folder)
  const clerk = cluster.clerk()
  await clerk.put('große/値', LARGE, { ttlMs: 3_600_000 })
  await clerk.batch(
    Array.from({ length: 2_000 }, (_, index) => ({ op: 'put', key: `k${index}`, value: '' })),
  )
})
test.before.each(() => {
  folder = mkdtempSync(join(cluster.folder, 'backups-'))
})
test.after.each(() => Promise.all(started.splice(0).map(job => job.kill('SIGTERM'))))
test.after(() => archive.stop().then(() => cluster.stop()))

test('a file and a pipe get one instant of a busy cluster, and no request fails', async () => {
  const [file, copy] = [join(folder, 'file'), join(folder, 'copy')]
  const [written, piped] = await besideTransfers(() =>
    Promise.all([backup(file, '--json'), backup('-')]),
  )
  assert.equal([written.code, written.err, piped.code], [0, '', 0])
  assert.match(piped.err, /^backed up the cluster as of .*\n.*trace request [\da-f]{32}\n$/)
  const { size, mode } = statSync(file)
  assert.equal([size, mode & 0o777], [JSON.parse(`${written.out}`).bytes, 0o600])
  writeFileSync(copy, piped.out)
  const restorable = (await Readable.from((await openSnapshot(copy)).writes()).toArray()).flat()
  for (const said of [piped.err, `${(await backup('check', copy)).out}`])
    assert.is(Number(/([\d,]+) records/.exec(said)[1].replace(',', '')), restorable.length)
  for (const path of [file, copy]) {
    const [cut] = await cutsInFiles([path])
    const { value, ttlMs } = cut.contents.get(Buffer.from('große/値').toString('latin1'))!
    assert.ok(value === LARGE.toString('latin1') && ttlMs > 0 && ttlMs <= 3_600_000)
    assert.is([...cut.contents.keys()].filter(key => key.startsWith('k')).length, 2_000)
    assert.is(sumOf(cut), 0)
  }
})

test("a cut's trace has the fence and the release of each group", async () => {
  await until('the archive responds', async () =>
    ['found', 'absent'].includes((await archive.client.instance(1, 1)).type),
  )
  const { trace } = JSON.parse(`${(await backup(join(folder, 'file'), '--json')).out}`)
  await until(
    'all spans have arrived',
    async () => (await archive.client.request(trace)).value?.spans.length === 4,
  )
  const { out } = await runShardctl(['trace', 'request', trace, '--archive', archive.url], env())
  const steps = [...`${out}`.matchAll(/\(group (\d)\) +backup (\w+: \w+),/g)]
  assert.equal(steps.map(([, gid, step]) => `${gid} ${step}`).sort(), [
    '1 fence: fenced',
    '1 release: released',
    '2 fence: fenced',
    '2 release: released',
  ])
})

test('an interrupted or killed backup keeps the earlier file, and leaves none that passes for whole', async () => {
  const file = join(folder, 'file')
  await backup(file)
  const earlier = readFileSync(file)
  const others = () => readdirSync(folder).filter(name => name !== 'file')
  for (const [Runner, signal, code, left] of [
    [RunningShardctl, 'SIGINT', 130, 0],
    [ShardctlProcess, 'SIGKILL', null, 1],
  ]) {
    const slow = new Runner(['backup', file, '--rate', '1kB'], env())
    await until('it writes', () => others().length > 0)
    assert.equal([await slow.kill(signal), others().length], [code, left])
    assert.ok(readFileSync(file).equals(earlier))
  }
  assert.match(await openSnapshot(join(folder, others()[0])).catch(String), /truncated|empty/)
})

test('--follow makes cuts through a move, starts new chains and removes outdated ones', async () => {
  const follow = start('--follow', folder, '--every', '100ms', '--full-every', '1s', '--keep', '1s')
  await besideTransfers(async () => {
    await until('the first cut', () => follow.results.length > 0)
    const [first] = readdirSync(folder).sort()
    const masters = cluster.shardmasters()
    await masters.move(0, 3 - (await masters.query()).shards[0])
    await until('the first chain is removed', () => !existsSync(join(folder, first)))
    await until('a file of changes', () => follow.results.some(({ isFull }) => !isFull))
  })
  assert.is(await follow.kill('SIGTERM'), 0, follow.err)
  assert.equal(new Set((await cutsInFolder(folder)).map(sumOf)), new Set([0]))
  for (const { path, files } of await chainsIn(folder))
    assert.is(readdirSync(path).length, files.length)
})

test('--follow begins a new chain when its full backup is deleted', async () => {
  const recipient = await identityToRecipient(await generateIdentity())
  const fullBackups = () =>
    readdirSync(folder, { recursive: true }).filter(name => /00000000-.*\.backup$/.test(name))
  const encrypted = start('--follow', folder, '--every', '100ms', '--encrypt-to', recipient)
  try {
    await until('the first chain', () => fullBackups().length === 1)
    rmSync(join(folder, fullBackups()[0]))
    await runShardctl(['put', 'after-the-deletion', '1'], env())
    await until('the second chain', () => fullBackups().length === 1)
  } finally {
    await encrypted.kill('SIGTERM')
  }
  assert.match(encrypted.err, 'is gone: a new chain begins')
})

const DAY = 86_400_000
const KEY = await identityToRecipient(await generateIdentity())

/** Runs `--follow` up to its first cut. It has pruned when this resolves. */
async function followOnce(path, ...flags) {
  const follow = start('--follow', path, ...flags)
  await until('the first cut', () => follow.results.length > 0)
  assert.is(await follow.kill('SIGTERM'), 0, follow.err)
  return follow
}

/** Adds this cluster's chains of 40, 20 and 10 days ago. Resolves to a count of those that are left. */
async function oldChains(path, details = { keepMs: null }) {
  await backup(join(folder, 'origin'), '--no-record')
  const { origin } = await openSnapshot(join(folder, 'origin'))
  const paths = []
  for (const days of [40, 20, 10]) {
    const at = Date.now() - days * DAY
    const chain = new ChainWriter(path, { ...origin, shards: 5 }, { ...details, at })
    await fill(await chain.next(), [put('k', 'old')], at)
    paths.push(chain.path)
  }
  return () => paths.filter(existsSync).length
}

const newestFile = async path => (await chainsIn(path)).at(-1).files[0].path
const deadlineOf = async name =>
  JSON.parse(`${(await backup('jobs', '--json')).out}`).jobs.find(job => job.name === name)
    .alertAfterMs

/** Flag → why a command line without it weakens nothing, or the cases that show it. */
const WITHOUT_FLAG = {
  '--rate': 'changes only the pace',
  '--allow-lost': 'without it, a backup of lost shards fails',
  '--no-encrypt': 'is the explicit weakening',
  '--follow': 'without it, a folder is refused',
  '--every': 'changes only how close new restore points are',
  '--full-every': 'chains are deleted by --keep alone',
  '--no-record': 'changes no backup',
  '--dir': 'its backup never replaces a file',
  '--job': 'the job that is no longer named raises its alert',
  '--keep': {
    async 'a folder keeps its chains, until a shorter --keep is given'(path) {
      const left = await oldChains(path)
      await followOnce(path, '--keep', 'forever')
      for (const _ of [1, 2]) assert.match((await followOnce(path)).err, '"keepMs":null')
      assert.is(left(), 3)
      await followOnce(path, '--keep', '15d')
      assert.is(left(), 2)
      assert.match((await followOnce(path)).err, `"keepMs":${15 * DAY}`)
      assert.is(left(), 2)
    },
    async 'a folder that never had it keeps 7 days'(path) {
      const left = await oldChains(path)
      await followOnce(path)
      assert.is(left(), 1)
    },
    async 'the chains of 0.6.0 stay, until it is given'(path) {
      const left = await oldChains(path, {})
      for (const _ of [1, 2]) assert.match((await followOnce(path)).err, 'until you give --keep')
      assert.is(left(), 3)
      await followOnce(path, '--keep', '7d')
      assert.is(left(), 1)
    },
    async 'of two jobs on one folder, the longer applies'(path) {
      const left = await oldChains(path)
      const args = ['backup', '--json', '--follow', path, '--keep', '15d']
      const longer = new ShardctlProcess(args, env())
      started.push(longer)
      await until('the first cut', () => longer.results.length > 0)
      assert.match((await followOnce(path, '--keep', '1d')).err, 'the longer --keep applies')
      assert.is(left(), 2)
    },
  },
  '--encrypt-to': {
    async 'a folder stays encrypted, until --no-encrypt'(path) {
      await followOnce(path, '--encrypt-to', KEY)
      await followOnce(path)
      assert.ok(await isEncrypted(await newestFile(path)))
      assert.equal((await headerOf(await newestFile(path))).recipients, [KEY])
      await followOnce(path, '--no-encrypt')
      await followOnce(path)
      assert.not.ok(await isEncrypted(await newestFile(path)))
    },
    async 'a file stays encrypted, until --no-encrypt'(path) {
      await backup(path, '--encrypt-to', KEY)
      assert.match(`${(await backup(path)).out}`, 'encrypted to 1 key')
      assert.ok(await isEncrypted(path))
      await backup(path, '--no-encrypt')
      assert.not.ok(await isEncrypted(path))
    },
    async 'encrypted backups that name no keys, as those of 0.6.0, get no plain successor'(path) {
      const encrypter = new Encrypter()
      encrypter.addRecipient(KEY)
      const bytes = await encrypter.encrypt('a backup')
      await oldChains(path, {})
      writeFileSync(await newestFile(path), bytes)
      for (const target of [['--follow', path], [await newestFile(path)]]) {
        const { code, err } = await backup(...target)
        assert.is(code, 4, err)
        assert.match(err, 'names no keys: give --encrypt-to, or --no-encrypt')
      }
      assert.ok(readFileSync(await newestFile(path)).equals(bytes))
    },
    async 'a plain backup does not replace a file that was encrypted meanwhile'(path) {
      const other = join(folder, 'other')
      await backup(other, '--encrypt-to', KEY)
      const { open } = promises
      promises.open = (target, ...rest) => {
        if (`${target}`.startsWith(path)) renameSync(other, path)
        return open(target, ...rest)
      }
      syncBuiltinESMExports()
      const { err } = await backup(path).finally(() => {
        promises.open = open
        syncBuiltinESMExports()
      })
      assert.match(err, 'another job has just written it')
      assert.ok(await isEncrypted(path))
    },
  },
  '--alert-after': {
    async 'a job keeps an earlier deadline, until a later one is given'(path) {
      await backup(path, '--job', 'hourly', '--alert-after', '2h')
      await backup(path, '--job', 'hourly')
      await backup('record', '--job', 'hourly')
      assert.is(await deadlineOf('hourly'), 7_200_000)
      await backup(path, '--job', 'hourly', '--alert-after', '2d')
      assert.is(await deadlineOf('hourly'), 2 * DAY)
    },
  },
}

test('each flag of backup is listed with what a command line without it does', async () => {
  const { out } = await backup('--help')
  const own = `${out}`.split('Options:')[1].split('\n\n')[0]
  const flags = [...own.matchAll(/^ {2}(--[\w-]+)/gm)].map(([, flag]) => flag)
  assert.equal(flags.sort(), Object.keys(WITHOUT_FLAG).sort())
})

test("the chart's and systemd's command lines pass no setting of their own", () => {
  const chart = ['templates/backup.yaml', 'values.yaml']
    .map(name => readFileSync(`ops/helm/shardglass/${name}`, 'utf8'))
    .join('')
  assert.not.match(chart.replace(/#.*/g, ''), /--(keep|no-encrypt|encrypt-to|alert-after)\b/)
})

for (const [flag, cases] of Object.entries(WITHOUT_FLAG)) {
  for (const [what, run] of typeof cases === 'string' ? [] : Object.entries(cases))
    test(`without ${flag}, ${what}`, () => run(join(folder, 'place')))
}

for (const [what, name, code, warning, flags, fullBackups] of [
  [
    'deletes are denied',
    'unlink',
    'EPERM',
    /outdated chains are not deleted.*EPERM: unlink/,
    ['--full-every', '300ms', '--keep', '100ms'],
  ],
  ['the disk is full', 'write', 'ENOSPC', /ENOSPC: write; retrying/, [], 1],
  ['a file cannot be finished', 'rename', 'EIO', /EIO: rename: a new chain begins/, [], 2],
]) {
  test(`--follow goes on when ${what}`, async () => {
    const follow = start('--follow', folder, '--every', '100ms', ...flags)
    await until('the first cut', () => follow.results.length > 0)
    const handle = await promises.open(folder)
    await handle.close()
    const owner = name === 'write' ? Object.getPrototypeOf(handle) : promises
    // The nodes run in this process too, and their files must keep working.
    const isOfBackup = target => /^shardglass backup|\.backup$|\.partial$/.test(`${target}`)
    const isHit = target => isOfBackup(target) && (name !== 'unlink' || target.endsWith('.backup'))
    const mend = failCall(owner, name, code, target => !warning.test(follow.err) && isHit(target))
    await cluster.clerk().put('survivor', what)
    await until('the warning', () => warning.test(follow.err)).finally(mend)
    const cuts = follow.results.length
    await cluster.clerk().put('survivor', what)
    await until('another cut', () => follow.results.length > cuts)
    assert.is(await follow.kill('SIGTERM'), 0, follow.err)
    assert.is((await stateOf(await openSnapshot(folder))).survivor, what)
    if (fullBackups) assert.is(follow.results.filter(({ isFull }) => isFull).length, fullBackups)
  })
}

/** Writes a value, and ends the job, whose last cut must have it. */
async function assertBacksUp(follow, path, value) {
  await cluster.clerk().put('survivor', value)
  assert.is(await follow.kill('SIGTERM'), 0, follow.err)
  assert.is((await stateOf(await openSnapshot(path))).survivor, value)
}

const fullBackupsOf = follow => follow.results.filter(({ isFull }) => isFull).length

function deny(names, isHit) {
  const isDenied = path => `${path}`.startsWith(folder) && isHit(path)
  const mends = names.map(name => failCall(promises, name, 'EPERM', isDenied))
  return () => mends.map(mend => mend())
}

test('--follow outlasts a denial of writes, unless it has made no cut', async () => {
  const follow = start('--follow', folder, '--every', '100ms')
  await until('the first cut', () => follow.results.length > 0)
  const mend = deny(['mkdir', 'rename', 'unlink'], () => true)
  try {
    await cluster.clerk().put('survivor', 'denied')
    await until('the obstacle', () => /cannot write to .*EPERM: mkdir; retrying/.test(follow.err))
    assert.is(await start('--follow', join(folder, 'other')).code, 3)
  } finally {
    mend()
  }
  await until('a new chain', () => fullBackupsOf(follow) === 2)
  await assertBacksUp(follow, folder, 'allowed')
  const [earlier, later] = await chainsIn(folder)
  const preview = async at => {
    const args = ['restore', folder, '--at', new Date(at).toISOString(), '--dry-run']
    return (await runShardctl(args, env())).err
  }
  assert.match(
    await preview(later.files[0].at - 1),
    /the next chain begins at .*not in this backup/,
  )
  assert.not.match(await preview(earlier.files.at(-1).at), 'not in this backup')
})

test('--follow goes on when its first unfinished file is immutable', async () => {
  let immutable = null
  const mend = deny(['rename', 'unlink'], path => {
    immutable ??= path
    return path === immutable
  })
  const follow = start('--follow', folder)
  await until('the first cut', () => follow.results.length > 0).finally(mend)
  assert.match(follow.err, 'an unfinished file stays: EPERM: unlink')
  await assertBacksUp(follow, folder, 'immutable')
})

for (const [what, isSame, fullBackups] of [
  ['continues its chain when it returns as another device', true, 1],
  ['begins a new chain on another volume', false, 2],
]) {
  test(`--follow waits for an unmounted volume, and ${what}`, async () => {
    const [mount, away] = [join(realpathSync(folder), 'mount'), join(folder, 'away')]
    const path = join(mount, 'backups')
    const { stat, open } = promises
    let device = -1
    mkdirSync(mount)
    promises.stat = async (target, options) => {
      const stats = await stat(target, options)
      return device && `${target}`.startsWith(mount) ? Object.assign(stats, { dev: device }) : stats
    }
    // Between two files, because an unmount within a commit ends the chain.
    promises.open = (target, ...rest) => {
      if (device === -1 && `${target}`.startsWith(mount) && target.includes('/00000001.')) {
        renameSync(mount, away)
        mkdirSync(mount)
        device = 0
      }
      return open(target, ...rest)
    }
    syncBuiltinESMExports()
    try {
      const follow = start('--follow', path, '--every', '100ms')
      await until('the outage', () => follow.err.includes(`is not mounted at ${mount}:`))
      assert.equal(readdirSync(mount), [])
      if (isSame) renameSync(away, mount)
      device = -2
      await until('the chain', () => fullBackupsOf(follow) === fullBackups)
      await assertBacksUp(follow, path, what)
      assert.is(fullBackupsOf(follow), fullBackups)
    } finally {
      Object.assign(promises, { stat, open })
      syncBuiltinESMExports()
    }
  })
}

test('with a group down a backup names it, and --follow continues when it is back', async () => {
  const follow = start('--follow', folder, '--every', '100ms', '--timeout', '10')
  await until('the first cut', () => follow.results.length > 0)
  await cluster.kill('kv2-0')
  const failed = await backup(join(folder, 'file'), '--timeout', '10')
  assert.equal([failed.code, readdirSync(folder).length], [3, 1])
  assert.match(failed.err, /group 2 does not respond/)
  await until('--follow says so', () => /group 2 does not respond.*retrying/.test(follow.err))
  cluster.restart('kv2-0')
  await cluster.clerk().put('afterwards', 'v')
  await until('a cut has the key', async () =>
    (await cutsInFolder(folder)).at(-1)!.contents.has('afterwards'),
  )
  assert.is(await follow.kill('SIGINT'), 0)
})

test('a backup says whether it is encrypted, and so does a check with a key', async () => {
  const [file, keyFile] = [join(folder, 'file'), join(folder, 'key')]
  const key = await generateIdentity()
  writeFileSync(keyFile, key, { mode: 0o600 })
  const check = async () => String((await backup('check', file, '--identity', keyFile)).out)
  const encrypted = await backup(file, '--encrypt-to', await identityToRecipient(key))
  assert.match(String(encrypted.out), `wrote ${file}, encrypted to 1 key`)
  assert.match(await check(), /^ok: [^\n]*\n$/)
  assert.match(String((await backup(file, '--no-encrypt')).out), `wrote ${file}, not encrypted`)
  assert.match(await check(), /^ok: .*\nnot encrypted: --identity was not used/)
})

test('only an admin may take a backup, and not even an admin may pause writes for a second', async () => {
  const node = new KvNode()
  const fence = async (token: string, pauseMs: number) => {
    const body = JSON.stringify({ gid: 1, step: { op: 'fence', cut: 'c', pauseMs } })
    const headers = { 'content-type': 'application/json' }
    return (await node.request('POST', '/v1/backup/step', { token, headers, body })).status
  }
  assert.equal([await fence(TOKENS.writer, 100), await fence(TOKENS.admin, 1_000)], [403, 400])
  assert.equal(node.backend.asked, [])
})

test.run()
