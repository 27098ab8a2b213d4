// The events of a watch: moves, cursors, resets, and groups that are down.

import '../../../support/steady-clock.ts'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { clusterTag, VersionVector } from '../../../../server/http/watch/cursor.ts'
import { runInVirtualTime } from '../../../support/steady-clock.ts'
import { until } from '../../../support/until.ts'
import { cursorAt, deferred, endClients, Groups, ORIGIN } from './groups.ts'

const test = suite('events of keys')
runInVirtualTime(test)
test.after.each(endClients)
const MEGABYTE = 'x'.repeat(1024 * 1024)

async function caughtUp(groups, options) {
  const client = groups.watch(options)
  await client.has('current')
  return client
}

test('the changes of a shard that moves arrive in order, each from the group that made it', async () => {
  const groups = new Groups()
  const client = await caughtUp(groups, { prefix: 'a' })
  const expected = Array.from({ length: 20 }, (_, turn) => `a=${turn}`)
  for (const turn of expected.keys()) {
    groups.owners[0] = 1 + (turn % 2)
    groups.write('a', String(turn))
    groups.write('b', 'not watched')
  }
  await client.has('a=19')
  assert.equal(client.texts, ['reset:start', ...expected])
  assert.equal((await caughtUp(groups, { key: 'a', after: cursorAt(0, 0) })).texts, expected)
})

test('a watch resumes after its cursor, in either format, and is reset once that has expired', async () => {
  const groups = new Groups()
  for (const value of ['1', '2', '3']) groups.write('a', value)
  for (const after of [cursorAt(1, 0), 'a1.0']) {
    assert.equal((await caughtUp(groups, { after })).texts, ['a=2', 'a=3'])
  }
  groups.recent[1].splice(0, 2)
  assert.equal((await caughtUp(groups, { after: cursorAt(1, 0) })).texts, ['reset:expired', 'a=3'])
})

test('a cursor of another history resets the watch, with the reason', async () => {
  const groups = new Groups()
  groups.write('a', 'new')
  const level = new VersionVector([1, 0])
  for (const [reason, after] of [
    ['other-cluster', level.cursor({ ...ORIGIN, cluster: clusterTag('other') })],
    ['other-cluster', 'a1.0.0'],
    ['other-epoch', level.cursor({ ...ORIGIN, epoch: 1 })],
    ['other-key', (await caughtUp(groups, { key: 'b' })).cursor],
    ['rolled-back', cursorAt(70, 0)],
  ]) {
    assert.equal((await caughtUp(groups, { key: 'a', after })).texts, [`reset:${reason}`, 'a=new'])
  }
})

test('a new epoch resets open watches and cursors of the old format', async () => {
  const groups = new Groups()
  const open = await caughtUp(groups)
  open.names.length = 0
  groups.epoch = 1
  await open.has('current')
  assert.equal(open.texts, ['reset:start', 'reset:other-epoch'])
  assert.equal((await caughtUp(groups, { after: 'a0.0' })).texts, ['reset:other-epoch'])
  assert.equal((await caughtUp(groups, { after: open.cursor })).texts, [])
})

test('a client that comes from a quicker node gets nothing twice, and its cursor never goes back', async () => {
  const groups = new Groups()
  const other = await caughtUp(groups)
  const slow = deferred()
  groups.beforeReply = ({ isPatient }) => isPatient && slow.promise
  for (const value of ['1', '2']) groups.write('a', value)
  const client = await caughtUp(groups, { after: cursorAt(2, 0) })
  assert.is(client.cursor, cursorAt(2, 0))
  slow.resolve()
  await other.has('a=2')
  groups.write('a', '3')
  await client.has('a=3')
  assert.equal(client.texts, ['a=3'])
})

test('a late reply for a watch that has ended reaches no later watch', async () => {
  const groups = new Groups()
  const first = await caughtUp(groups)
  const late = deferred()
  let isHeld = false
  groups.beforeReply = ({ gid }) => {
    isHeld ||= gid === 1
    return late.promise
  }
  groups.write('a', '1')
  await until('a reply is held', () => isHeld)
  first.end()
  await first.done
  groups.beforeReply = () => undefined
  const second = await caughtUp(groups)
  late.resolve()
  groups.write('a', '2')
  await second.has('a=2')
  assert.equal(second.texts, ['reset:start', 'a=1', 'a=2'])
})

test('no group is polled while nobody watches', async () => {
  const groups = new Groups()
  groups.down.add(2)
  groups.write('a', '1')
  const client = groups.watch({ after: cursorAt(0, 0) })
  await client.has('a=1')
  client.end()
  await client.done
  const { requests } = groups
  // That nothing happens shows only with time: this is longer than any pause between requests.
  await pause(300)
  assert.is(groups.requests, requests)
})

test('a node that hears no group ends the stream', async () => {
  const groups = new Groups()
  groups.down = new Set([1, 2])
  const client = groups.watch({ cutOffMs: 50 })
  await client.done
  assert.equal(client.names, ['reset'])
})

test('a shard that is rolled back resets its own watches and no others', async () => {
  const groups = new Groups()
  for (const value of ['1', '2', '3']) groups.write('a', value)
  const [all, other] = [await caughtUp(groups), await caughtUp(groups, { key: 'b' })]
  groups.recent[1] = []
  groups.versions[0] = 0
  groups.write('a', 'again')
  await all.has('a=again')
  assert.equal(all.texts, ['reset:start', 'a=3', 'reset:rolled-back', 'a=again'])
  assert.equal(other.texts, ['reset:start'])
})

test('a watch of one key starts and resumes while another group is down', async () => {
  const groups = new Groups()
  groups.down.add(2)
  const { cursor } = await caughtUp(groups, { key: 'a' })
  groups.write('a', '1')
  assert.equal((await caughtUp(groups, { key: 'a', after: cursor })).texts, ['a=1'])
})

test('a stalled watch says so, delivers the healthy shards, and is current only when the group is back', async () => {
  const groups = new Groups({ stallMs: 300 })
  groups.write('b', 'missed')
  const key = await caughtUp(groups, { key: 'b', heartbeatMs: 5 })
  groups.down.add(2)
  const all = groups.watch({ after: cursorAt(0, 0), heartbeatMs: 5 })
  await until('the outage is noticed', () => groups.feed.stalled.has(1))
  key.names.length = 0
  groups.write('a', 'healthy')
  await Promise.all([all.has('a=healthy'), all.has('stalled'), key.has('stalled')])
  assert.not([...key.names, ...all.names].includes('current'))
  groups.down.clear()
  await Promise.all([all.has('current'), key.has('current')])
  assert.equal(all.texts, ['a=healthy', 'b=missed'])
})

test('changes that only a stopped group had reset the watch without waiting for that group', async () => {
  const groups = new Groups({ stallMs: 600, departedMs: 3_600_000 })
  const { cursor, end, done } = await caughtUp(groups)
  // A running feed would find the same gap, and might reset the new watch a second time.
  end()
  await done
  groups.write('b', 'old')
  Object.assign(groups, { gids: [1], owners: [1, 1], down: new Set([2]) })
  assert.equal((await caughtUp(groups, { after: cursor })).texts, ['reset:expired', 'b=old'])
})

test('a long backlog is fetched as the client reads it, and a full reply is not taken for a gap', async () => {
  const groups = new Groups()
  Object.assign(groups, { gids: [1], owners: [1, 1] })
  for (let count = 0; count < 12; count++) groups.write('a', MEGABYTE)
  groups.write('b', 'last')
  const sizes = []
  const onEvent = ({ entries }) => pause(150, sizes.push(entries.length))
  const client = await caughtUp(groups, { after: cursorAt(0, 0), onEvent })
  assert.equal(client.texts, [...Array(12).fill('a=xxxxxxxxx'), 'b=last'])
  assert.is(Math.max(...sizes), 1)
})

test('a client that falls too far behind is reset', async () => {
  const groups = new Groups()
  const busy = deferred()
  const client = await caughtUp(groups, {
    onEvent: ({ name }) => name === 'current' && busy.promise,
  })
  for (let count = 0; count < 9; count++) groups.write('a', MEGABYTE)
  await until('the node has all changes', () => groups.feed.versionOf(0) === 9)
  busy.resolve()
  await client.has('a=xxxxxxxxx')
  assert.equal(client.texts, ['reset:start', 'reset:too-slow', 'a=xxxxxxxxx'])
})

test('without the listing a watch has only later changes, also after a reset', async () => {
  const groups = new Groups()
  await caughtUp(groups)
  groups.write('a', 'before')
  const fresh = await caughtUp(groups, { list: false })
  const reset = await caughtUp(groups, { list: false, after: 'a0.0.0' })
  groups.write('b', 'after')
  await Promise.all([fresh.has('b=after'), reset.has('b=after')])
  assert.equal([fresh.texts, reset.texts], [['b=after'], ['reset:other-cluster', 'b=after']])
})

test('a client that stops reading shows as lag, and an unavailable group as a stalled watch', async () => {
  const groups = new Groups({ stallMs: 300 })
  const [open, reading] = [new Set(), deferred()]
  const onEvent = ({ name }) => name === 'changes' && reading.promise
  const client = await caughtUp(groups, { open, onEvent })
  const backlog = () => [...open][0].backlog()
  await until('a backlog', () => {
    groups.write('a', 'unread')
    return backlog().lagMs > 50 && backlog().bytes > 0
  })
  reading.resolve()
  await until('it is read', () => backlog().lagMs === 0 && backlog().state === 'live')
  groups.down.add(2)
  await until('stalled', () => backlog().state === 'stalled')
  client.end()
  await until('closed', () => open.size === 0)
})

test.run()
