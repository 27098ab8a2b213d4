import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { shardRecordKey } from '../../../server/shardkv/layout.ts'
import { ABSENT, encodeShard } from '../../../server/shardkv/shard.ts'
import { MemoryStore } from '../../../server/storage/memory.ts'
import { World } from '../world.ts'
import { Ledger } from './ledger.ts'
import { hasAny } from './recoveries.ts'

const test = suite("the operator's ledger")

/** A key is put at version 1 and deleted at 2, and is there again after a recovery. */
function readDeletedKey(survivorVersion) {
  const ledger = new Ledger(new World())
  const [entry] = ledger.begin([{ key: 'k', shard: 0, ttlMs: undefined }])
  entry.deletion = ledger.newEffect()
  for (const [index, effect] of [entry.put, entry.deletion].entries()) {
    ledger.confirm(effect)
    ledger.onVersion(entry, effect, index + 1)
  }
  const store = new MemoryStore()
  const record = encodeShard({ ...ABSENT, phase: 'serving', version: survivorVersion })
  store.transact(transaction => transaction.put(shardRecordKey(0), record))
  ledger.allowLoss([0], hasAny([{ store }]))
  ledger.onRead(entry, 1, 1)
}

test('a recovery may lose a delete only if the survivor had not applied it', () => {
  assert.not.throws(() => readDeletedKey(0))
  assert.throws(() => readDeletedKey(2), /lost without a preview: delete of k/)
})

test.run()
