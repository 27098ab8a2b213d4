// When an agent starts and stops the backup's process, and what it reports.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { BackupRunner } from '../../../../ops/machine/agent/backup-runner.ts'
import { SCHEDULE } from '../../../server/shardmaster/fleet/agents.ts'

const test = suite("an agent's backup")
const PLAN = { schedule: SCHEDULE, pausedBy: null, revision: 1, changedAt: 0 }

function rig(first = {}) {
  const started = []
  let nowMs = 0
  let orders = { plan: PLAN, isHost: true, isConfirmed: true, ...first }
  const runner = new BackupRunner(
    ({ mode }, onExit) => {
      const process = { mode, onExit, answer: null, isStopped: false }
      started.push(process)
      return {
        inquiry: { isOffered: true, ask: async () => process.answer },
        stop: async () => void Object.assign(process, { isStopped: true }),
      }
    },
    () => nowMs,
  )
  /** Resolves to the reported state, and the modes of the running processes. */
  const tick = async ({ answer, seconds = 1, ...changes } = {}) => {
    if (answer) started.at(-1).answer = answer
    orders = { ...orders, ...changes }
    nowMs += 1000 * seconds
    await runner.follow(orders)
    const running = started.filter(({ isStopped }) => !isStopped).map(({ mode }) => mode)
    return [runner.standing?.state ?? 'none', ...running].join(' ')
  }
  return { runner, started, tick }
}

test('saved orders start no backup, but one that runs needs no shardmaster', async () => {
  const { tick } = rig({ isConfirmed: false })
  assert.is(await tick(), 'checking')
  assert.is(await tick({ isConfirmed: true }), 'checking run')
  assert.is(await tick({ answer: { state: 'running' }, isConfirmed: false }), 'running run')
  assert.is(await tick({ plan: null }), 'none')
})

test('another machine checks the bucket once an hour, and takes over at once', async () => {
  const { tick } = rig({ isHost: false })
  assert.is(await tick(), 'checking check')
  assert.is(await tick({ answer: { state: 'ready' } }), 'ready')
  assert.is(await tick({ seconds: 3_599 }), 'ready')
  assert.is(await tick(), 'ready check')
  assert.is(await tick({ isHost: true }), 'ready run')
})

test('a repeated command keeps the chain and retries a failure, and a change restarts', async () => {
  const { runner, started, tick } = rig()
  await tick()
  await tick({ answer: { state: 'running' } })
  await tick({ plan: { ...PLAN, revision: 2 } })
  assert.equal([runner.standing, started.length], [{ revision: 2, state: 'running' }, 1])
  const changed = { ...PLAN, schedule: { ...SCHEDULE, keepMs: 0 }, revision: 3 }
  assert.equal([await tick({ plan: changed }), started.length], ['checking run', 2])
  assert.is(await tick({ answer: { state: 'failed', problem: 'denied' } }), 'failed')
  assert.is(await tick({ plan: { ...changed, revision: 4 } }), 'checking run')
})

test('a machine that can list the bucket but not write waits ever longer to offer itself', async () => {
  const { tick } = rig()
  for (const seconds of [10, 20, 40]) {
    await tick({ isHost: true })
    await tick({ answer: { state: 'failed', problem: 'denied' } })
    assert.is(await tick({ isHost: false }), 'failed')
    assert.is(await tick({ seconds: seconds - 1 }), 'failed')
    assert.is(await tick(), 'failed check')
    assert.is(await tick({ answer: { state: 'ready' } }), 'ready')
  }
})

test('a crash is a failure, and a cause is reported without what it quotes', async () => {
  const { runner, started, tick } = rig()
  await tick()
  started[0].onExit()
  assert.match(runner.standing.problem, 'has ended')
  await tick()
  assert.is(await tick({ seconds: 5 }), 'failed run')
  await tick({ answer: { state: 'stalled', problem: 'no response from http://me:pw@proxy' } })
  assert.is(runner.standing.problem, 'no response from http://…@proxy')
})

test.run()
