// No fixture expires: the tests that use stored data, certificates or dates in their code pass with
// the date thirty years ahead, for them and for every process that they start.

import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { fakeClockLibrary } from '../lab/chaos/cluster.ts'
import { Child, ROOT } from '../support/cluster/child.ts'

const test = suite('thirty years ahead')
const library = fakeClockLibrary()
const env = { LD_PRELOAD: library, FAKETIME: '+30y', FAKETIME_DONT_FAKE_MONOTONIC: '1' }
const FILES = [
  ...['archives', 'backups', 'directories', 'adoption', 'machines', 'volumes'].map(
    name => `releases/${name}`,
  ),
  ...['archive-routes', 'older-segment', 'open-segments', 'search', 'segment-store'].map(
    name => `ops/archive/${name}`,
  ),
  'ops/procedures/backup/format',
  'ops/shardctl/machines',
  'dashboard/routine',
  'server/client/every-call',
]

async function nodeAhead(...args: string[]): Promise<string> {
  const child = new Child('node').run([process.execPath, ...args], env)
  assert.is(await child.gone(), 0, child.output.slice(-5_000))
  return child.output
}

if (library === null) console.log('SKIPPED: libfaketime is not installed')
else {
  test('the date is ahead', async () => {
    const year = Number(await nodeAhead('-p', 'String(new Date().getUTCFullYear())'))
    assert.ok(year >= new Date().getUTCFullYear() + 29, String(year))
  })

  for (const file of FILES) {
    test(`${file} passes`, async () => {
      await nodeAhead('--import', 'tsx', join(ROOT, 'test', `${file}.test.ts`))
    })
  }
}

test.run()
