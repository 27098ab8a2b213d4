// The newest Node of a major version runs the tests of the code that depends most on Node:
// HTTP, log and store, and a whole `npm start`. The version that runs this file has passed all
// tests already; here it runs without the HTTP fast path. Each version has a file of its
// own, so that none waits for the others. With more of the tests: npm run versions.

import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { testFiles } from '../../run.ts'
import { type NodeBinary, nodeBinary, ownBinary } from './node-binaries.ts'
import { wholeStart } from './whole-start.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const FILE_MS_MAX = 120_000
const AT_ONCE = 2
const SHORT = [
  'http/server',
  'http/fast/plain.',
  'log/log-writer',
  'lmdb/lmdb-store',
  'storage/store.',
]
const LONG = ['http/', 'storage/', 'network/', 'node/']
const isLong = process.env.VERSIONS === 'long'

const run = promisify(execFile)

async function passes(node: NodeBinary, file: string, sockets: 'on' | 'off'): Promise<void> {
  const env = {
    ...process.env,
    SHARDGLASS_DIRECT_SOCKETS: sockets,
    NODE_ENV: 'test',
    FORCE_COLOR: '0',
  }
  const options = { cwd: ROOT, env, timeout: FILE_MS_MAX }
  await run(node.path, ['--import', 'tsx', file], options).catch(({ stdout, stderr }) => {
    throw new Error(`${node.version}, sockets ${sockets}: ${file}\n${stdout}${stderr}`)
  })
}

/** The suite for one version. */
export function testOnNode(major: number): ReturnType<typeof suite> {
  const test = suite(`Node ${major}`)
  test('the tests of HTTP, log and store pass, and a whole cluster serves', async () => {
    const isOwn = process.version.startsWith(`v${major}.`)
    const node = isOwn && !isLong ? ownBinary() : await nodeBinary(major)
    if (typeof node === 'string') return console.log(`\nSKIPPED: ${node}`)
    const waiting = [...testFiles(resolve(ROOT, 'test'), isLong ? LONG : SHORT)]
    const work = async (): Promise<void> => {
      for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
        await passes(node, file, isOwn ? 'off' : 'on')
      }
    }
    await Promise.all(Array.from({ length: AT_ONCE }, work))
    if (isOwn && !isLong) return // test/ops/machine/local/local-cluster.test.ts starts it
    assert.not.match(await wholeStart(node), /Warning/, 'noise')
  })
  return test
}
