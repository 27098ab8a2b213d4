// What shardctl does without a cluster.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Job } from '../../../ops/shardctl/job.ts'

const test = suite('shardctl without a cluster')

test('a dry run of an import needs no token', () => {
  const program = join(import.meta.dirname, '../../../ops/shardctl.ts')
  const flags = ['--dry-run', '--json', '--token-file', join(import.meta.dirname, 'absent.token')]
  const args = ['--import', 'tsx', program, 'import', '-', ...flags]
  const options = { input: 'key,value\na,1\n', encoding: 'utf8' }
  const { status, stdout, stderr } = spawnSync(process.execPath, args, options)
  assert.is(status, 0, stderr)
  assert.is(JSON.parse(stdout).wouldImport, 1)
})

test('a command that Node refuses to spawn exits with 127, like one that is missing', async () => {
  const job = new Job(join(import.meta.filename, 'below-a-file'), [], {})
  job.disown()
  assert.is(await job.exited, 127)
})

test.run()
