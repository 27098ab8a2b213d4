// The epoch of a configuration as a floor for versions.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { nextEpoch } from '../../../../server/shardmaster/config/epoch.ts'
import { DirectedShards } from '../../../support/core/directed-shards.ts'

const test = suite('epoch')
const NOW = 1_700_000_000_000
const epoch = nextEpoch(0, NOW)

function versionOfPut(shards, gid, key) {
  const id = shards.put(gid, key, 'x')
  shards.settle()
  return shards.replies.get(id).version
}

test('an epoch rises whatever the clock says, and leaves room for versions', () => {
  for (const wallMs of [0, NOW - 1, NOW, NOW + 1, 1e18]) {
    assert.ok(nextEpoch(epoch, wallMs) >= epoch + 1_000)
    assert.ok(nextEpoch(epoch, wallMs) <= 2 ** 52)
  }
})

test('versions continue above the epoch, also after a restart and a move', () => {
  const shards = new DirectedShards(2)
  shards.configure(1, 1, 2, 0)
  shards.settle()
  assert.is(versionOfPut(shards, 1, 'd'), 1)
  Object.assign(shards.configure(1, 1, 2, 0), { epoch })
  shards.settle()
  assert.is(versionOfPut(shards, 1, 'd'), epoch + 1)
  shards.flush(2)
  shards.restart(2)
  shards.configure(2, 1, 2, 2)
  shards.pass(500)
  assert.is(versionOfPut(shards, 2, 'd'), epoch + 2)
  assert.is(versionOfPut(shards, 2, 'g'), epoch + 1)
})

test.run()
