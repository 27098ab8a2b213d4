import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { encodeBatch } from '../../../server/paxos/batch.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'
import { AppendMachine } from '../../support/core/directed-group.ts'

const test = suite('the undecided tail in a forced recovery')
const members = [0, 1, 2].map(replica => ({ replica, incarnation: 'a' }))
const FORMED = { type: 'formed', formation: { id: 'test', members } }
const TICKET = {
  formation: 'test+1.0',
  rules: 0,
  prelude: Buffer.from('<'),
  command: Buffer.from('>'),
}

/** Slot 1 alone is known to be decided. */
function accepted(slot, letter, round = 1) {
  const value = encodeBatch({ wallMs: 0, commands: [Buffer.from(letter)] })
  return { type: 'accept', slot, value, ballot: { round, ...members[1] }, decided: 1 }
}

function recover(records, recovery = null) {
  const machine = new AppendMachine(() => null)
  machine.omitsUndecided = command => String(command) === 'x'
  const core = createReplica({
    ...{ gid: 1, self: { replica: 0, incarnation: 'b' }, peers: [0, 1, 2], nowMicros: 0 },
    ...{ settings: { ...DEFAULT_SETTINGS, membersWindow: 2 }, random: () => 0.5 },
    ...{
      store: new MemoryStore(),
      records: [FORMED, ...records],
      machine,
      recovery,
      isForcedRecovery: true,
    },
  })
  return { written: core.step({ micros: 0, wallMs: 0 }, []).records, log: machine.log }
}

test('the prelude runs between the decided commands and the undecided ones', () => {
  assert.is(recover([accepted(1, 'a'), accepted(2, 'b'), accepted(3, 'c')], TICKET).log, 'a<bc>')
  assert.is(recover([accepted(1, 'a')], TICKET).log, 'a>')
})

test('nothing after a gap is applied, wherever a crash interrupts the recovery', () => {
  const records = [accepted(1, 'a'), accepted(2, 'b'), accepted(4, 'd'), accepted(5, 'e')]
  const { written } = recover(records)
  for (let kept = 0; kept <= written.length; kept++) {
    assert.is(recover([...records, ...written.slice(0, kept)]).log, 'ab', `${kept} records kept`)
  }
})

test("a later leader's entries are not applied on top of those that it may have replaced", () => {
  assert.is(recover([accepted(1, 'a'), accepted(2, 'b'), accepted(3, 'c', 2)]).log, 'ab')
  assert.is(recover([accepted(1, 'a'), accepted(3, 'c'), accepted(2, 'b', 2)]).log, 'abc')
})

test('a state machine can have undecided commands omitted', () => {
  assert.is(recover([accepted(1, 'x'), accepted(2, 'x'), accepted(3, 'c')]).log, 'xc')
})

test.run()
