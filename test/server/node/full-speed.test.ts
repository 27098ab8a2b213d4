// A replica that takes writes faster than its store flushes them, as in an import.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { APPLY_SLICE_BYTES } from '../../../server/base/limits.ts'
import { Driver } from '../../../server/node/driver.ts'
import { DEFAULT_SETTINGS } from '../../../server/paxos/settings.ts'
import { systemClock } from '../../../server/process/clock.ts'
import { createReplica } from '../../../server/replica/replica.ts'
import { openLmdbStore } from '../../../server/storage/lmdb/lmdb-store.ts'
import { AppendMachine } from '../../support/core/directed-group.ts'
import { until } from '../../support/storage/wal-run.ts'

const test = suite('writes at full speed')
const WRITES = 12
const nothing = () => undefined

class ImportMachine extends AppendMachine {
  applied = 0

  override apply(command, _, transaction) {
    transaction.put(`key ${this.applied++}`, command.rest())
    return { type: 'ok' }
  }
}

function hostOn(store, machine) {
  const replica = createReplica({
    ...{ gid: 1, self: { replica: 0, incarnation: 'a' }, peers: [0], nowMicros: 0 },
    ...{ settings: DEFAULT_SETTINGS, random: Math.random, machine, store, records: [] },
  })
  return new Driver({
    ...{ replica, store, log: null, clock: systemClock, appliedSlot: () => replica.applied },
    ...{
      transport: { send: nothing, flush: nothing },
      onEvents: nothing,
      onFatal: assert.unreachable,
    },
  })
}

test('a turn applies one slice, and the event loop runs while the store catches up', async () => {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'import-'))
  const limits = { flushBytes: APPLY_SLICE_BYTES, layerBytesMax: 2 * APPLY_SLICE_BYTES }
  const store = await openLmdbStore(dir, { ...limits, onFailure: assert.unreachable })
  const machine = new ImportMachine()
  const driver = hostOn(store, machine)
  try {
    await until(() => driver.status().isReady)
    const replies = []
    for (let left = WRITES; left > 0; left--)
      driver.submit('x'.repeat(APPLY_SLICE_BYTES), ({ type }) => replies.push(type))
    let pausedTurns = 0
    while (replies.length < WRITES) {
      const before = machine.applied
      await nextTurn()
      assert.ok(machine.applied - before <= 1)
      assert.ok(store.layerBytes < 3 * limits.layerBytesMax)
      if (store.isBacklogged) pausedTurns += 1
    }
    assert.equal(replies, Array(WRITES).fill('ok'))
    assert.ok(pausedTurns > 0)
  } finally {
    driver.abort()
    await store.close()
    fs.rmSync(dir, { recursive: true })
  }
})

test.run()
