import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { abandonRestore, restoreCluster } from '../../../../ops/procedures/restore/whole-cluster.ts'
import { BATCH_BYTES } from '../../../../server/shardkv/restore/batch.ts'
import { del, put, stateOf } from '../../../support/backup-files.ts'
import { KEYS } from '../../../support/core/directed-shards.ts'
import { RestoreRig } from '../../../support/core/restore-rig.ts'

const test = suite('restore of a cluster')

const FEW = KEYS.map(key => put(key, 'old'))
/** Two batches for each group; the second changes what the first has loaded. */
const MANY = [
  ...FEW,
  ...Array.from({ length: 1000 }, (_, n) => put(`${KEYS[n % 4]}${n}`, String(n))),
  ...['d', 'g'].map(key => put(key, Buffer.alloc(BATCH_BYTES))),
  put('d', 'new'),
  del('g'),
]
const get = key => ({ type: 'get', key, consistency: 'linearizable' })
const session = { client: 'c', number: 1, acked: 0 }
const item = {
  key: 'd',
  write: { op: 'put', value: Buffer.from('x') },
  condition: { type: 'none' },
}

async function halfRestored() {
  const rig = new RestoreRig()
  const source = rig.sourceOf(MANY)
  await rig.crashAfter(3, () => restoreCluster(rig, source))
  assert.ok(rig.held(1, 0) > 0)
  return { rig, source }
}

test('after a crash of everything at any step a restore resumes, and sends no record twice', async () => {
  for (let steps = 1; steps <= 5; steps++) {
    const rig = new RestoreRig()
    const source = rig.sourceOf(MANY)
    assert.ok(await rig.crashAfter(steps, () => restoreCluster(rig, source)))
    rig.flush(1)
    for (const gid of rig.gids) rig.restart(gid)
    assert.equal((await restoreCluster(rig, source)).isResumed, true)
    assert.deepEqual(rig.contents(), await stateOf(source))
    assert.equal(rig.batches.length, 4)
    await assert.rejects(restoreCluster(rig, source), /already been restored/)
  }
})

test('a group below cluster version 7 is given no rows that need it', async () => {
  const rig = new RestoreRig(6)
  const source = { ...rig.sourceOf(FEW), needsVersion7: true }
  await assert.rejects(restoreCluster(rig, source), /group 1 is below that: see shardctl upgrade/)
  assert.equal(rig.latest.restore, undefined)
})

test('every kind of request is refused until the restore is finished', async () => {
  const { rig } = await halfRestored()
  rig.restart(1)
  for (const request of [
    get('d'),
    { ...get('d'), consistency: 'stale' },
    { type: 'gets', keys: ['d', 'e'] },
    { type: 'write', ...item, session },
    { type: 'writes', ...session, writes: [{ ...item, number: 1 }] },
    { type: 'atomic', session, items: [item] },
    { type: 'changes', gid: 1, after: [], isPatient: false },
    {
      type: 'snapshot',
      gid: 1,
      reader: 'r',
      step: {
        op: 'poll',
        selection: { type: 'keys', keys: [['d', true]] },
        after: null,
        pauseMs: 0,
      },
    },
  ]) {
    assert.equal(rig.ask(1, request).type, 'restoring', request.type)
  }
  assert.equal(rig.list(1).type, 'restoring')
})

test('a write or transaction that was proposed before the group closed has no effect', async () => {
  const { rig, source } = await halfRestored()
  const late = { ...item, key: 'd-late' }
  const txn = { ...session, number: 2, fingerprint: 1, home: 0 }
  const task = { type: 'decide', shard: 0, txn, items: [late], others: [], failure: null }
  rig.decide(
    1,
    { type: 'write', request: { type: 'write', ...late, session } },
    { type: 'task', task, time: 0 },
  )
  await restoreCluster(rig, source)
  assert.equal(rig.contents()['d-late'], undefined)
})

test('no shard moves and no other backup is restored meanwhile, but addresses may change', async () => {
  const { rig, source } = await halfRestored()
  for (const change of [
    { op: 'join', gid: 3, servers: ['http://group-3:1'] },
    { op: 'leave', gid: 2 },
    { op: 'move', shard: 0, gid: 2 },
    { op: 'moves', moves: [{ shard: 0, gid: 2 }], pin: null },
    { op: 'restore', step: 'begin', backup: source.id, version: 0 },
  ]) {
    await assert.rejects(rig.change(change), /restore is in progress/)
  }
  await assert.rejects(restoreCluster(rig, rig.sourceOf(FEW, 'b')), /another backup/)
  await rig.change({ op: 'address', gid: 1, servers: ['http://group-1:2'] })
  rig.settle()
  assert.equal(rig.read(1, 'd'), 'restoring')
})

test('late duplicates of batches change nothing, during the restore or after it', async () => {
  const rig = new RestoreRig()
  const source = rig.sourceOf(['1', '2', '3'].map(fill => put('d', fill.repeat(BATCH_BYTES))))
  rig.onStep = () => {
    for (const batch of rig.batches.toReversed()) rig.ask(batch.gid, batch)
  }
  await restoreCluster(rig, source)
  rig.settle()
  const [first, , last] = rig.batches
  rig.ask(1, { ...first, after: last.upTo, upTo: last.upTo + 1 })
  assert.deepEqual(rig.contents(), await stateOf(source))
})

test('a cluster with keys is refused without being closed', async () => {
  const rig = new RestoreRig()
  rig.put(2, 'g', 'mine')
  await assert.rejects(restoreCluster(rig, rig.sourceOf(FEW)), /not empty \(group 2 has keys/)
  assert.deepEqual([rig.latest.num, rig.contents()], [1, { g: 'mine' }])
})

test('a key written just before its group closed stops the restore, and stays', async () => {
  const [batch] = (await halfRestored()).rig.batches
  const rig = new RestoreRig()
  const source = rig.sourceOf(FEW)
  await rig.crashAfter(1, () => restoreCluster(rig, source))
  rig.put(1, 'd', 'mine')
  rig.settle()
  assert.equal(rig.ask(1, batch).status.position, 0)
  await assert.rejects(restoreCluster(rig, source), /not empty/)
  assert.deepEqual(rig.contents(), { d: 'mine' })
})

test('nothing of an abandoned restore is ever served, also if its shards move at once', async () => {
  const { rig, source } = await halfRestored()
  await abandonRestore(rig)
  await assert.rejects(
    rig.change({ op: 'restore', step: 'finish', backup: source.id, version: 0 }),
    /no restore/,
  )
  await rig.change({ op: 'leave', gid: 1 })
  for (let turn = 0; turn < 40; turn++) {
    if (turn === 4) rig.restart(1)
    rig.tell(1)
    rig.sync(1)
    if (rig.adopted(1) === rig.latest.num) assert.equal(rig.held(1, 0) + rig.held(1, 1), 0)
    rig.settle([2])
    rig.deliver()
    for (const gid of rig.gids) assert.deepEqual(rig.list(gid).entries ?? [], [])
  }
  rig.pass(2_000)
  assert.deepEqual(rig.contents(), {})
  await restoreCluster(rig, rig.sourceOf([put('d', 'other')], 'b'))
  assert.deepEqual(rig.contents(), { d: 'other' })
})

test('shards that a recovery has suspended are discarded too', async () => {
  const { rig } = await halfRestored()
  await abandonRestore(rig)
  rig.tell(1)
  rig.decide(1, { type: 'recovery', step: { type: 'begin', config: rig.latest.num + 1, epoch: 1 } })
  rig.pass(500)
  assert.deepEqual([rig.held(1, 0), rig.held(1, 1)], [0, 0])
})

test('a shard too large to be counted exactly is discarded to its last key', async () => {
  const rig = new RestoreRig()
  const source = rig.sourceOf(
    Array.from({ length: 12_000 }, (_, n) => put(`d${n}`, '', n % 9 ? undefined : 1e6)),
  )
  await rig.crashAfter(7, () => restoreCluster(rig, source))
  await abandonRestore(rig)
  rig.pass(2_000)
  assert.deepEqual([rig.contents(), rig.held(1, 0)], [{}, 0])
})

test('a restore waits for shards that are still moving', async () => {
  const rig = new RestoreRig()
  rig.configure(2, 2, 1, 1)
  const source = rig.sourceOf(FEW)
  await restoreCluster(rig, source)
  assert.deepEqual(rig.contents(), await stateOf(source))
})

test('a group that has lost batches keeps the restore from finishing', async () => {
  const rig = new RestoreRig()
  const source = rig.sourceOf(FEW)
  rig.onStep = () => {
    if (rig.batches.length !== 2) return
    const life = rig.life(1)
    life.durable = life.records.findLastIndex(
      ({ value }) => value && Buffer.from(value).includes('old'),
    )
    rig.restart(1)
  }
  await assert.rejects(restoreCluster(rig, source), /group 1 is not where/)
  rig.onStep = () => undefined
  await restoreCluster(rig, source)
  assert.deepEqual(rig.contents(), await stateOf(source))
})

test('versions are far above those of the backup, also with a clock that is behind', async () => {
  for (const version of [500, 3e15]) {
    const rig = new RestoreRig()
    const source = rig.sourceOf([put('d', '1')])
    await restoreCluster(rig, { ...source, cut: { ...source.cut, version } })
    rig.settle()
    assert.ok(rig.ask(1, get('d')).version > version + 1e12)
    assert.ok(rig.ask(2, { type: 'write', ...item, key: 'g', session }).version > version + 1e12)
  }
})

test('time since the cut counts against TTLs, and expired keys stay gone', async () => {
  const rig = new RestoreRig()
  const source = rig.sourceOf([
    ...FEW,
    put('d', 'x', 63_000),
    put('e', 'x', 59_000),
    put('f', 'x', 0),
  ])
  rig.wallMs += 60_000
  await restoreCluster(rig, source)
  rig.settle()
  assert.equal(rig.ask(1, get('d')).ttlMs, source.cut.at + 63_000 - rig.wallMs)
  assert.deepEqual(rig.contents(), { d: 'x', g: 'old' })
  rig.pass(3_000)
  assert.deepEqual(rig.contents(), { g: 'old' })
})

test.run()
