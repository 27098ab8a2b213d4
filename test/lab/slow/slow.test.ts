// `npm run lab -- slow` on real processes, in short forms. Whether a quota suffices depends on the
// machine's speed, so only the command's full run judges that.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { sampleProcess } from '../../../ops/machine/local/process-sample.ts'
import { processTree } from '../../support/cluster/process-cost.ts'
import { isRunning, PATIENCE_MS } from '../../support/cluster/served.ts'
import { until } from '../../support/until.ts'
import { hasProgram } from '../chaos/command.ts'
import { missingForGo } from '../compare/go-load.ts'
import { labProgram } from '../launcher.ts'

const test = suite('the benchmark of a slow cluster')

function start(flags: string, env = process.env) {
  const args = [...labProgram('slow/run-slow.ts'), ...flags.split(' ')]
  return spawn(process.execPath, args, { env })
}

async function run(flags: string): Promise<{ code: number; output: string }> {
  const child = start(flags)
  const printed = Promise.all([child.stdout, child.stderr].map(text))
  const [code] = await once(child, 'close')
  return { code, output: (await printed).join('') }
}

function hasClients(): boolean {
  const missing = ['etcd', 'python3'].find(name => !hasProgram(name)) ?? missingForGo()
  if (missing !== null) console.log(`\nSKIPPED: the clients of a slow cluster: needs ${missing}`)
  return missing === null
}

test('a wrong flag gets a sentence', async () => {
  for (const flags of ['--measure none', '--only curl', '--phases 100', '--connections many']) {
    const { code, output } = await run(flags)
    assert.is(code, 2, output)
    assert.match(output, /^.+; see npm run lab -- slow --help\n$/)
  }
})

test('every client is served under an ample quota', async () => {
  if (!hasClients()) return
  const { code, output } = await run('--quota 1 --clients 2 --warm-up 10:1 --phases 20:2')
  assert.is(code, 0, output)
  assert.is(output.match(/^20\/s +40 +100 %/gm)?.length, 5, output)
})

test('a quota that serves nobody fails the run', async () => {
  const { code, output } = await run('--only clerk --quota 0.001 --warm-up 1:1 --phases 500:2')
  assert.is(code, 1, output)
  assert.match(output, 'below 99 % in the first or last phase: clerk')
})

test('a run that is interrupted while machines are stopped leaves no process or folder', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'slow-test-'))
  const flags = '--only clerk --quota 0.001 --warm-up 1:1 --phases 100:600'
  const child = start(flags, { ...process.env, TMPDIR: folder })
  const isStopped = (pid: number): boolean => sampleProcess(pid)?.state === 'stopped'
  try {
    await until('a machine is stopped', () => processTree(child.pid).some(isStopped), PATIENCE_MS)
    const pids = processTree(child.pid)
    child.kill('SIGINT')
    await until('all have ended', () => !pids.some(isRunning), PATIENCE_MS)
    // Without root, the next run removes the folder.
    const left = readdirSync(folder).filter(name => name.startsWith('shardglass'))
    if (process.getuid() === 0) assert.equal(left, [])
  } finally {
    child.kill()
    rmSync(folder, { recursive: true, force: true })
  }
})

test('200 new Clerks are all served by ten groups', async () => {
  const { code, output } = await run('--measure crowd')
  assert.is(code, 0, output)
})

test('a rolling restart of ten groups fails no call', async () => {
  if (!hasClients()) return
  const { code, output } = await run('--measure rollout')
  assert.is(code, 0, output)
})

test.run()
