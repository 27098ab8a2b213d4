// A data directory belongs to one replica, and to one process at a time.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { type DataDirectoryOptions, openDataDirectory } from '../../../server/node/identity.ts'
import { isLocked, lockFolder } from '../../../server/node/identity-lock.ts'

const test = suite('identity')
const base = fs.mkdtempSync(path.join(os.tmpdir(), 'identity-'))
let count = 0
test.after(() => fs.rmSync(base, { recursive: true }))

function fresh(name = 'data'): string {
  count += 1
  return path.join(base, String(count), name)
}

function open(dir: string, changes: Partial<DataDirectoryOptions> = {}) {
  return openDataDirectory({ dir, cluster: 'c', gid: 7, replica: 1, kind: 'shardkv', ...changes })
}

/** The message with which it is refused. */
async function refusal(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    () => assert.unreachable('was not refused'),
    error => {
      assert.is(error.name, 'DataDirectoryError')
      return error.message
    },
  )
}

test('a new directory is private, and keeps its identity', async () => {
  const dir = fresh()
  const first = await open(dir)
  assert.is(first.isNew, true)
  assert.match(first.identity.incarnation, /^[0-9a-f]{16}$/)
  assert.is(fs.statSync(dir).mode & 0o777, 0o700)
  assert.is(fs.statSync(path.join(dir, 'identity.json')).mode & 0o777, 0o600)
  assert.ok(fs.statSync(first.logDir).isDirectory() && fs.statSync(first.storeDir).isDirectory())
  await first.release()
  const second = await open(dir)
  assert.is(second.isNew, false)
  assert.equal(second.identity, first.identity)
  await second.release()
})

test('an emptied directory is another incarnation', async () => {
  const dir = fresh()
  const first = await open(dir)
  await first.release()
  fs.rmSync(dir, { recursive: true })
  const second = await open(dir)
  assert.is.not(second.identity.incarnation, first.identity.incarnation)
  await second.release()
})

test('another cluster, group, replica or kind is refused, and changes nothing', async () => {
  const dir = fresh()
  const first = await open(dir)
  await first.release()
  assert.match(await refusal(open(dir, { cluster: 'other' })), /belongs to cluster c, not other/)
  assert.match(await refusal(open(dir, { gid: 8 })), /belongs to gid 7, not 8/)
  assert.match(await refusal(open(dir, { replica: 2 })), /belongs to replica 1, not 2/)
  assert.match(await refusal(open(dir, { kind: 'shardmaster' })), /belongs to kind shardkv/)
  const again = await open(dir)
  assert.equal(again.identity, first.identity)
  await again.release()
})

test('a newer format, a damaged file and data without an identity are refused', async () => {
  const dir = fresh()
  await (await open(dir)).release()
  const file = path.join(dir, 'identity.json')
  const good = fs.readFileSync(file, 'utf8')
  fs.writeFileSync(file, good.replace('"format": 1', '"format": 2'))
  assert.match(await refusal(open(dir)), /format 2.*newer version/)
  for (let length = 0; length < good.trimEnd().length; length++) {
    fs.writeFileSync(file, good.slice(0, length))
    assert.match(await refusal(open(dir)), /damaged|format/)
  }
  fs.writeFileSync(file, good.replace(/"incarnation": ".*"/, '"incarnation": "xyz"'))
  assert.match(await refusal(open(dir)), /damaged/)
  fs.rmSync(file)
  assert.match(await refusal(open(dir)), /holds data \(log, store\) but no identity/)
  fs.writeFileSync(file, good)
  await (await open(dir)).release()
})

test('others may look at the names in a directory, and change nothing', async () => {
  const dir = fresh()
  fs.mkdirSync(dir, { recursive: true, mode: 0o700 })
  for (const mode of [0o702, 0o707, 0o777]) {
    fs.chmodSync(dir, mode)
    assert.match(await refusal(open(dir)), /writable by other users \(mode 07\d\d\): chmod go-w it/)
  }
  for (const mode of [0o755, 0o750, 0o701]) {
    fs.chmodSync(dir, mode) // as systemd makes a StateDirectory
    const { logDir, storeDir, release } = await open(dir)
    for (const part of [logDir, storeDir]) assert.is(fs.statSync(part).mode & 0o777, 0o700)
    await release()
    for (const part of [logDir, storeDir]) fs.chmodSync(part, 0o755) // as a copy may leave it
  }
})

test("a volume's group loses the right to write that each mount gives it", async () => {
  const dir = fresh()
  await (await open(dir)).release()
  if (process.getuid?.() === 0) fs.chownSync(dir, 0, 3000) // root's own group is nobody else's
  fs.chmodSync(dir, 0o2770)
  await (await open(dir)).release()
  assert.is(fs.statSync(dir).mode & 0o7777, 0o2750)
})

test('a folder that cannot be made is refused with what is in the way', async () => {
  const file = fresh('file')
  fs.mkdirSync(path.dirname(file), { recursive: true })
  fs.writeFileSync(file, '')
  assert.match(
    await refusal(open(path.join(file, 'data'))),
    /cannot be created: .*\/file is a file/,
  )
})

if (process.getuid?.() === 0) {
  const NOBODY = '65534'

  test('a file that another user left behind is named with its owner', async () => {
    const dir = fresh()
    await (await open(dir)).release()
    for (let above = dir; above !== os.tmpdir(); above = path.dirname(above)) {
      fs.chmodSync(above, 0o755)
    }
    const unmade = await hold(path.join(dir, 'below'), NOBODY)
    assert.match(
      unmade.line,
      /cannot be created: .* belongs to root \(mode 0755\).* runs as nobody/,
    )
    fs.chownSync(dir, Number(NOBODY), Number(NOBODY))
    const { line } = await hold(dir, NOBODY)
    assert.match(line, /cannot be used: .*\/identity\.json belongs to root \(mode 0600\)/)
  })

  test("root's lost+found does not keep another user from the volume", async () => {
    const dir = fresh()
    fs.mkdirSync(path.join(dir, 'lost+found'), { recursive: true, mode: 0o700 })
    for (let above = dir; above !== os.tmpdir(); above = path.dirname(above)) {
      fs.chmodSync(above, 0o755)
    }
    fs.chownSync(dir, Number(NOBODY), Number(NOBODY))
    const { child, line } = await hold(dir, NOBODY)
    child.kill('SIGKILL')
    assert.match(line, /^open /)
  })
} else {
  console.log('SKIPPED: files of another user: only root can make them')
}

test('a torn first start begins again', async () => {
  const dir = fresh()
  fs.mkdirSync(dir, { recursive: true, mode: 0o700 })
  fs.writeFileSync(path.join(dir, 'identity.json.new'), '{"form')
  const opened = await open(dir)
  assert.is(opened.isNew, true)
  await opened.release()
})

test('a second opening is refused until the first is released, under a long name too', async () => {
  for (const name of ['short', 'long-'.repeat(40)]) {
    const dir = fresh(name)
    const first = await open(dir)
    assert.match(await refusal(open(dir)), /in use by another process/)
    await first.release()
    await (await open(dir)).release()
  }
})

test('a long name is locked where folders have no names by handle, too', async () => {
  const dir = fresh('long-'.repeat(40))
  fs.mkdirSync(dir, { recursive: true })
  const release = await lockFolder(dir, false)
  assert.is.not(release, null)
  assert.is(await lockFolder(dir, false), null)
  assert.is(await lockFolder(dir), null)
  assert.is(await isLocked(dir), true)
  await release?.()
  assert.is(await isLocked(dir), false)
  assert.equal(
    fs.readdirSync(os.tmpdir()).filter(name => /^sg-[0-9a-f]{12}$/.test(name)),
    [],
  )
})

test('of many simultaneous openers, one gets the lock', async () => {
  const dir = fresh()
  fs.mkdirSync(dir, { recursive: true })
  for (let round = 0; round < 20; round++) {
    const results = await Promise.all(Array.from({ length: 8 }, () => lockFolder(dir)))
    const holders = results.filter(release => release !== null)
    assert.is(holders.length, 1, `round ${round}`)
    for (const release of holders) await release()
  }
  assert.ok(fs.readdirSync(dir).length <= 2, fs.readdirSync(dir).join())
})

test('another process is refused while one holds the directory, stopped or not, and not after kill -9', async () => {
  const dir = fresh()
  const holder = await hold(dir)
  assert.match(holder.line, /^open/)
  assert.match((await hold(dir)).line, /^refused.*in use/)
  holder.child.kill('SIGSTOP')
  assert.match(await refusal(open(dir)), /in use/)
  holder.child.kill('SIGKILL')
  await once(holder.child, 'exit')
  const opened = await open(dir)
  assert.is(`open ${opened.identity.incarnation}`, holder.line)
  await opened.release()
})

/** The first line that a process says which opens the directory. */
async function hold(
  dir: string,
  ...user: string[]
): Promise<{ child: ChildProcess; line: string }> {
  const file = new URL('../../support/storage/identity-holder.ts', import.meta.url).pathname
  const args = ['--import', import.meta.resolve('tsx'), file, dir, '1', ...user]
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const [data] = await once(child.stdout ?? child, 'data')
  return { child, line: String(data).trim() }
}

test.run()
