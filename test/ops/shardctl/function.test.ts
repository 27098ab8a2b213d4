// shardctl as a function: each call behaves like a process of its own.

import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Writable } from 'node:stream'
import { suite } from 'uvu'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { shardctl } from '../../../ops/shardctl/main.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { until } from '../../support/cluster/cluster.ts'
import { RunningShardctl } from '../../support/cluster/running-shardctl.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('shardctl as a function')
const cwd = mkdtempSync(join(tmpdir(), 'shardctl-function-'))
let cluster: DevCluster
let watch: RunningShardctl
let env: Record<string, string>

prepare(test, async () => {
  cluster = await DevCluster.start()
  const { shardmasters, token } = cluster.access
  env = {
    SHARDGLASS_SHARDMASTERS: shardmasters.join(),
    SHARDGLASS_TOKEN: token,
    SHARDGLASS_TIMEOUT: '60',
  }
})

test.after(async () => {
  await watch?.kill('SIGTERM')
  await cluster?.stop()
  rmSync(cwd, { recursive: true })
})

test('overlapping calls keep their own token, flags and output, and lend them to no client', async () => {
  const { shardmasters } = cluster.access
  watch = new RunningShardctl(['watch', 'own/'], env)
  const stranger = new Clerk({ shardmasters, token: 'wrong', timeoutMs: 60_000 })
  const [put, refused] = await Promise.all([
    runShardctl(['put', 'own/a', '-'], env, Buffer.from('1')),
    runShardctl(['--json', 'put', 'own/b', '2'], { ...env, SHARDGLASS_TOKEN: 'wrong' }),
  ])
  assert.deepEqual([put.code, put.err], [0, ''])
  assert.deepEqual([refused.code, JSON.parse(refused.err).status, `${refused.out}`], [4, 401, ''])
  await until('the watch prints the put', () => watch.out !== '')
  await assert.rejects(stranger.put('own/c', '3'), { status: 401 })
  await stranger.close()
  assert.equal(await watch.kill('SIGTERM'), 143)
  assert.match(watch.out, /^own\/a \d+ 1\n$/)
})

test("the process's variables do not reach a call, and output that fails is exit code 5", async () => {
  const stdout = new Writable({ write: (_chunk, _encoding, done) => done(new Error('full')) })
  const [stdin, stderr, signals] = [new PassThrough(), new PassThrough(), new EventEmitter()]
  process.env.SHARDGLASS_CONTEXT = join(cwd, 'absent')
  const args = ['--json', 'export']
  const code = await shardctl({ args, env, stdin, stdout, stderr, signals }).finally(
    () => delete process.env.SHARDGLASS_CONTEXT,
  )
  assert.deepEqual([code, JSON.parse(stderr.read()).code], [5, 'unwritten'])
  assert.deepEqual(signals.eventNames(), [])
})

test('relative paths, and the command of a lock, start in the folder of the call', async () => {
  mkdirSync(join(cwd, 'data'))
  writeFileSync(join(cwd, 'data/admin.token'), cluster.access.token, { mode: 0o600 })
  writeFileSync(join(cwd, 'keys.csv'), 'key,value\nimported,1\n')
  const run = async (line: string, input = '') => {
    const noToken = { ...env, SHARDGLASS_TOKEN: '' }
    const said = await runShardctl(line.split(' '), noToken, Buffer.from(input), { cwd })
    assert.equal(said.code, 0, `${line}: ${said.err}`)
    return String(said.out)
  }
  await run('import keys.csv')
  await run('backup nightly')
  assert.ok(existsSync(join(cwd, 'nightly')))
  await run('backup check nightly')
  await run('restore nightly --prefix imported --dry-run')
  assert.equal(await run('lock job -- cat - keys.csv', 'first\n'), 'first\nkey,value\nimported,1\n')
})

test.run()
