// A long log is replayed in slices, between which the other replicas of the process run.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { APPLY_SLICE_COMMANDS } from '../../../server/base/limits.ts'
import { SLICE_RECORDS } from '../../../server/base/sliced.ts'
import { encodeBatch } from '../../../server/paxos/batch.ts'
import { recoverInSlices } from '../../../server/paxos/recovery.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { AppendMachine } from '../../support/core/directed-group.ts'
import { createRig, turns } from '../../support/core/driver-rig.ts'
import { TinyStore } from '../../support/storage/tiny-store.ts'

const test = suite('replay')
const SLOTS = 5 * APPLY_SLICE_COMMANDS
const value = encodeBatch({ wallMs: 1, commands: [Buffer.from('x')] })
const records = Array.from({ length: SLOTS }, (_, at) => ({ type: 'learn', slot: at + 1, value }))

function start() {
  const store = new TinyStore()
  const core = createReplica({
    ...{ gid: 1, self: { replica: 0, incarnation: 'a' }, peers: [0], nowMicros: 0 },
    ...{ settings: DEFAULT_SETTINGS, random: Math.random, machine: new AppendMachine() },
    ...{ store, records, defersReplay: true },
  })
  return { store, core, rig: createRig({ replay: () => core.replay() }) }
}

test('records are read, and put into the log, in slices', () => {
  assert.is([...recoverInSlices(records, 0)].length, 2 * Math.floor(SLOTS / SLICE_RECORDS))
})

test('a driver applies one slice per turn, and takes its first step after the last', async () => {
  const { core, rig } = start()
  for (let applied = 0; applied < SLOTS; applied += APPLY_SLICE_COMMANDS) {
    assert.equal([core.applied, rig.steps.length], [applied, 0])
    await nextTurn()
  }
  await rig.driver.replayed
  assert.equal([core.applied, rig.steps.length], [SLOTS, 0])
  await nextTurn()
  assert.is(rig.steps.length, 1)
})

test('a replay waits for a backlogged store', async () => {
  const { store, core, rig } = start()
  store.isBacklogged = true
  await turns()
  assert.is(core.applied, 0)
  store.isBacklogged = false
  await rig.driver.replayed
  assert.is(core.applied, SLOTS)
})

test('an abort ends a replay', async () => {
  const { core, rig } = start()
  await nextTurn()
  rig.driver.abort()
  await rig.driver.replayed
  await turns()
  assert.is(core.applied, APPLY_SLICE_COMMANDS)
})

test.run()
