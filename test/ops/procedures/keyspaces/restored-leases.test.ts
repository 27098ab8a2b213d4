// Whose leases a keyspace has after its restore: its own, or the backup's.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { restoreInto } from '../../../../ops/procedures/keyspaces/keyspace-restore.ts'
import { Loader } from '../../../../ops/procedures/keyspaces/loader.ts'
import { probe } from '../../../../server/shardkv/restore/batch.ts'
import { DirectedKeyspace, put } from '../../../support/core/directed-keyspace.ts'

const test = suite('the leases of a restored keyspace')

const saved = {
  leases: new Map([[1n, 60]]),
  async *pages() {
    const common = { value: Buffer.from('saved'), createRevision: 2, modRevision: 2, version: 1 }
    yield [
      { ...common, key: 'data', lease: 0n },
      { ...common, key: 'lock/1', lease: 1n },
    ]
  },
}

function restore(space: DirectedKeyspace, more: object, throttle?: () => Promise<void>) {
  const environment = {
    nowMs: () => 0,
    sleep: async (ms: number) => space.shards.pass(ms),
    randomId: () => 1,
  }
  const client = { id: 1, environment, call: async call => space.call(call) }
  const loader = new Loader({ name: 'default', client, timeoutMs: 1_000, throttle })
  const plan = { replaces: true, asOf: 1, revision: 0, knowsLeases: true, canKeepLeases: true }
  return restoreInto(loader, saved, { ...plan, ...more }, { onClearing() {}, onProgress() {} })
}

function lock(space: DirectedKeyspace): void {
  space.call({ type: 'grant', lease: 2n, seconds: 60 })
  space.write(put('lock/2', 'held', 2n))
}

function stateOf(space: DirectedKeyspace): string {
  const keys = space.page({ from: '', to: '' }).entries.map(({ key }) => key)
  return `${keys} ${space.call({ type: 'leases', from: null }).leases}`
}

test("only a keyspace that neither has leases nor knows the backup's gets them, also on a repetition", async () => {
  const cases = [
    { isLocked: true, knowsLeases: true, state: 'data,lock/2 2' },
    { isLocked: true, knowsLeases: false, state: 'data,lock/2 2' },
    { isLocked: false, knowsLeases: true, state: 'data ' },
    { isLocked: false, knowsLeases: false, state: 'data,lock/1 1' },
  ]
  for (const { isLocked, knowsLeases, state } of cases) {
    for (const isInterrupted of [false, true]) {
      const space = new DirectedKeyspace()
      if (isLocked) lock(space)
      const interrupt = () => Promise.reject(new Error('interrupted'))
      if (isInterrupted) await assert.rejects(restore(space, { knowsLeases }, interrupt), /interr/)
      // A repetition finds the keyspace that the first attempt has created.
      await restore(space, { knowsLeases: knowsLeases || isInterrupted })
      assert.equal(stateOf(space), state, JSON.stringify({ isLocked, knowsLeases, isInterrupted }))
    }
  }
})

test('below cluster version 7 a restore in place is refused while the keyspace has leases', async () => {
  const space = new DirectedKeyspace(6)
  const plan = { canKeepLeases: false }
  lock(space)
  const refusal = /has 1 lease, .* cluster version 7 on: see shardctl upgrade/
  await assert.rejects(restore(space, plan), refusal)
  assert.equal(stateOf(space), 'lock/2 2')
  space.call({ type: 'revoke', lease: 2n })
  await restore(space, plan)
  assert.equal(stateOf(space), 'data ')
})

test('a group says that it keeps leases only from cluster version 7 on', () => {
  const answers = [6, 7].map(version => {
    const { shards } = new DirectedKeyspace(version)
    const id = shards.request(1, { type: 'restore', gid: 1, ...probe(0) })
    shards.pass(100)
    return shards.replies.get(id).status.keepsLeases
  })
  assert.deepEqual(answers, [undefined, true])
})

test.run()
