// A node's feed follows only the shards that its listeners need, wherever those shards go.

import '../../../support/steady-clock.ts'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { FEED_WAIT_MS } from '../../../../server/base/limits.ts'
import { UNKNOWN } from '../../../../server/http/watch/cursor.ts'
import { GroupPoller } from '../../../../server/http/watch/group-poller.ts'
import { KeyListener } from '../../../../server/http/watch/key-listener.ts'
import { runInVirtualTime } from '../../../support/steady-clock.ts'
import { until } from '../../../support/until.ts'
import { cursorAt, deferred, endClients, Groups } from './groups.ts'

const test = suite('followed shards')
runInVirtualTime(test)
test.after.each(endClients)
const VALUE = 'v'.repeat(256)

/** Groups that count what they exchange with the node. No shard becomes overdue by default. */
class CountedGroups extends Groups {
  /** Requests and replies of all groups but the first, as JSON. */
  otherBytes = 0
  valueBytes = 0

  constructor(count = 2, stallMs = 3_600_000) {
    super({ stallMs })
    this.gids = Array.from({ length: count }, (_, index) => index + 1)
    for (const gid of this.gids) this.recent[gid] = []
  }

  async reply(request) {
    const reply = await super.reply(request)
    if (request.gid !== 1) this.otherBytes += JSON.stringify([request, reply]).length
    for (const { value } of reply?.changes ?? []) this.valueBytes += value.length
    return reply
  }

  async caughtUp(options) {
    const client = this.watch(options)
    await client.has('current')
    return client
  }

  /** The bytes of other groups, and of values, that 100 writes to shard 1 cost the node. */
  async costOfWrites() {
    Object.assign(this, { otherBytes: 0, valueBytes: 0 })
    for (let count = 0; count < 100; count++) this.write('b', VALUE)
    // That nothing happens shows only with time: this is longer than the feed's periodic check.
    await pause(250)
    return [this.otherBytes, this.valueBytes]
  }
}

test('a watch or a wait on one key costs no bytes for writes to other groups', async () => {
  for (const count of [10, 100, 300]) {
    const groups = new CountedGroups(count)
    await groups.caughtUp({ key: 'a' })
    const listener = new KeyListener(groups.feed, 'a', 0, new AbortController().signal)
    const cost = await groups.costOfWrites()
    listener.close()
    assert.equal(cost, [0, 0], `${count} groups`)
  }
})

test('watches that come and go leave each other complete, and stop costing when they end', async () => {
  const groups = new CountedGroups()
  const key = await groups.caughtUp({ key: 'a' })
  groups.write('b', 'earlier')
  const all = await groups.caughtUp()
  for (const name of ['a', 'b']) {
    const brief = await groups.caughtUp({ key: name })
    groups.write(name, '1')
    brief.end()
    await all.has(`${name}=1`)
  }
  assert.equal(all.texts, ['reset:start', 'b=earlier', 'a=1', 'b=1'])
  assert.is((await groups.costOfWrites())[1], 100 * VALUE.length)
  groups.write('a', '2')
  all.end()
  await key.has('a=2')
  assert.equal(key.texts, ['reset:start', 'a=1', 'a=2'])
  await until('nothing is sent', async () => (await groups.costOfWrites()).join() === '0,0')
  // A position that had been kept would have expired by now.
  groups.recent[2] = []
  assert.is(groups.feed.versionOf(1), UNKNOWN)
  assert.equal((await groups.caughtUp({ key: 'b' })).texts, ['reset:start', 'b=vvvvvvvvv'])
})

test('a watch follows its shard through moves that its node has not heard of', async () => {
  const groups = new CountedGroups(4)
  const client = await groups.caughtUp({ key: 'a' })
  for (const gid of [3, 4, 1]) {
    groups.owners[0] = gid
    groups.write('a', String(gid))
    await client.has(`a=${gid}`)
  }
  assert.equal(client.texts, ['reset:start', 'a=3', 'a=4', 'a=1'])
  await until('the search ends', async () => (await groups.costOfWrites()).join() === '0,0')
})

test('a shard that left and returned between two polls loses no change', async () => {
  const groups = new CountedGroups(3)
  const client = await groups.caughtUp({ key: 'a' })
  for (const gid of [3, 1]) {
    groups.owners[0] = gid
    groups.write('a', String(gid))
  }
  await client.has('a=1')
  assert.equal(client.texts, ['reset:start', 'a=3', 'a=1'])
})

test('a shard is found elsewhere while its former group is frozen', async () => {
  const groups = new CountedGroups(2, 600)
  const client = await groups.caughtUp({ key: 'a' })
  groups.beforeReply = ({ gid }) => gid === 1 && deferred().promise
  groups.owners[0] = 2
  groups.write('a', 'moved')
  await client.has('a=moved')
})

test('a watch of another shard does not wait for the open long poll of its group', async () => {
  for (const configured of [1, 2]) {
    const groups = new CountedGroups()
    Object.assign(groups, { owners: [1, 1], configured: [1, configured] })
    const held = deferred()
    groups.beforeReply = ({ gid, isPatient, after }) => {
      if (gid !== 1 || !isPatient || after.length > 1) return
      held.resolve()
      return deferred().promise
    }
    const first = await groups.caughtUp({ key: 'a' })
    await held.promise
    groups.write('a', '1')
    const second = await groups.caughtUp({ key: 'b' })
    groups.write('b', '2')
    await Promise.all([first.has('a=1'), second.has('b=2')])
  }
})

test('a flood of new shards leaves few long polls open at a group', async () => {
  let open = 0
  const changes = async ({ isPatient }) => {
    if (!isPatient) return { served: [], changes: [] }
    open += 1
    await pause(FEED_WAIT_MS)
    open -= 1
  }
  const poller = new GroupPoller({ changes }, 1)
  for (let turn = 0; turn < 70; turn++) {
    const polled = poller.poll({ known: () => [] })
    poller.refresh()
    assert.ok(open < 30, `${open} polls`)
    await polled
  }
})

test('a resumed watch gets its changes from a former owner that was down earlier', async () => {
  const groups = new CountedGroups(2, 900)
  groups.owners[0] = 2
  groups.write('a', 'missed')
  groups.owners[0] = 1
  groups.down.add(2)
  await groups.caughtUp({ key: 'a', list: false })
  await until('the outage is noticed', () => groups.feed.sources.isUnresponsive(2))
  groups.down.clear()
  assert.equal((await groups.caughtUp({ key: 'a', after: cursorAt(0, 0) })).texts, ['a=missed'])
})

test.run()
