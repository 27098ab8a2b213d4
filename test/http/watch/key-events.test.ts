// What watching clients are told, out of what two groups remember.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import type { ShardkvGateway } from '../../../server/http/routes/kv-replies.ts'
import { ClusterFeed } from '../../../server/http/watch/cluster-feed.ts'
import { cursorOf, positionsIn, START } from '../../../server/http/watch/cursor.ts'
import { keyEvents } from '../../../server/http/watch/key-events.ts'
import type { ChangesRequest } from '../../../server/shardkv/operation.ts'
import type { Change } from '../../../server/shardkv/recent.ts'

const test = suite('events of keys')

/** Two groups; shard 0 has keys with a, shard 1 those with b. */
class Groups {
  /** gid → what it remembers, in order. */
  readonly remembered = new Map<number, Change[]>([
    [1, []],
    [2, []],
  ])
  readonly owners = [1, 2]
  readonly versions = [0, 0]
  readonly values = new Map<string, { version: number; value: string }>()
  asked = 0
  /** Questions that wait for their answers. */
  underWay = 0

  write(key: string, value: string | null): number {
    const shard = key.startsWith('a') ? 0 : 1
    const version = (this.versions[shard] ?? 0) + 1
    this.versions[shard] = version
    if (value === null) this.values.delete(key)
    else this.values.set(key, { version, value })
    const bytes = value === null ? null : Buffer.from(value)
    this.remembered.get(this.owners[shard] ?? 0)?.push({ shard, version, key, value: bytes })
    return version
  }

  readonly gateway = {
    ask: async (request: ChangesRequest) => {
      this.asked += 1
      const own = this.remembered.get(request.gid) ?? []
      const after = new Map(request.after)
      const changes = own.filter(({ shard, version }) => version > (after.get(shard) ?? 1e9))
      const served = this.owners.flatMap((gid, shard) =>
        gid === request.gid ? [{ shard, version: this.versions[shard] ?? 0 }] : [],
      )
      if (changes.length === 0 && request.isPatient) {
        this.underWay += 1
        await new Promise(done => setTimeout(done, 5))
        this.underWay -= 1
      }
      return { reply: { type: 'changes', served, changes } }
    },
  } as unknown as ShardkvGateway

  readonly feed = new ClusterFeed({
    gateway: this.gateway,
    cluster: () => ({ shards: 2, gids: [1, 2] }),
  })

  sources(onPage: (after: string) => void = () => undefined) {
    const page = async (after: string) => {
      onPage(after)
      // The feed may be quicker.
      await new Promise(done => setTimeout(done, 30))
      const keys = [...this.values.keys()].filter(key => key > after).sort()
      const entries = keys.slice(0, 1).map(key => {
        const { version = 0, value = '' } = this.values.get(key) ?? {}
        return { key, version, value: Buffer.from(value) }
      })
      return { entries, next: keys.length > 1 ? (keys[0] ?? null) : null }
    }
    return { feed: this.feed, page, shardOf: (key: string) => (key.startsWith('a') ? 0 : 1) }
  }
}

type Told = { readonly texts: string[]; end(): Promise<void>; has(text: string): Promise<void> }

/** `key=value` for each key that is told, `-key` for one that is gone. `has` knows names of events, too. */
function tell(
  sources: ReturnType<Groups['sources']>,
  watched: Parameters<typeof keyEvents>[1],
): Told {
  const ending = new AbortController()
  const texts: string[] = []
  const names = new Set<string>()
  const telling = (async () => {
    for await (const event of keyEvents(sources, watched, ending.signal)) {
      const [, name = '', data = '{}'] = /event: (\w+)\ndata: (.*)/.exec(event) ?? []
      const { keys = [], changes = keys } = JSON.parse(data)
      if (name === 'reset') texts.push(name)
      names.add(name)
      for (const { key, value, deleted } of changes)
        texts.push(deleted ? `-${key}` : `${key}=${value}`)
    }
  })()
  const has = async (text: string): Promise<void> => {
    for (let turn = 0; !texts.includes(text) && !names.has(text); turn++) {
      assert.ok(turn < 400, `${text} is told: ${texts}`)
      await new Promise(done => setTimeout(done, 5))
    }
  }
  const end = async (): Promise<void> => {
    ending.abort()
    await telling
  }
  return { texts, end, has }
}

test('what is there comes first, and what changes meanwhile comes once', async () => {
  const groups = new Groups()
  for (const key of ['a1', 'a2', 'b1']) groups.write(key, 'old')
  // While the second page is asked for, a key of the first and one of the last change.
  const sources = groups.sources(after => {
    if (after !== 'a1') return
    groups.write('a1', 'new')
    groups.write('b1', 'new')
  })
  const told = tell(sources, { prefix: '', after: null })
  await told.has('b1=new')
  await told.has('a1=new')
  groups.write('a2', null)
  await told.has('-a2')
  await told.end()
  const count = (text: string) => told.texts.filter(one => one === text).length
  assert.equal([count('a1=new'), count('b1=new'), count('a1=old'), count('reset')], [1, 1, 1, 1])
})

test('a shard that moves has its changes told in order, each by the group that made it', async () => {
  const groups = new Groups()
  const told = tell(groups.sources(), { prefix: 'a', after: null })
  await told.has('reset')
  groups.write('a', '0')
  await told.has('a=0')
  for (let turn = 1; turn < 20; turn++) {
    groups.owners[0] = 1 + (turn % 2)
    groups.write('a', String(turn))
    groups.write('b', 'nobody hears of it')
  }
  await told.has('a=19')
  await told.end()
  const expected = Array.from({ length: 20 }, (_, turn) => `a=${turn}`)
  assert.equal(told.texts, ['reset', ...expected])
})

test('who comes back goes on behind its place, or begins anew where that is forgotten', async () => {
  const groups = new Groups()
  for (const value of ['1', '2', '3']) groups.write('a', value)
  const told = tell(groups.sources(), { prefix: '', after: [1, 0] })
  await told.has('a=3')
  await told.end()
  assert.equal(told.texts, ['a=2', 'a=3'])
  groups.remembered.get(1)?.splice(0, 2)
  const later = tell(groups.sources(), { prefix: '', after: [1, 0] })
  await later.has('a=3')
  await later.end()
  assert.equal(later.texts, ['reset', 'a=3'])
})

test('who breaks off before all keys are told is told them anew', async () => {
  const groups = new Groups()
  for (const key of ['a1', 'a2']) groups.write(key, 'old')
  const ending = new AbortController()
  for await (const event of keyEvents(
    groups.sources(),
    { prefix: '', after: null },
    ending.signal,
  )) {
    if (!event.includes('event: reset')) continue
    // A browser names the last id that it was given: that of an earlier event would lead past what is there.
    assert.match(event, /^id: start\n/)
    assert.is(positionsIn(START, 2), null)
    break
  }
  ending.abort()
})

test('what was asked for somebody who has gone moves nobody else', async () => {
  const groups = new Groups()
  const waiting: (() => void)[] = []
  const gateway = {
    ask: async (request: ChangesRequest) => {
      if (waiting.length < 2) await new Promise<void>(go => waiting.push(go))
      return groups.gateway.ask(request, { deadlineMs: 1_000, isDirect: false })
    },
  } as unknown as ShardkvGateway
  const feed = new ClusterFeed({ gateway, cluster: () => ({ shards: 2, gids: [1, 2] }) })
  const sources = { ...groups.sources(), feed }
  const gone = tell(sources, { prefix: '', after: null })
  while (waiting.length < 2) await new Promise(done => setTimeout(done, 1))
  await gone.end()
  const told = tell(sources, { prefix: '', after: null })
  await told.has('current')
  groups.write('a', 'new')
  for (const go of waiting) go()
  await told.has('a=new')
  await told.end()
})

test('nobody is asked while nobody watches', async () => {
  const groups = new Groups()
  const told = tell(groups.sources(), { prefix: '', after: null })
  await told.has('reset')
  await told.end()
  while (groups.underWay > 0) await new Promise(done => setTimeout(done, 1))
  const { asked } = groups
  // That nothing happens shows only with time: the next question would come after 2 ms.
  await new Promise(done => setTimeout(done, 100))
  assert.is(groups.asked, asked)
})

test('a place is one of this cluster, or none', () => {
  const positions = [0, 5, 123_456_789]
  assert.equal(positionsIn(cursorOf(positions), 3), positions)
  assert.is(positionsIn(cursorOf(positions), 4), null)
  for (const text of ['', 'a', 'b1.2.3', 'a1.2.', 'a1.-2.3'])
    assert.is(positionsIn(text, 3), null, text)
})

test('a node that hears no group any more ends the stream, and does not call it current for ever', async () => {
  const groups = new Groups()
  const sources = { ...groups.sources(), heartbeatMs: 10, cutOffMs: 100 }
  const signal = AbortSignal.timeout(10_000)
  for await (const event of keyEvents(sources, { prefix: '', after: null }, signal)) {
    if (event.includes('current'))
      Object.assign(groups.gateway, { ask: async () => ({ reply: null }) })
  }
  assert.not(signal.aborted)
})

test('who comes with a place that the cluster has never reached begins anew', async () => {
  const groups = new Groups()
  groups.write('a', 'new')
  const told = tell(groups.sources(), { prefix: '', after: [70, 0] })
  await told.has('a=new').finally(told.end)
  assert.equal(told.texts, ['reset', 'a=new'])
})

test('watchers begin anew where a group has lost changes that they were told', async () => {
  const groups = new Groups()
  for (const value of ['1', '2', '3']) groups.write('a', value)
  const told = tell(groups.sources(), { prefix: '', after: null })
  await told.has('current')
  groups.remembered.set(1, [])
  groups.versions[0] = 0
  groups.write('a', 'again')
  await told.has('a=again').finally(told.end)
  assert.equal(told.texts, ['reset', 'a=3', 'reset', 'a=again'])
})

test.run()
