// The folder of `shardglass start --machines`. test/docs/tutorial.test.ts sees such a cluster heal.

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Child, ROOT } from '../support/cluster/child.ts'
import { until } from '../support/cluster/cluster.ts'
import { freeBasePort } from '../support/cluster/machine-ports.ts'
import { childrenOf, isRunning, PATIENCE_MS } from '../support/cluster/served.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'
import { LAST_RELEASE, releaseRoot } from '../support/releases/releases.ts'

const test = suite('a local cluster of machines')
const folder = mkdtempSync(join(tmpdir(), 'machines-'))
const data = join(folder, 'data')
const started = new Child('start')

test.after(async () => {
  await started.kill('SIGTERM')
  rmSync(folder, { recursive: true, force: true })
})

function run(child, args, root = ROOT) {
  const command = ['sh', join(root, 'ops/shardglass.sh'), ...args, '--data', data]
  return child.run(command, { NODE: process.execPath })
}

const shardctl = (...args) => shardctlSays(['--context', join(data, 'machines/admin'), ...args], {})

async function start(flags, root = ROOT) {
  started.output = ''
  run(started, ['start', '--machines', '3', ...flags], root)
  const isUp = () => /kill -9 \d+ +# m3[\s\S]*at full strength/.test(started.output)
  await until('the cluster starts', () => isUp() || !started.isRunning, PATIENCE_MS)
  assert.ok(isUp(), started.output)
}

async function stop() {
  const agents = childrenOf(started.pid)
  const processes = [...agents, ...agents.flatMap(childrenOf)]
  await started.kill('SIGINT')
  assert.is(await started.gone(), 0)
  assert.equal(processes.filter(isRunning), [])
}

for (const [maker, rootOf] of [
  ['this release', () => ROOT],
  ['the last release', () => releaseRoot(LAST_RELEASE)],
]) {
  test(`the machines of ${maker} start again with their data, and leave nothing behind`, async () => {
    await start(['--base-port', `${await freeBasePort()}`], rootOf())
    await shardctl('put', 'colour', 'blue')
    await stop()
    await start([])
    assert.is(await shardctl('get', 'colour'), 'blue')
    assert.ok(existsSync(join(data, 'machines/admin/cluster.secret')))
    const { machines, lastGid } = JSON.parse(await shardctl('machine', 'list', '--json'))
    assert.equal([machines.map(({ name }) => name).sort(), lastGid], [['m1', 'm2', 'm3'], 2])
    for (const args of [['reset'], ['start', '--machines', '3'], ['start', '--machines', '5']]) {
      const second = run(new Child('second'), args)
      assert.is(await second.gone(), 1)
      assert.match(second.output, /running|has 3 machines/)
    }
    await stop()
    assert.is(await run(new Child('reset'), ['reset']).gone(), 0)
    assert.not.ok(existsSync(data))
  })
}

test.run()
