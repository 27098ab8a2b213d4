import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'

const test = suite('simulation, many seeds')

for (const flags of [
  '--seeds 120 --jobs 2 --quiet',
  '--single --seeds 240 --jobs 2 --quiet',
  '--backups --seeds 36 --jobs 2 --quiet',
  '--leases --seeds 100 --jobs 2 --quiet',
  '--keyspaces --seeds 60 --jobs 2 --quiet',
  '--operator --seeds 48 --jobs 2 --quiet',
  '--machines --seeds 40 --jobs 2 --quiet',
  '--twice --seeds 10',
  '--twice --seeds 10 --single',
]) {
  test(`no seed fails: ${flags}`, () => {
    const args = ['--import', 'tsx', join(import.meta.dirname, 'run.ts'), ...flags.split(' ')]
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.is(status, 0, stdout + stderr)
  })
}

test.run()
