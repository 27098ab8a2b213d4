// What the last release took as input is still taken, and means the same. Its own code says what
// that was.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { durationOf } from '../../../server/base/duration.ts'
import * as library from '../../../server/client/clerk.ts'
import { refusal, scriptedNode } from '../../server/client/scripted-node.ts'
import { importRelease, LAST_RELEASE } from '../../support/releases/releases.ts'

const test = suite('inputs of the last release')
const release = LAST_RELEASE
const SERVERS = ['http://127.0.0.1:1']
const LEAVE = { op: 'leave', gid: 1 }

/** Every option that some call has, and one that none has. */
const OPTIONS = Object.entries({
  ...{ reason: 'why', ifConfig: 1, pin: true, force: true, dryRun: true, role: 'reader' },
  ...{ ttlMs: 1_000, keepTtl: true, condition: { ifAbsent: true }, consistency: 'stale' },
  ...{ prefix: 'p', from: 'a', to: 'z', after: 'a', limit: 1, values: true, shard: 0 },
  ...{ value: 'v', results: true, skipLost: true, snapshot: true, reverse: true, delimiter: '/' },
  ...{ timeoutMs: 60_000, signal: null, traceParent: '', comment: 'mine' },
})

const CALLS = {
  get: ({ clerk }, options) => clerk.get('k', options),
  put: ({ clerk }, options) => clerk.put('k', 'v', options),
  delete: ({ clerk }, options) => clerk.delete('k', options),
  touch: ({ clerk }, options) => clerk.touch('k', 1_000, options),
  add: ({ clerk }, options) => clerk.add('k', 1, options),
  putHash: ({ clerk }, options) => clerk.putHash('k', 'v', options),
  cas: ({ clerk }, options) => clerk.cas('k', 'v', 1, options),
  atomic: ({ clerk }, options) => clerk.atomic([], [{ op: 'delete', key: 'k' }], options),
  transact: ({ clerk }, options) => clerk.transact(t => t.get('k'), options),
  list: ({ clerk }, options) => clerk.list(options).next(),
  count: ({ clerk }, options) => clerk.count(options),
  lock: ({ clerk }, options) => clerk.lock('k', options),
  watch: ({ clerk }, options) => clerk.watch(options).next(),
  join: ({ masters }, options) => masters.join(1, SERVERS, options),
  leave: ({ masters }, options) => masters.leave(1, options),
  move: ({ masters }, options) => masters.move(0, 1, options),
  moves: ({ masters }, options) => masters.moves([{ shard: 0, gid: 1 }], options),
  address: ({ masters }, options) => masters.address(1, SERVERS, options),
  change: ({ masters }, options) => masters.change(LEAVE, options),
  plan: ({ masters }, options) => masters.plan(LEAVE, options),
  planBalance: ({ masters }, options) => masters.planBalance('load', options),
  query: ({ masters }, options) => masters.query(-1, options),
  history: ({ masters }, options) => masters.history(1, options),
  handoffs: ({ masters }, options) => masters.handoffs(options),
  upgrade: ({ masters }, options) => masters.upgrade(options),
  finishUpgrade: ({ masters }, options) => masters.finishUpgrade([], options),
  members: ({ masters }, options) => masters.members(options),
  'tokens.list': ({ masters }, options) => masters.tokens.list(options),
  'tokens.revoke': ({ masters }, options) => masters.tokens.revoke('n', options),
  'tokens.create': ({ masters }, options) =>
    masters.tokens.create({ name: 'n', role: 'admin' }, options),
}

/** The pairs of call and option that get as far as the node. */
async function acceptedBy({ Clerk, ShardmasterClient }): Promise<string[]> {
  const node = await scriptedNode(() => refusal(403, 'forbidden'))
  const access = { token: 't', timeoutMs: 60_000 }
  const clerk = new Clerk({ endpoints: [node.url], ...access })
  const masters = new ShardmasterClient({ shardmasters: [node.url], ...access })
  const accepted = []
  for (const [name, call] of Object.entries(CALLS)) {
    for (const [option, value] of OPTIONS) {
      const attempt = async () => call({ clerk, masters }, { [option]: value })
      const error = await attempt().catch(thrown => thrown)
      if (error?.code === 'forbidden') accepted.push(`${name} ${option}`)
    }
  }
  await Promise.all([clerk.close(), masters.close(), node.close()])
  return accepted
}

test(`every call takes the options that it took in ${release}`, async () => {
  const before = await acceptedBy(await importRelease(release))
  const now = await acceptedBy(library)
  assert.ok(before.includes('leave reason') && before.includes('put ttlMs'))
  assert.deepEqual(
    before.filter(pair => !now.includes(pair)),
    [],
  )
})

test(`every duration of ${release} keeps its length`, async () => {
  const before = await importRelease(release, 'server/base/duration.js')
  const units = ['us', 'ms', 's', 'sec', 'm', 'min', 'minutes', 'h', 'hr', 'd', 'w', 'y', 'mo']
  const parts = units.flatMap(unit => [`30${unit}`, `1.5 ${unit}`, `6${unit.toUpperCase()}`])
  const texts = [...parts, ...parts.flatMap(one => parts.map(other => one + other))]
  const valid = texts.filter(text => before.durationOf(text) !== null)
  assert.ok(valid.length > 500)
  assert.deepEqual(
    valid.filter(text => durationOf(text) !== before.durationOf(text)),
    [],
  )
})

test.run()
