// A store that was copied as a file needs the log behind it, as a snapshot does.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DirectedGroup } from '../../support/core/directed-group.ts'
import { ALL } from '../../support/storage/both-stores.ts'
import { TinyStore } from '../../support/storage/tiny-store.ts'

const test = suite('the log behind a copied store')
const RETAINED = 10
const COPIED = { startedAt: 0, chunks: 3, bytes: 300 }

function write(group: DirectedGroup, leader: number, count: number): void {
  for (let done = 0; done < count; done++) {
    group.request(leader, 'x')
    group.settle([0, 1])
  }
}

/** Replica 2 has the store of replica 0, which has decided 50 slots since. */
function overtaken(): { group: DirectedGroup; start: () => void } {
  const group = new DirectedGroup(3, { retainedSlots: RETAINED })
  group.campaign(0)
  group.settle()
  write(group, 0, 50)
  group.step(0, { type: 'lent', replica: 2 })
  const store = new TinyStore()
  const filling = store.beginReplacement()
  filling.put([...group.life(0).store.range(ALL)])
  filling.commit()
  write(group, 0, 50)
  const start = (): void => {
    group.step(0, { type: 'lent', replica: 2, copied: COPIED })
    const { decided } = group.status(0).slots
    group.startOnCopy(2, store, { ...COPIED, from: 0, decided })
    group.step(2, { type: 'tick' })
  }
  return { group, start }
}

/** No snapshot but the copy itself. */
function assertLevelByTheLog(group: DirectedGroup): void {
  const told = group.told.flatMap(({ events }) => events)
  const snapshots = told.flatMap(event => ('chunks' in event ? [[event.type, event.bytes]] : []))
  assert.equal(snapshots, [
    ['snapshotSent', COPIED.bytes],
    ['snapshotInstalled', COPIED.bytes],
  ])
  assert.is(group.life(2).machine.log, 'x'.repeat(100))
}

test('the donor keeps its log exactly as long as its store is being copied', () => {
  const { group, start } = overtaken()
  for (let turn = 0; turn < 4; turn++) {
    group.pass(4_000, [0, 1])
    group.step(0, { type: 'lent', replica: 2 })
    assert.ok(group.status(0).log.entries >= 50)
  }
  start()
  group.pass(1_000)
  assertLevelByTheLog(group)
  group.pass(11_000)
  assert.ok(group.status(0).log.entries <= RETAINED)
})

test('the log is fetched from the donor, though another replica leads by then', () => {
  const { group, start } = overtaken()
  group.step(0, { type: 'handOver' })
  group.pass(100, [0, 1])
  assert.is(group.status(1).role, 'leader')
  start()
  group.request(1, '')
  group.pass(1_000)
  assertLevelByTheLog(group)
})

test('a copied store confers no vote', () => {
  const { group, start } = overtaken()
  start()
  assert.is(group.status(2).role, 'stranger')
})

test.run()
