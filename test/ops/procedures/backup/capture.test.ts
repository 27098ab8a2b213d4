import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { holdersOf } from '../../../../ops/procedures/backup/capture/holders.ts'
import { FENCE_MS_MAX } from '../../../../server/shardkv/backup/protocol.ts'
import { encodeShardTable } from '../../../../server/shardkv/backup/shard-table.ts'
import { DEFAULT_SHARDKV_SETTINGS } from '../../../../server/shardkv/settings.ts'
import { ABSENT } from '../../../../server/shardkv/shard.ts'
import { GroupState } from '../../../../server/shardkv/state.ts'
import { Scenario } from '../../../simulation/backup/scenario.ts'

const test = suite('taking a backup, in virtual time')

const HOUR = 3_600_000
const SMALL_JOURNAL = { shardkv: { ...DEFAULT_SHARDKV_SETTINGS, journalBytes: 8_000 } }
const put = (value: string, more = {}) => ({ op: 'put', value: Buffer.from(value), ...more })
const failureOf = (cut: Promise<unknown>) =>
  cut.then(
    () => 'no failure',
    error => error.message,
  )

/** Key without its shard → value, and the hours of its TTL. */
function listed({ contents }) {
  const entries = [...contents].map(([key, { value, ttlMs }]) => {
    return [key.slice(1), ttlMs === null ? value : `${value} ${Math.round(ttlMs / HOUR)}h`]
  })
  return Object.fromEntries(entries)
}

function scenario(name: string, script: (s: Scenario) => Promise<void>, options = {}) {
  test(name, () => Scenario.play(options, script))
}

/** At the group's leader, whichever replica that is. */
function step(s: Scenario, gid: number, step) {
  const { address } = s.cluster.leader(gid)!
  return s.backup().call(address, { type: 'backup', gid, step }, 300)
}

scenario('each cut beside writes and transactions is one read of all keys', async s => {
  s.keepWriting(1)
  s.keepTransferring(1)
  const cutOften = async backup => {
    const cuts = []
    while (cuts.length < 25) cuts.push(await backup.cut())
    return cuts
  }
  const alone = await cutOften(s.backup())
  const together = await Promise.all([cutOften(s.backup()), cutOften(s.backup())])
  assert.is(await s.anomalyIn([...alone, ...together.flat()]), null)
  assert.ok(s.count('locked writes') > 0)
  assert.equal([s.failed, s.count('fence: fenced')], [0, 2 * 75])
})

scenario('a cut whose fence has expired is repeated', async s => {
  s.keepWriting(5)
  s.keepTransferring(5)
  await s.tasks.sleep(200)
  let stalls = 1
  const before = ({ gid, step }) =>
    step.op === 'fence' && gid === 2 && stalls-- > 0 && s.tasks.sleep(500)
  assert.is(await s.anomalyIn([await s.backup({ before }).cut()]), null)
  assert.is(s.count('release: resumed writes before the cut was complete'), 1)
})

scenario(
  'a committed transaction is in the backup before its participant has applied it',
  async s => {
    const [home, other] = [1, 2].sort((a, b) => s.shardOf(a) - s.shardOf(b))
    const key = (name: string) => s.keyOf(other, name)
    for (const name of ['sum', 'kept', 'deleted', 'checked'])
      await s.write(key(name), put('5', { ttlMs: HOUR }))
    for (const node of s.cluster.group(other)) {
      const deliver = node.deliver.bind(node)
      node.deliver = input => {
        if (input.message?.task?.type !== 'finish') deliver(input)
      }
    }
    await s.transact({
      [s.keyOf(home, 'home')]: put('new'),
      [key('sum')]: { op: 'add', value: Buffer.from('2') },
      [key('kept')]: put('new', { keepTtl: true }),
      [key('created')]: put('new', { ttlMs: 3 * HOUR }),
      [key('deleted')]: { op: 'delete' },
      [key('checked')]: null,
    })
    const expected = {
      home: 'new',
      sum: '7 1h',
      kept: 'new 1h',
      created: 'new 3h',
      checked: '5 1h',
    }
    const backup = s.backup()
    assert.equal(listed(await backup.cut()), expected)
    assert.is(s.count('locked writes'), 4)
    await backup.capture.follow(2_000)
    assert.equal(listed(await backup.cut()), expected)
    assert.is(s.count('locked writes'), 4)
  },
)

scenario(
  'later cuts have touches, deletes and expiries, through an election and without a scan',
  async s => {
    for (const name of ['touched', 'deleted']) await s.put(s.keyOf(1, name), 'v')
    await s.write(s.keyOf(1, 'expired'), put('v', { ttlMs: 500 }))
    const backup = s.backup()
    assert.equal(listed(await backup.cut()), { touched: 'v', deleted: 'v', expired: 'v 0h' })
    await backup.capture.follow(100)
    assert.not.ok(backup.capture.hasChanges)
    await s.write(s.keyOf(1, 'touched'), { op: 'touch', ttlMs: 2 * HOUR })
    s.cluster.leader(1)!.crash()
    await s.write(s.keyOf(1, 'deleted'), { op: 'delete' })
    await backup.capture.follow(2_000)
    assert.ok(backup.capture.hasChanges)
    assert.equal(listed(await backup.cut()), { touched: 'v 2h' })
    assert.is(backup.capture.counts.rescans, 0)
  },
)

scenario('a capture that waits minutes for its output continues without a scan', async s => {
  await s.put(s.keyOf(1, 'key'), 'old')
  const backup = s.backup()
  await backup.cut()
  await s.put(s.keyOf(1, 'key'), 'new')
  for (let round = 0; round < 12; round++) {
    await s.tasks.sleep(10_000)
    await backup.capture.keepJournals()
  }
  assert.equal([listed(await backup.cut()), backup.capture.counts.rescans], [{ key: 'new' }, 0])
})

scenario(
  'pages in flight together are applied in the order of their slots, so none is scanned twice',
  async s => {
    let key = ''
    const keys = [0, 1, 2, 3].map(shard => `${String.fromCharCode(shard)}${shard}`)
    for (const one of keys) await s.write(one, put('v', { ttlMs: HOUR }))
    const scanned: number[] = []
    // The first request is served last, after changes to the shards of both.
    const before = async ({ gid, step }) => {
      if (gid !== 1 || !step.scan?.length || scanned.push(step.scan[0][0]) > 1) return
      await s.tasks.sleep(50)
      await s.put(keys[scanned[0]], 'new')
      key = keys[scanned[1]]
      await s.write(key, { op: 'touch', ttlMs: 2 * HOUR })
    }
    const cut = await s.backup({ before }).cut()
    assert.equal([listed(cut)[key.slice(1)], cut.contents.size, scanned.length], ['v 2h', 4, 2])
  },
)

scenario('a shard that moves back and forth is followed without a scan', async s => {
  const [shard, key] = [s.shardOf(1), s.keyOf(1, 'k')]
  await s.put(key, 'v')
  const backup = s.backup()
  await backup.cut()
  for (const [turn, gid] of [2, 1, 2, 1].entries()) {
    await s.write(key, { op: 'touch', ttlMs: (turn + 1) * HOUR })
    await s.change({ op: 'move', shard, gid })
    await s.settled()
  }
  assert.equal(listed(await backup.cut()), { k: 'v 4h' })
  assert.equal(backup.capture.counts, { scannedKeys: 1, changes: 4, rescans: 0, movesFollowed: 4 })
})

scenario(
  'a slow scan finishes beside writes that exceed the journal, and a group that leaves',
  async s => {
    for (let index = 0; index < 60; index++) await s.put(s.keyOf(1, `${index}`), 'x'.repeat(100))
    s.keepWriting(3)
    const backup = s.backup({ scanBytesPerSecond: 2_000 })
    const startedAt = backup.now()
    const leaving = s.tasks.sleep(1_000).then(() => s.change({ op: 'leave', gid: 1 }))
    const [cut] = await Promise.all([backup.cut(), leaving])
    assert.ok(backup.now() - startedAt > 2_900, '6,000 bytes take 3 s')
    assert.is(await s.anomalyIn([cut]), null)
    const { rescans, movesFollowed } = backup.capture.counts
    assert.equal([cut.contents.size, rescans, movesFollowed > 0], [62, 0, true])
  },
  SMALL_JOURNAL,
)

scenario(
  'changes that the journal has discarded cost a scan of that group alone',
  async s => {
    const keys = [s.keyOf(1, 'first'), s.keyOf(1, 'second')]
    for (const key of keys) await s.put(key, 'x'.repeat(1_000))
    const backup = s.backup()
    await backup.cut()
    await s.write(keys[0], { op: 'touch', ttlMs: HOUR })
    for (let turn = 0; turn < 10; turn++) await s.write(keys[1], { op: 'touch', ttlMs: HOUR })
    assert.match(listed(await backup.cut()).first, / 1h$/)
    assert.is(backup.capture.counts.rescans, 2)
    await s.write(keys[0], { op: 'delete' })
    for (let turn = 0; turn < 10; turn++) await s.put(keys[1], 'x'.repeat(1_000))
    assert.equal(Object.keys(listed(await backup.cut())), ['second'])
  },
  SMALL_JOURNAL,
)

scenario(
  'an output that is slower than the writes fails the backup with that cause',
  async s => {
    s.keepWriting(10)
    const backup = s.backup({ write: () => s.tasks.sleep(500), stallMsMax: 1_000 })
    assert.match(
      await failureOf(backup.cut()),
      /^group \d discarded changes .* faster than the backup/,
    )
  },
  { shardkv: { ...DEFAULT_SHARDKV_SETTINGS, journalBytes: 2_000 } },
)

scenario(
  'replicas drop the journal a minute after the last backup',
  async s => {
    const { report } = await step(s, 1, { op: 'track' })
    const from = { slot: report.slot + 1, index: 0 }
    const read = {
      op: 'read',
      epoch: report.epoch,
      from,
      slotMin: 0,
      changeBytes: 1,
      scan: [],
      scanBytes: 1,
    }
    await s.tasks.sleep(59_000)
    assert.is((await step(s, 1, read)).type, 'page')
    await s.tasks.sleep(2_000)
    assert.is((await step(s, 1, read)).type, 'gap')
  },
  { groups: 1, replicas: 1 },
)

scenario('a backup killed before any of its requests blocks no write for a second', async s => {
  s.keepWriting(50)
  const killedAt = new Set()
  for (let allowed = 0, failure = 'killed'; failure === 'killed'; allowed++) {
    let left = allowed
    const before = ({ step }) => {
      if (left-- > 0) return
      killedAt.add(step.op)
      throw new Error('killed')
    }
    failure = await failureOf(s.backup({ before }).cut())
    await s.tasks.sleep(left < 0 && killedAt.has('fence') ? 1_100 : 10)
    assert.ok(s.longestWriteMs(0) < 300 && s.failed === 0, `after ${allowed} requests`)
  }
  assert.equal([...killedAt], ['track', 'read', 'fence', 'release'])
  assert.ok(s.longestWriteMs(0) > 100, 'a fence was left standing')
})

scenario('the longest fence ends within a second, however many others follow it', async s => {
  s.keepWriting(20)
  for (let cut = 0; cut < 20; cut++) {
    await step(s, 1, { op: 'fence', cut: `${cut}`, pauseMs: FENCE_MS_MAX })
    await s.tasks.sleep(100)
  }
  await s.anomalyIn([])
  assert.ok(s.longestWriteMs(0) > 700 && s.longestWriteMs(0) < 1_000)
})

scenario(
  'a fence pauses nobody after its release, or after its leader has stepped down',
  async s => {
    s.keepWriting(20)
    await s.tasks.sleep(300)
    const { now } = s.cluster.world
    await step(s, 1, { op: 'release', cut: 'late', slot: 0 })
    await step(s, 1, { op: 'fence', cut: 'late', pauseMs: FENCE_MS_MAX })
    const { slot } = await step(s, 2, { op: 'fence', cut: 'deposed', pauseMs: FENCE_MS_MAX })
    await s.tasks.sleep(30)
    s.cluster.leader(2)!.handOver()
    await s.tasks.sleep(1_200)
    assert.ok(s.longestWriteMs(now) < 300)
    assert.is((await step(s, 2, { op: 'release', cut: 'deposed', slot })).type, 'refused')
  },
)

scenario(
  'with a group down a backup fails, names it, fences nobody, and can continue later',
  async s => {
    await s.put(s.keyOf(2, 'k'), 'v')
    let fences = 0
    const before = ({ step }) => {
      if (step.op === 'fence') fences += 1
    }
    const backup = s.backup({ before, stallMsMax: 1_000 })
    const leader = s.cluster.leader(2)!
    for (const node of s.cluster.group(2)) if (node !== leader) node.crash()
    assert.match(await failureOf(backup.cut()), /^group 2 (has no leader|does not respond)/)
    leader.crash()
    assert.is(await failureOf(backup.cut()), 'group 2 does not respond (connection refused)')
    assert.is(fences, 0)
    for (const node of s.cluster.group(2)) node.start()
    await s.tasks.sleep(2_000)
    assert.equal(listed(await backup.cut()), { k: 'v' })
  },
)

scenario('a group that joined but never came does not prevent a backup', async s => {
  const key = s.keyOf(2, 'k')
  await s.change({ op: 'join', gid: 9, servers: ['http://mistyped:80'] })
  await s.put(key, 'before')
  const backup = s.backup()
  assert.equal(listed(await backup.cut()), { k: 'before' })
  await s.change({ op: 'cancel', gid: 9, shards: [], force: false })
  await backup.capture.follow(2_000)
  await s.put(key, 'after')
  assert.equal(listed(await backup.cut()), { k: 'after' })
})

scenario(
  'a cluster with more shards than a watch can follow is backed up',
  async s => {
    await s.put('ak', 'v')
    assert.equal(listed(await s.backup().cut()), { k: 'v' })
  },
  { groups: 1, replicas: 1, shardCount: 5_000 },
)

scenario(
  'a lost shard fails a backup, unless that is allowed',
  async s => {
    const { state } = s.cluster.machineOf(s.cluster.node(1, 0))
    state.setShard(3, { ...state.shard(3), isLost: true })
    assert.match(await failureOf(s.backup().cut()), /^shard 3 is lost: .*--allow-lost/)
    assert.is(s.count('fence: fenced'), 0)
    assert.equal((await s.backup({ allowsLost: true }).capture.cut()).lost, [3])
  },
  { groups: 1, replicas: 1 },
)

scenario(
  'a backup ends if a cluster of another shape has taken the addresses',
  async s => {
    const config = { groups: { 1: s.cluster.servers(1) }, shards: [1, 1] }
    assert.match(await failureOf(s.backup({ config }).cut()), /another number of shards/)
  },
  { groups: 1, replicas: 1 },
)

scenario(
  'disks that fill during a pause refuse its writes, and can still be backed up',
  async s => {
    await s.put('ak', 'before')
    const node = s.cluster.node(1, 0)
    const replies = []
    const session = { client: 'c', number: 1, acked: 0 }
    const request = {
      type: 'write',
      key: 'ak',
      write: put('during'),
      condition: { type: 'none' },
      session,
    }
    await step(s, 1, { op: 'fence', cut: 'c', pauseMs: 150 })
    for (let attempt = 0; attempt < 3; attempt++) {
      node.submit(request, ({ type }) => replies.push(type))
      node.deliver({ type: 'disk', isFull: true })
      await s.tasks.sleep(100)
    }
    assert.equal(replies, ['overloaded', 'overloaded', 'diskFull'])
    assert.equal(listed(await s.backup().cut()), { k: 'before' })
  },
  { groups: 1, replicas: 1 },
)

test('a frozen shard counts only if its destination reports that it never had it', () => {
  const holderOf = (...records) => {
    const reports = records.map((record, index) => {
      const state = new GroupState(index + 1)
      state.shards.set(0, { ...ABSENT, ...record })
      return [state.gid, { shards: encodeShardTable(state, 0) }]
    })
    return holdersOf(new Map(reports)).byShard.get(0)?.gid
  }
  const frozen = { phase: 'leaving', installed: 1, config: 2, gid: 2 }
  assert.is(holderOf(frozen), undefined)
  assert.is(holderOf(frozen, { phase: 'awaited', gid: 1 }), 1)
  assert.is(holderOf(frozen, { phase: 'serving', installed: 2 }), 2)
  assert.is(holderOf(frozen, { phase: 'absent', installed: 2 }), undefined)
  assert.is(holderOf({ phase: 'serving', installed: 1, isSuspended: true }), undefined)
})

test.run()
