// What keeps the start of the local cluster short. Each of these would fail in silence.

import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { hasItsShards } from '../../../../ops/machine/local/first-groups.ts'
import { ROOT } from '../../../support/cluster/child.ts'
import { freeBase } from '../../../support/cluster/cluster.ts'

const test = suite('quick start')
const folder = mkdtempSync(join(tmpdir(), 'quick-start-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

/** Reports what V8 made of a code cache, and ends the node when it starts its store's thread. */
const SPY = `const vm = require('node:vm')
const say = text => require('node:fs').writeSync(1, text + '\\n')
vm.Script = class extends vm.Script {
  constructor(...args) { super(...args); say('cache rejected: ' + this.cachedDataRejected) }
}
require('node:worker_threads').Worker = function (url) { say('thread: ' + url); process.exit(0) }`

async function outputOf(root: string, kind: string, name: string): Promise<string> {
  writeFileSync(join(folder, 'spy.cjs'), SPY)
  const env = {
    ...process.env,
    NODE: process.execPath,
    NODE_OPTIONS: `--require ${JSON.stringify(join(folder, 'spy.cjs'))}`,
    SHARDGLASS_DATA: mkdtempSync(join(folder, 'data-')),
    SHARDGLASS_BASE_PORT: `${await freeBase()}`,
  }
  const args = [join(ROOT, 'ops/node.sh'), join(root, `dist/ops/start-${kind}.js`), '--local', name]
  return execFileSync('sh', args, { env, encoding: 'utf8' })
}

for (const [kind, name] of Object.entries({ shardmaster: 'sm1', shardkv: 'kv1a' })) {
  test(`${name} starts from a code cache, and its store's thread from one script`, async () => {
    const output = await outputOf(ROOT, kind, name)
    assert.match(output, 'cache rejected: false')
    assert.match(output, /^thread: .*\/dist\/scripts\/writer\.js$/m)
  })
}

test('a node starts although its cache is of no use to this Node', async () => {
  const root = join(folder, 'other')
  cpSync(join(ROOT, 'dist/scripts'), join(root, 'dist/scripts'), { recursive: true })
  cpSync(join(ROOT, 'dist/ops/start-shardkv.js'), join(root, 'dist/ops/start-shardkv.js'))
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'))
  writeFileSync(join(root, 'dist/scripts/start-shardkv.bundle.cache'), Buffer.alloc(1024, 1))
  assert.match(await outputOf(root, 'shardkv', 'kv1a'), /^cache rejected: true$.*^thread: /ms)
})

test('the other processes wait for the first handoff, but for none that may need them', () => {
  const moving = [{ shard: 1, phase: 'awaited', peer: 1 }]
  const configs = [null, 0, 1, 2, 3]
  const servingIn = shards => configs.filter(config => hasItsShards({ config, shards }))
  assert.equal([servingIn([]), servingIn(moving)], [[2, 3], [3]])
})

test.run()
