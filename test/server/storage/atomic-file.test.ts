import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mock } from 'node:test'
import { suite } from 'uvu'
import { createFile, replaceDataFile, replaceFile } from '../../../server/storage/atomic-file.ts'

const test = suite('atomic files')
let [dir, path, umask] = ['', '', 0]
test.before.each(() => {
  dir = fs.mkdtempSync(join(tmpdir(), 'atomic-file-'))
  path = join(dir, 'file')
  umask = process.umask(0o027)
})
test.after.each(() => {
  mock.restoreAll()
  process.umask(umask)
  fs.rmSync(dir, { recursive: true })
})

const contents = () => fs.readdirSync(dir).map(name => fs.readFileSync(join(dir, name), 'utf8'))
const fail = (code: string) => assert.fail(Object.assign(new Error(code), { code }))
const onSync = (act: (stats: fs.Stats) => unknown) =>
  mock.method(fs, 'fsyncSync', (file: number) => act(fs.fstatSync(file)))

test('the draft is synced with its mode before it has the name, and the folder after', () => {
  const syncs: string[] = []
  onSync(({ mode }) => syncs.push(`${mode.toString(8)} ${fs.existsSync(path)}`))
  for (const [write, mode] of [
    [() => replaceFile(path, 'a'), 600],
    [() => replaceFile(path, 'a', { mode: 0o644, isShared: true }), 644],
    [() => replaceFile(path, 'a', { mode: 'umask' }), 640],
    [() => createFile(path, 'a'), 600],
  ] as const) {
    fs.writeFileSync(`${path}.new`, 'a leftover', { mode: 0o750 })
    write()
    assert.deepEqual(syncs.splice(0), [`100${mode} false`, '40700 true'])
    fs.rmSync(path)
    fs.rmSync(`${path}.new`, { force: true })
  }
})

test('of two writers at once the last one replaces, and the first one creates', () => {
  const replace = (path: string, text: string) => replaceFile(path, text, { isShared: true })
  for (const write of [createFile, replace]) {
    onSync(() => [mock.restoreAll(), write(path, 'first')])
    write(path, 'last')
    assert.deepEqual(contents(), [write === replace ? 'last' : 'first'])
  }
})

test('a failed write keeps the old content, and a folder need not support syncs', () => {
  onSync(stats => stats.isDirectory() && fail('EINVAL'))
  replaceFile(path, 'old')
  onSync(() => fail('EIO'))
  assert.throws(() => replaceFile(path, 'new', { isShared: true }), /EIO/)
  assert.deepEqual(contents(), ['old'])
})

test('only a data file takes space from a file named reserve', () => {
  fs.writeFileSync(join(dir, 'reserve'), 'space')
  onSync(() => contents().includes('space') && fail('ENOSPC'))
  assert.throws(() => replaceFile(path, 'a'), /ENOSPC/)
  replaceDataFile(dir, 'file', 'a')
  assert.deepEqual(contents(), ['a', ''])
})

test.run()
