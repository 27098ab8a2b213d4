import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { BackupWriter } from '../../../../ops/procedures/backup/file-writer.ts'
import { ChainWriter } from '../../../../ops/procedures/backup/folder.ts'
import { openSnapshot } from '../../../../ops/procedures/backup/snapshot.ts'
import { refuseRemote } from '../../../../ops/shardctl/local-path.ts'
import { buildFile } from '../../../../ops/shardctl/output-file.ts'
import { fill, ORIGIN, put, writeBackup } from '../../../support/backup-files.ts'
import { runShardctl } from '../../../support/cluster/shardctl.ts'

const test = suite('destinations of backups')
let dir = ''
test.before.each(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'backup-destinations-'))
})
test.after.each(() => fs.rmSync(dir, { recursive: true }))

/** Runs `work` on a file system whose directories fail to sync with `code`. */
async function withDirectorySync(code, work) {
  const handle = await fs.promises.open(dir)
  const prototype = Object.getPrototypeOf(handle)
  const { sync } = prototype
  await handle.close()
  prototype.sync = async function () {
    if ((await this.stat()).isDirectory()) throw Object.assign(new Error(code), { code })
    return sync.call(this)
  }
  try {
    return await work()
  } finally {
    prototype.sync = sync
  }
}

test('a directory that cannot be synced takes files; one whose sync fails does not', async () => {
  const records = [put('a', '1')]
  for (const write of [
    () => writeBackup(join(dir, 'single'), records).then(openSnapshot),
    async () => fill(await new ChainWriter(dir, ORIGIN).next(), records, 1000),
    () =>
      buildFile(
        join(dir, 'built'),
        { force: true },
        async draft => fs.writeFileSync(draft, 'x') ?? {},
      ),
  ]) {
    assert.ok((await withDirectorySync('EINVAL', write)).bytes > 0)
    await assert.rejects(withDirectorySync('EIO', write), /EIO/)
  }
})

test('the wait for the reader of a named pipe can be aborted', async () => {
  const pipe = join(dir, 'pipe')
  execFileSync('mkfifo', [pipe])
  const stop = new AbortController()
  const opening = BackupWriter.toFile(pipe, ORIGIN, { signal: stop.signal })
  stop.abort()
  await assert.rejects(opening, { name: 'AbortError' })
})

test('remote locations are told from local names with a colon', () => {
  const remote =
    's3://bucket/prod s3:bucket b2:bucket gs://b https://host/x me@host:/backups 10.0.0.5:/b r2:2026'
  for (const path of remote.split(' ')) {
    assert.throws(() => refuseRemote(path, '--follow'), /not a local path.*rclone/, path)
  }
  for (const path of [
    'backups',
    './s3://x',
    '/mnt/a:b',
    'a/b:c',
    '2026-11-25T14:02:30Z.backup',
    'db-02:30',
  ]) {
    refuseRemote(path, '--follow')
  }
})

test('a backup that 0.3.0 wrote into a folder named s3: is read there, and never hides a new one', async () => {
  fs.mkdirSync(join(dir, 's3:/acme'), { recursive: true })
  await writeBackup(join(dir, 's3:/acme/nightly'), [put('a', '1')])
  const env = { SHARDGLASS_SHARDMASTERS: 'http://127.0.0.1:1', SHARDGLASS_TOKEN: 'unused' }
  const run = (...args) =>
    runShardctl(['backup', ...args, 's3://acme/nightly'], env, null, { cwd: dir })
  const checked = await run('check')
  assert.equal(checked.code, 0, checked.err)
  assert.match(checked.err, /reading the local .*move it to read the bucket/)
  assert.match((await run()).err, /move that folder/)
})

test.run()
