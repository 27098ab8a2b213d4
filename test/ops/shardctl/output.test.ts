// Every command that writes data, against every way in which its output can go wrong. The first test ties the table to
// the command trees of shardctl and shardglass, so a new command must be entered here.

import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { join, resolve } from 'node:path'
import * as age from 'age-encryption'
import { suite } from 'uvu'
import { openSnapshot } from '../../../ops/procedures/backup/snapshot.ts'
import { TestCluster, until } from '../../support/cluster/cluster.ts'
import { RunningShardctl } from '../../support/cluster/running-shardctl.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { sized } from '../../support/size.ts'
import { ClusterArchive } from '../../support/traces/cluster-archive.ts'

const test = suite('output of commands')

/**
 * Commands whose standard output is data. `mayBeCut`: a reader may leave early, as `head` does. `isLarge`: more than a
 * pipe holds. `isFormat`: other commands read it back. `isTypical`: stands for those that write in the same way.
 */
const STREAMS = [
  { line: 'shardctl get large', mayBeCut: true, isLarge: true, isTypical: true },
  { line: 'shardctl puthash hashed-$RANDOM x --json', mayBeCut: true },
  { line: 'shardctl list', mayBeCut: true },
  { line: 'shardctl watch', mayBeCut: true, isLarge: true },
  { line: 'shardctl completion bash', mayBeCut: true },
  { line: 'shardctl config --json', mayBeCut: true },
  { line: 'shardctl token create t$RANDOM$RANDOM --role reader', isTypical: true },
  { line: 'shardctl export', isLarge: true, isFormat: true, isTypical: true },
  { line: 'shardctl export small', isFormat: true },
  { line: 'shardctl backup -', isLarge: true, isFormat: true, isTypical: true },
  { line: 'shardctl backup /dev/stdout --encrypt-to $PUBLIC', isLarge: true, isFormat: true },
  { line: 'shardglass secret --out d$RANDOM', mayBeCut: true, isTypical: true },
  { line: 'shardglass reset --help', mayBeCut: true },
]
/** Commands that write the file or folder `out`. */
const FILES = [
  { line: 'shardctl backup out', isTypical: true },
  { line: 'shardctl backup out --encrypt-to $PUBLIC' },
  { line: 'shardctl backup --follow out' },
  { line: 'shardctl trace export out', isTypical: true },
  { line: 'shardctl report out' },
  { line: 'shardctl targets out' },
]
/** Each case starts a process. */
const chosen = cases =>
  sized(
    cases.filter(({ isTypical }) => isTypical),
    cases,
  )
/** They print a result for people, or its JSON, as `config` and `secret` do. */
const SUMMARIES = `put, touch, add, del, atomic, lock-info, du, key-history, import, restore, join, leave, move, balance, cancel, plan, plan join,
  plan leave, plan move, plan cancel, plan balance, history, status, upgrade, upgrade finish, members, members scheme,
  members add, members remove, members replace, members address, recover, reopen, abandon, top, clients, network, health, drain, leader,
  create, machine, machine list, machine drain, machine decommission, machine readmit, machine override, repair, repair status, repair pause, repair resume,
  repair after, group, group add, group grow, token, token list, token revoke, defrag, trace, trace instance, trace handoff, trace slow, trace request,
  trace timeline, trace status, audit, audit acknowledge, backup schedule, backup check, backup record, backup jobs, backup retire,
  balancer, balancer status, balancer on, balancer off,
  limit, limit list, limit set,
  keyspace, keyspace create, keyspace list, keyspace credentials, keyspace set, keyspace import, keyspace delete,
  shardglass refound, shardglass check-scale, shardglass adopt`
/** Their output is a log, or that of another program. */
const OTHERS = `lock, shardglass start, shardglass observe, shardglass shardmaster,
  shardglass shardkv, shardglass archive, shardglass front, shardglass dashboard, shardglass dev, shardglass serve, shardglass help`

const KEY = await age.generateX25519Identity()
const PUBLIC = await age.identityToRecipient(KEY)
const UNSHARE = ['unshare', '--user', '--map-root-user', '--pid', '--fork', '--kill-child']
const hasNamespaces = spawnSync(UNSHARE[0], [...UNSHARE.slice(1), 'true']).status === 0
/** Without namespaces: what a process sees as PID 1. Only a handler gives the exit code that the tests expect. */
const AS_IF_FIRST = `--import=data:text/javascript,Object.defineProperty(process,'pid',{value:1});process.kill=()=>true`
const archive = await ClusterArchive.plan()
let cluster: TestCluster
let dir = ''

test.before(async () => {
  const shape = { groups: [1], shardmasters: 1, shardmasterFlags: ['--shards', '2'] }
  cluster = await TestCluster.start({ ...shape, flags: ['--archive', archive.url] })
  archive.start(cluster.folder)
  await cluster.clerk().put('large', randomBytes(1024 * 1024))
  await cluster.clerk().put('small', 'value')
  await until('the archive responds', async () => (await archive.client.status()).type === 'found')
  const bin = join(cluster.folder, 'bin')
  fs.mkdirSync(bin)
  const programs = {
    shardctl: '"$NODE" "$ROOT/dist/ops/shardctl.js"',
    shardglass: 'sh "$ROOT/ops/shardglass.sh"',
  }
  for (const [name, command] of Object.entries(programs)) {
    fs.writeFileSync(join(bin, name), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 })
  }
})
test.before.each(() => {
  dir = fs.mkdtempSync(join(cluster.folder, 'output-'))
})
test.after(() => archive.stop().then(() => cluster.stop()))

const variables = () => ({
  ...cluster.shardctlEnv,
  SHARDGLASS_ARCHIVE: archive.url,
  SHARDGLASS_TIMEOUT: '60',
})

/** Nothing reads its standard output unless the test does. */
function start(script, { env = {}, isFirst = false } = {}) {
  const [command, ...args] = [...(isFirst && hasNamespaces ? UNSHARE : []), 'bash', '-c', script]
  const child = spawn(command, args, {
    cwd: dir,
    env: {
      ...process.env,
      ...variables(),
      ...{
        PUBLIC,
        NODE: process.execPath,
        ROOT: resolve('.'),
        PATH: `${cluster.folder}/bin:${process.env.PATH}`,
      },
      ...(isFirst && !hasNamespaces && { NODE_OPTIONS: AS_IF_FIRST }),
      ...env,
    },
  })
  const err = child.stderr.toArray().then(chunks => chunks.join(''))
  const ended = once(child, 'exit').then(async ([code, signal]) => ({
    code,
    signal,
    err: await err,
  }))
  const terminate = () => {
    const inner = () => fs.readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8')
    process.kill(isFirst && hasNamespaces ? Number.parseInt(inner(), 10) : child.pid, 'SIGTERM')
    return ended.finally(() => child.stdout.destroy())
  }
  return { child, ended, terminate }
}

async function sh(script) {
  const { child, ended } = start(script)
  const [chunks, end] = await Promise.all([child.stdout.toArray(), ended])
  return { ...end, out: chunks.join('') }
}

/** For what needs no shell. */
async function ctl(line, input = null) {
  const said = await runShardctl(line.split(' '), variables(), input, { cwd: dir })
  return { ...said, out: String(said.out) }
}

function assertTerminated({ code, signal, err }, isFirst, line) {
  assert.ok(code === 143 || (!isFirst && signal === 'SIGTERM'), `${line}: ${code} ${signal} ${err}`)
}

const filesIn = folder =>
  fs
    .readdirSync(folder, { recursive: true })
    .filter(name => fs.statSync(join(folder, name)).isFile())

test('the table has every command', async () => {
  const tree = (await ctl('completion bash')).out.matchAll(/^ +' ([a-z -]+) --'\)/gm)
  const cases = fs.readFileSync('ops/shardglass.sh', 'utf8').matchAll(/^ {2}([a-z][a-z |-]*)\)/gm)
  const commands = [
    ...[...tree].map(([, name]) => name),
    ...[...cases]
      .filter(([, names]) => !names.startsWith('init ')) // these only name the upgrade step
      .flatMap(([, names]) => names.split(' | ').filter(name => !name.startsWith('-')))
      .map(name => `shardglass ${name}`),
  ]
  const commandOf = ({ line }) =>
    commands.findLast(name => `${line.replace('shardctl ', '')} `.startsWith(`${name} `))
  const listed = [
    ...[...STREAMS, ...FILES].map(commandOf),
    ...`${SUMMARIES}, ${OTHERS}`.split(/,\s+/),
  ]
  assert.deepEqual([...new Set(listed)].sort(), commands.sort())
})

test('a short write to standard output gives exit code 5, and no claim of success', async () => {
  for (const { line } of chosen(STREAMS)) {
    fs.writeFileSync(join(dir, 'full'), '')
    fs.truncateSync(join(dir, 'full'), 8 * 1024 * 1024 - 3)
    const { code, err } = await sh(`ulimit -f 8192; exec ${line} >>full`)
    // A backup that is not written has failed, rather than been done.
    assert.equal(code, line.includes('backup') ? 3 : 5, `${line}: ${err}`)
    assert.match(err, /not written: EFBIG/)
    assert.doesNotMatch(err, /\d keys|backed up/)
  }
})

test('a closed pipe is a failure where the output is needed whole, and silent elsewhere', async () => {
  for (const { line, mayBeCut } of chosen(STREAMS)) {
    const { child, ended } = start(`read; exec ${line}`)
    child.stdout.destroy()
    child.stdin.end('\n')
    const { code, err } = await ended
    if (mayBeCut) assert.deepEqual([line, code, err], [line, 0, ''])
    else {
      assert.equal(code, line.includes('backup') ? 3 : 5, `${line}: ${err}`)
      assert.match(err, /not written.*EPIPE/)
    }
  }
})

test('a closed pipe does not cut a command short: its work is done and its exit code counts', async () => {
  await ctl('backup saved')
  assert.ok(await cluster.clerk().delete('small'))
  const restore = await sh(
    'mkfifo p; true <p & exec 3>p; wait; shardctl restore saved --prefix small --yes >&3',
  )
  assert.equal(restore.code, 0, restore.err)
  assert.equal(`${(await cluster.clerk().get('small')).value}`, 'value')
})

test('a signal ends a command whose pipe nobody reads, also as PID 1', async () => {
  for (const { line } of chosen(STREAMS).filter(({ isLarge }) => isLarge)) {
    for (const isFirst of [false, true]) {
      const { child, terminate } = start(`exec ${line}`, { isFirst })
      await once(child.stdout, 'readable')
      assertTerminated(await terminate(), isFirst, line)
    }
  }
})

test('a signal ends a backup to a named pipe that is not read', async () => {
  await sh('mkfifo pipe')
  const { terminate } = start('exec shardctl backup pipe')
  const reader = await fs.promises.open(join(dir, 'pipe'))
  await reader.read(Buffer.alloc(1))
  assertTerminated(await terminate().finally(() => reader.close()), true, 'backup pipe')
  await Promise.all([sh('cat pipe >copy'), ctl('backup pipe')])
  assert.equal((await ctl('backup check copy')).code, 0)
})

test('messages do not land in data that shares their stream, unless the command fails', async () => {
  for (const { line } of chosen(STREAMS).filter(({ isFormat }) => isFormat)) {
    for (const redirection of ['>data 2>&1', '2>&1 | cat >data']) {
      assert.equal((await sh(`set -o pipefail; ${line} ${redirection}`)).code, 0, line)
      const path = join(dir, 'data')
      if (line.includes('backup'))
        await openSnapshot(path, { reading: { identities: [KEY], onWarning: assert.fail } })
      else for (const row of fs.readFileSync(path, 'utf8').trimEnd().split('\n')) JSON.parse(row)
    }
  }
  assert.match((await sh('shardctl export --token wrong 2>&1')).out, /^shardctl: /)
})

test('standard output under any name is -, and standard error is refused', async () => {
  for (const use of sized(
    ['/dev/stdout | cat >data', 'data >data'],
    ['/dev/stdout | cat >data', '/dev/fd/1 >data', 'data >data'],
  )) {
    assert.match((await sh(`shardctl backup ${use}`)).err, /^backed up/)
    await openSnapshot(join(dir, 'data'), { reading: { onWarning: assert.fail } })
  }
  assert.match((await sh('shardctl backup /dev/stderr')).err, /is standard error/)
  for (const command of ['report', 'trace export']) {
    assert.match(
      (await sh(`shardctl ${command} /dev/stdout --force`)).err,
      /must be a regular file/,
    )
  }
})

test('a file that cannot be written whole is a failure, and does not get its name', async () => {
  for (const { line } of chosen(FILES)) {
    const { code, err } = await sh(`ulimit -f ${line.includes('targets') ? 0 : 1}; exec ${line}`)
    assert.ok(code >= 2 && err !== '', `${line}: ${code}`)
    assert.deepEqual(
      filesIn(dir).filter(name => /^out(?:$|\/|\.partial|.*\.partial$)/.test(name)),
      [],
      line,
    )
  }
})

test('a signal ends a command that writes a file, also as PID 1, and leaves no file', async () => {
  const mute = createServer(socket => socket.on('error', () => undefined).resume())
  await once(mute.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${mute.address().port}`
  const env = { SHARDGLASS_SHARDMASTERS: url, SHARDGLASS_ARCHIVE: url }
  try {
    for (const { line } of chosen(FILES)) {
      for (const isFirst of [false, true]) {
        const { terminate } = start(`exec ${line}`, { env, isFirst })
        await once(mute, 'connection')
        assertTerminated(await terminate(), isFirst, line)
        assert.deepEqual(fs.readdirSync(dir), [], line)
      }
    }
  } finally {
    mute.close()
  }
})

test('a backup is recorded after its upload, and each job has its own deadline', async () => {
  const jobs = async () => JSON.parse((await ctl('backup jobs --json')).out).jobs
  const before = await jobs()
  assert.equal((await ctl('backup - --no-record')).code, 0)
  assert.deepEqual(await jobs(), before)
  assert.match(
    (await ctl('backup record --job upload --alert-after 1ms')).out,
    /recorded a backup of job upload/,
  )
  assert.equal((await ctl('backup copy --job other')).code, 0)
  assert.match((await ctl('backup jobs')).out, /^other .* ok\n(?:.*\n)*upload .* overdue$/m)
  const headers = { authorization: `Bearer ${cluster.shardctlEnv.SHARDGLASS_TOKEN}` }
  const metrics = async () =>
    (await fetch(`${cluster.shardmasterUrls[0]}/metrics`, { headers })).text()
  assert.match(
    await metrics(),
    /^shardglass_backup_job_alert_after_seconds{backup_job="upload"} 0.001$/m,
  )
  assert.equal((await ctl('backup retire upload')).code, 0)
  assert.doesNotMatch(await metrics(), /backup_job="upload"/)
  assert.match((await ctl('backup retire upload')).err, /no backup job "upload"/)
})

test('encrypted backups, single and continuous, are checked without the key and restored with it', async () => {
  fs.writeFileSync(join(dir, 'key'), KEY)
  await ctl(`backup single --encrypt-to ${PUBLIC}`)
  const follow = new RunningShardctl(
    ['backup', '--follow', 'folder', '--encrypt-to', PUBLIC],
    variables(),
    { cwd: dir },
  )
  await until('the first cut', () => follow.out !== '').finally(() => follow.kill('SIGTERM'))
  assert.equal(await follow.code, 0)
  for (const backup of ['single', 'folder']) {
    await cluster.clerk().delete('small')
    assert.match((await ctl(`backup check ${backup}`)).out, /^ok: .*\nencrypted: .*only --identity/)
    assert.match((await ctl(`backup check ${backup} --identity key`)).out, /^ok: .*\n$/)
    const restore = `restore ${backup} --prefix small --yes`
    const refused = await ctl(restore)
    assert.ok(refused.code === 4 && /is encrypted/.test(refused.err), refused.err)
    assert.equal(
      (
        await (backup === 'single'
          ? sh(`shardctl ${restore} --identity <(cat key)`)
          : ctl(`${restore} --identity key`))
      ).code,
      0,
    )
    assert.equal(`${(await cluster.clerk().get('small')).value}`, 'value')
  }
  const piped = await ctl(
    'restore - --prefix small --yes --identity key',
    Buffer.concat([fs.readFileSync(join(dir, 'single')), Buffer.from('done\n')]),
  )
  assert.deepEqual([piped.code, piped.err.match(/warning: .*followed by 5 bytes/g).length], [0, 1])
})

test.run()
