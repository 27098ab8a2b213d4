import '../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Turns } from '../../../server/node/turns.ts'
import { systemClock } from '../../../server/process/clock.ts'
import { BEAT, createRig, PEER, RECORD, turns } from '../../support/core/driver-rig.ts'
import { until } from '../../support/network/peer-node.ts'

const test = suite('the replicas of one process')
const SENDS = [{ to: [PEER], message: BEAT }]
const SEND = 'send heartbeat to 1'

function createPair() {
  const [effects, awaited] = [[], []]
  const flushLog = (_, isAwaited: boolean) => awaited.push(isAwaited)
  const shared = { turns: new Turns(systemClock), effects, flushLog }
  return { effects, awaited, rigs: [createRig(shared), createRig(shared)] }
}

test('all step before any message is written, and their logs come last', async () => {
  const { effects, awaited, rigs } = createPair()
  for (const rig of rigs)
    rig.answer = () => ({ records: [RECORD], sends: SENDS, isAwaited: rig === rigs[0] })
  await turns()
  const [step, write] = [
    ['append 6@7', SEND],
    ['flush sends', 'flush log'],
  ]
  assert.equal(
    [effects, awaited],
    [
      [...step, ...step, ...write, ...write],
      [true, false],
    ],
  )
})

test('one that is aborted after its step writes no log, and its neighbour does', async () => {
  const { awaited, rigs } = createPair()
  rigs[0].answer = () => ({ records: [RECORD], isAwaited: true })
  rigs[1].answer = () => {
    rigs[0].driver.abort()
    return { records: [RECORD] }
  }
  await turns()
  assert.equal(awaited, [false])
})

test('equal deadlines are met in one turn, and a later one also after the neighbour has ended', async () => {
  const { effects, rigs } = createPair()
  const first = systemClock.now().micros + 50_000
  for (const rig of rigs)
    rig.answer = (_, { micros }) =>
      micros < first ? { wakeAt: first } : { sends: SENDS, wakeAt: micros + 50_000 }
  await until(() => effects.includes(SEND), 'the first deadline')
  assert.equal(effects.slice(-4), [SEND, SEND, 'flush sends', 'flush sends'])
  rigs[0].driver.abort()
  await until(() => rigs[1].steps.length === 3, 'the second deadline')
  rigs[1].driver.abort()
})

test.run()
