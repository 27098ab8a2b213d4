import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { matchGolden, replayGolden } from './golden.ts'

const test = suite('golden files')
const folder = mkdtempSync(join(tmpdir(), 'golden-'))
const path = join(folder, 'a.golden')
test.after(() => rmSync(folder, { recursive: true }))

test('a missing or different golden file fails, until it is updated', async () => {
  delete process.env.UPDATE_GOLDEN
  assert.throws(() => matchGolden(path, { a: 'A' }), /is missing; .*--update/)
  await assert.rejects(replayGolden(path, String), /is missing/)
  writeFileSync(path, '# why\n$ a\n----\nold\n\n$ b\n----\n')
  const shout = command => command.toUpperCase()
  await assert.rejects(replayGolden(path, shout), /differs; .*--update.*old.*A.*B/s)
  process.env.UPDATE_GOLDEN = '1'
  await replayGolden(path, shout)
  delete process.env.UPDATE_GOLDEN
  assert.equal(readFileSync(path, 'utf8'), '# why\n$ a\n----\nA\n\n$ b\n----\nB\n')
  await replayGolden(path, shout)
})

test.run()
