// `shardglass start --machines 4`, as the README shows it.

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Child } from '../support/cluster/child.ts'
import { until } from '../support/cluster/cluster.ts'
import { freeBasePort } from '../support/cluster/machine-ports.ts'
import { childrenOf, isRunning, PATIENCE_MS, SHARDGLASS } from '../support/cluster/managed.ts'
import { shardctlSays } from '../support/cluster/shardctl.ts'

const test = suite('a local cluster of machines')
const folder = mkdtempSync(join(tmpdir(), 'machines-'))
const data = join(folder, 'data')
const started = new Child('start')

test.after(async () => {
  await started.kill('SIGTERM')
  rmSync(folder, { recursive: true, force: true })
})

const run = (child, ...args) =>
  child.run(['sh', SHARDGLASS, ...args, '--data', data], { NODE: process.execPath })
const shardctl = (...args) => shardctlSays(['--context', join(data, 'machines/admin'), ...args], {})

function untilPrinted(pattern) {
  return until(
    `the output matches ${pattern}`,
    () => pattern.test(started.output),
    PATIENCE_MS,
  ).catch(cause => assert.unreachable(`${cause.message}\n${started.output}`))
}

test('heals after the kill that it suggests, and leaves nothing behind', async () => {
  run(started, 'start', '--machines', '4', '--base-port', `${await freeBasePort()}`)
  await untilPrinted(/kill -9 \d+ +# m4[\s\S]*at full strength/)
  await shardctl('put', 'colour', 'blue')
  const agents = childrenOf(started.pid)
  const processes = [...agents, ...agents.flatMap(childrenOf)]
  for (const args of [['reset'], ['start', '--machines', '4'], ['start', '--machines', '5']]) {
    const second = run(new Child('second'), ...args)
    assert.is(await second.gone(), 1)
    assert.match(second.output, /running|has 4 machines/)
  }
  process.kill(Number(/kill -9 (\d+) +# m1/.exec(started.output)[1]), 'SIGKILL')
  await untilPrinted(/m1 has ended[\s\S]*-m1 has been down[\s\S]*at full strength/)
  const { machines } = JSON.parse(await shardctl('machines', '--json'))
  const running = machines.map(
    ({ replicas }) => replicas.filter(({ order }) => order === 'run').length,
  )
  assert.equal(running, [0, 3, 3, 3])
  assert.is(await shardctl('get', 'colour'), 'blue')
  await started.kill('SIGINT')
  assert.is(await started.gone(), 0)
  assert.equal(processes.filter(isRunning), [])
  assert.is(await run(new Child('reset'), 'reset').gone(), 0)
  assert.not.ok(existsSync(data))
})

test.run()
