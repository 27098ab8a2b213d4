import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { suite } from 'uvu'
import { ServiceState, STALL_MS } from '../../../ops/shardctl/backup/service-state.ts'

const test = suite('the state of the scheduled backup')

test('a stall lasts while it is repeated, and ends without a cut, but not after a failure', () => {
  mock.timers.enable({ apis: ['setTimeout'] })
  const states = []
  const service = new ServiceState(({ state }) => states.push(state))
  for (const _ of [1, 2]) {
    service.onObstacle('no response')
    mock.timers.tick(STALL_MS - 1)
  }
  assert.deepEqual(states, ['stalled', 'stalled'])
  mock.timers.tick(1)
  service.onCut()
  service.onObstacle('no response')
  mock.timers.tick(STALL_MS)
  service.onObstacle('no response')
  service.stop()
  mock.timers.tick(STALL_MS)
  mock.timers.reset()
  assert.deepEqual(states.slice(2), ['starting', 'running', 'stalled', 'running', 'stalled'])
})

test.run()
