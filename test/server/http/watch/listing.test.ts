// The listing of a watch: beside writes, across broken connections, and with clients that do not read.

import '../../../support/steady-clock.ts'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Random } from '../../../support/random.ts'
import { until } from '../../../support/until.ts'
import { deferred, endClients, Groups } from './groups.ts'

const test = suite('listing of a watch')
test.after.each(endClients)

/** Writes and moves happen around every page and event, and the client breaks off at random. */
async function checkSeed(seed) {
  const random = new Random(seed, 'listing')
  const below = bound => Math.floor(random.next() * bound)
  const groups = new Groups()
  let writes = 150
  const write = () => {
    if (writes-- <= 0) return
    if (below(30) === 0) groups.owners[below(2)] = 1 + below(2)
    groups.write(`${'ab'[below(2)]}${below(8)}`, below(3) === 0 ? null : 'x'.repeat(below(30_000)))
  }
  const disturb = () => {
    for (let count = below(5); count > 0; count--) write()
    return below(2) === 0 ? pause(below(6)) : null
  }
  while (writes > 120) write()
  Object.assign(groups, { pageKeys: 1 + below(5), beforePage: disturb, afterPage: disturb })
  const known = new Map()
  const take = ({ key, version, deleted }) => {
    assert.ok(version > (known.get(key)?.version ?? 0), `seed ${seed}: ${key} at ${version} again`)
    known.set(key, { key, version, deleted })
  }
  let after = 'start'
  const connect = async () => {
    for await (const event of groups.events({ after }, new AbortController().signal)) {
      assert.ok(event.name !== 'reset' || after === 'start', `seed ${seed}: ${event.reason}`)
      event.entries.forEach(take)
      after = event.id
      if (event.name === 'current') return true
      await disturb()
      if (below(3) === 0) return false
    }
  }
  while (!(await connect()));
  writes = 0
  while (!(await connect()));
  const present = all =>
    [...all.values()]
      .filter(one => !one.deleted)
      .map(one => `${one.key}@${one.version}`)
      .sort()
  assert.equal(present(known), present(groups.values), `seed ${seed}`)
}

test('a listing that is broken off anywhere resumes with nothing missing and nothing twice', async () => {
  await Promise.all(Array.from({ length: 60 }, (_, seed) => checkSeed(seed + 1)))
})

test('a client that does not read gives its page up to others, and later lists what is true then', async () => {
  const groups = new Groups()
  groups.pageKeys = 10
  for (const key of ['a1', 'a2']) groups.write(key, 'x'.repeat(40_000))
  const busy = deferred()
  const slow = groups.watch({ onEvent: ({ name }) => name === 'keys' && busy.promise })
  await slow.has('keys')
  groups.write('a3', 'brief')
  await groups.watch().has('current')
  // The slow client now queues behind another, while the key that it has buffered is deleted.
  const release = await groups.permits.acquire(new AbortController().signal)
  busy.resolve()
  await until('it queues', () => groups.permits.isContended)
  groups.write('a3', null)
  groups.write('a2', 'new')
  await until('the node has the changes', () => groups.feed.versionOf(0) === 5)
  release()
  await slow.has('current')
  assert.equal(slow.texts, ['reset:start', 'a1=xxxxxxxxx', 'a2=new'])
})

test('no more pages are read at once than there are permits, and a watch that ends frees its own', async () => {
  const groups = new Groups()
  const slow = deferred()
  let reads = 0
  groups.beforePage = () => {
    reads += 1
    return slow.promise
  }
  const [last, ...others] = Array.from({ length: 20 }, () => groups.watch()).reverse()
  await until('some queue', () => groups.permits.isContended)
  assert.is(reads, 1)
  for (const other of others) other.end()
  slow.resolve()
  await last.has('current')
})

test('a page that cannot be read stalls the watch, and is read again', async () => {
  const groups = new Groups()
  groups.write('a', '1')
  let isLocked = true
  const client = groups.watch({
    page: async after => (isLocked ? 'locked' : groups.page('', after)),
  })
  await client.has('stalled')
  isLocked = false
  await client.has('current')
  assert.equal(client.texts, ['reset:start', 'a=1'])
})

test.run()
