// A cluster of another build: every process of it has to come from there, or a version would be compared
// with itself.

import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Shardglass } from './shardglass.ts'

const test = suite('another build')

/** Notes the program, and ends when all seven are noted, or after two seconds. */
const NOTING = `echo "$1" >> "$(dirname "$0")/started"
tries=0
while [ "$(wc -l < "$(dirname "$0")/started")" -lt 7 ] && [ $tries -lt 40 ]; do
  tries=$((tries + 1)); sleep 0.05
done
exit 1
`

test('shardmasters, replicas and the archive are started from its folder', async () => {
  const root = mkdtempSync(join(tmpdir(), 'other-build-'))
  try {
    mkdirSync(join(root, 'ops'))
    writeFileSync(join(root, 'ops/node.sh'), NOTING)
    const plan = { folder: root, replicas: 3, shards: 8, env: {}, root }
    const system = await Shardglass.start(plan).catch(() => null)
    await system?.stop()
    assert.is(system, null, 'nothing of it serves')
    const program = (name: string): string => join(root, `dist/ops/start-${name}.js`)
    const wanted = ['archive', ...Array(3).fill('shardkv'), ...Array(3).fill('shardmaster')]
    const started = readFileSync(join(root, 'ops/started'), 'utf8').trim().split('\n')
    assert.equal(started.sort(), wanted.map(program).sort())
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
})

test.run()
