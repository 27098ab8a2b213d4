// A value of 1 MiB over a connection of 250 kB/s, both ways: four seconds each, far more than a
// silent node is given. By the Clerk, by shardctl, and by curl where it is installed.

import '../../support/steady-clock.ts'
import { spawn } from 'node:child_process'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clerk } from '../../../server/client/clerk.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { KvNode, TOKENS, withServer } from '../../support/http/kv-node.ts'
import { FaultyProxy } from '../../support/network/faulty-proxy.ts'
import { configOf, scriptedNode } from './scripted-node.ts'

const test = suite('slow connection')
const BYTES_PER_SECOND = 250_000
const VALUE = Buffer.alloc(1024 * 1024, 'shardglass ')

async function withLine(work: (line: FaultyProxy, kv: KvNode) => Promise<void>): Promise<void> {
  const kv = new KvNode()
  await withServer(kv.app, async ({ port }) => {
    const line = await FaultyProxy.before(port, { bytesPerSecond: BYTES_PER_SECOND })
    try {
      await work(line, kv)
    } finally {
      line.close()
    }
  })
}

function run(command: string, given: readonly string[], input?: Buffer): Promise<Buffer> {
  const child = spawn(command, given, { stdio: ['pipe', 'pipe', 'inherit'] })
  const chunks: Buffer[] = []
  child.stdout.on('data', chunk => chunks.push(chunk))
  child.stdin.end(input)
  return new Promise((done, reject) => {
    child.on('error', reject)
    child.on('close', code => {
      if (code === 0) done(Buffer.concat(chunks))
      else reject(new Error(`${command} ended with ${code}`))
    })
  })
}

async function byClerk(): Promise<void> {
  await withLine(async (line, kv) => {
    const other = await scriptedNode(() => 'reset')
    const master = await scriptedNode(() => configOf(1, [1, 1], { 1: [line.url, other.url] }))
    const clerk = new Clerk({ shardmasters: [master.url], token: TOKENS.admin, timeoutMs: 60_000 })
    const startedAt = performance.now()
    await clerk.put('big', VALUE)
    assert.ok(performance.now() - startedAt > 3_500, 'the line is slow')
    // A small one beside it waits behind what is on its way: no sign of a dead node either.
    const [found] = await Promise.all([clerk.get('big'), clerk.put('small', 'v')])
    assert.ok(found?.value.equals(VALUE))
    assert.equal([kv.backend.runs, other.got.length], [2, 0], 'each was sent once')
    await Promise.all([clerk.close(), master.close(), other.close()])
  })
}

async function byShardctl(): Promise<void> {
  await withLine(async line => {
    const terms = ['--endpoints', line.url, '--token', TOKENS.admin, '--timeout', '60']
    const put = await runShardctl([...terms, 'put', 'big', '-'], {}, VALUE)
    assert.equal(put.code, 0, put.err)
    assert.ok((await runShardctl([...terms, 'get', 'big'])).out.equals(VALUE))
  })
}

async function byCurl(): Promise<void> {
  await withLine(async line => {
    const header = `Authorization: Bearer ${TOKENS.admin}`
    const given = ['-sSf', '-H', header, `${line.url}/v1/kv/big`]
    try {
      await run('curl', [...given, '-T', '-'], VALUE)
      assert.ok((await run('curl', given)).equals(VALUE))
    } catch (error) {
      if (!String(error).includes('ENOENT')) throw error
      console.log('SKIPPED: curl is not installed')
    }
  })
}

test('an attempt goes on while bytes move', async () => {
  await Promise.all([byClerk(), byShardctl(), byCurl()])
})

test.run()
