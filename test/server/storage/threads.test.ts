import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'

const test = suite('an exit with threads')
const SCRIPT = join(import.meta.dirname, '../../support/storage/exit-script.ts')

for (const [when, name] of [
  ['transaction', 'a thread is inside a transaction of LMDB'],
  ['start', "each of the product's threads is starting"],
]) {
  test(`a process exits with its own code while ${name}`, () => {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'threads-'))
    const options = { encoding: 'utf8', timeout: 60_000, killSignal: 'SIGKILL' }
    const { status, stderr } = spawnSync(process.execPath, [SCRIPT, folder.path, when], options)
    assert.deepEqual({ status, stderr }, { status: 3, stderr: '' })
  })
}

test.run()
