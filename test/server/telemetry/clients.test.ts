// Requests and locks by token: the tables on a virtual clock, and then a whole cluster.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readClients, readLocks, readUsage } from '../../../ops/cluster-state/clients.ts'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { newEntryKey } from '../../../server/client/locks/keys.ts'
import { ClientCounters } from '../../../server/http/clients/client-counters.ts'
import { CLIENTS_MAX } from '../../../server/http/clients/client-table.ts'
import { Traffic } from '../../../server/http/traffic.ts'
import { LEASES_MAX, LockActivity } from '../../../server/telemetry/clients/lock-activity.ts'
import { clientSources } from '../../../server/telemetry/metrics/client-metrics.ts'
import { until } from '../../support/cluster/cluster.ts'
import { shardctlSays } from '../../support/cluster/shardctl.ts'

const test = suite('clients')
const DAY_MS = 86_400_000

function send(traffic, name, at, { problem, ...more } = {}) {
  const request = {
    op: 'put',
    grant: { name },
    authorization: name,
    startedAt: at - 1,
    heldBytes: 8,
  }
  traffic.end(
    { ...request, operations: 1, operationProblems: null, outcomes: null, ...more },
    { problem },
    16,
    at,
  )
}

test('rates cover the window, and leave out redirects and scrapes', () => {
  const traffic = new Traffic()
  for (let at = 0; at < 60_000; at += 100) {
    send(traffic, 'web', at)
    send(traffic, 'web', at, {
      op: 'batch',
      operations: 9,
      operationProblems: [{ code: 'timeout' }, { code: 'no-such-key' }, { code: 'no-leader' }],
      problem: 'timeout',
    })
    send(traffic, 'web', at, { problem: 'wrong-group' })
    send(traffic, 'web', at, { op: 'other' })
  }
  const [{ requests, errors, bytesIn, bytesOut, latency }] = traffic.clients.rows(60_000)
  assert.equal([requests, errors, bytesIn, bytesOut, latency[2]], [100, 20, 160, 320, 10])
  assert.is(traffic.clients.rows(70_000)[0].requests, 0)
  assert.equal(traffic.clients.activeRows(70_000), [])
})

test('reports that are read every 10 s miss no request', () => {
  for (let readAt = 20_000; readAt < 22_000; readAt += 250) {
    for (let sentAt = readAt + 50; sentAt < readAt + 10_000; sentAt += 250) {
      const traffic = new Traffic()
      send(traffic, 'web', sentAt)
      assert.ok(traffic.clients.rows(readAt + 10_000)[0].requests > 0, `${sentAt} after ${readAt}`)
    }
  }
})

test('metrics name a heavy and a refused token that come after thousands, and no secret', () => {
  const traffic = new Traffic()
  const { clients } = traffic
  const entry = { name: 'billing', expiresAt: 5_000 }
  clients.tokens = {
    byHash: new Map(),
    entryOf: one => (one.authorization === 'old' ? entry : undefined),
  }
  for (let id = 0; id < CLIENTS_MAX + 10; id++) send(traffic, `app-${id}`, 1_000)
  for (let count = 0; count < 80; count++) {
    send(traffic, 'heavy', 7_000)
    for (const secret of ['old', `guess-${count}`])
      send(traffic, secret, 7_000, { problem: 'unauthorized' })
  }
  const rows = clients.activeRows(8_000)
  assert.is(rows.length, CLIENTS_MAX)
  clients.activeRows = () => rows
  clients.recent = () => []
  const sources = clientSources(clients)
  for (const [name, read] of Object.entries(sources)) assert.ok([...read()].length <= 9, name)
  assert.equal(sources.client_requests_per_second()[0], { labels: { token: 'heavy' }, value: 10 })
  assert.equal(sources.client_bytes_total()[0], { labels: { token: 'heavy' }, value: 80 * 24 })
  assert.is(sources.client_latency_p99_seconds()[0].value.toFixed(3), '0.001')
  assert.equal(sources.client_refusals_per_second(), [
    { labels: { token: 'billing', reason: 'expired' }, value: 10 },
    { labels: { token: '(unknown)', reason: 'unknown' }, value: 10 },
  ])
  assert.equal(sources.token_ended_timestamp_seconds(), [
    { labels: { token: 'billing' }, value: 5 },
  ])
})

test('a quiet token that fails is reported among hundreds with stray failures, in few series', () => {
  const traffic = new Traffic()
  for (let id = 0; id < 300; id++) {
    send(traffic, `app-${id}`, 1_000, { operations: 1_000 })
    for (const problem of ['timeout', 'conflict', 'too-large', 'given-up'])
      send(traffic, `app-${id}`, 1_000, { problem })
  }
  send(traffic, 'cron', 1_000, { problem: 'too-large' })
  assert.equal(traffic.clients.recent(61_000), [])
  const recent = traffic.clients.recent(19_000)
  traffic.clients.recent = () => recent
  const sources = clientSources(traffic.clients)
  for (const [name, read] of Object.entries(sources)) assert.ok([...read()].length <= 32, name)
  assert.equal(sources.client_recent_failures()[0].labels, { token: 'cron', cause: 'too-large' })
  assert.equal(sources.client_recent_requests()[0], { labels: { token: 'cron' }, value: 1 })
})

/** A lock that `holder` took at time 0, and so many waiters. */
function queued(name: string, waiters: number) {
  const clock = { ms: 0 }
  const locks = new LockActivity(
    () => 7,
    () => clock.ms,
  )
  const write = (op, key, tokenName, version) => {
    const condition = { type: op === 'put' ? 'ifAbsent' : 'ifVersion' }
    const request = {
      type: 'write',
      key,
      write: op === 'delete' ? { op } : { op, ttlMs: 60_000 },
      condition,
    }
    locks.observe(request, { tokenName })?.({ type: 'ok', version })
  }
  write('put', name, 'holder', 1)
  for (let at = 0; at < waiters; at++) write('put', newEntryKey(name), 'waiter', 2 + at)
  return { clock, locks, write }
}

test('a lock is stuck once three clients have waited 15 s, unless it elects a leader', () => {
  for (const [name, waiters, ms, isStuck] of [
    ['job', 3, 15_000, true],
    ['job', 3, 14_999, false],
    ['job', 2, 50_000, false],
    ['app/leader', 5, 50_000, false],
    ['leaderboard/selection', 5, 50_000, true],
    ['x'.repeat(1_020), 3, 15_000, true],
  ]) {
    const { clock, locks } = queued(name, waiters)
    clock.ms = ms
    const held = { holder: 'holder', version: 1, heldSeconds: ms / 1000, isAgeExact: true }
    assert.equal(locks.awaited(), [
      { key: name, shard: 7, ...held, waiting: waiters, waiters: ['waiter'], isStuck },
    ])
  }
})

test('short waits for one holder add up, unless they are few or far apart', () => {
  for (const [callers, pauseMs, isStuck] of [
    [4, 500, true],
    [2, 500, false],
    [4, 6_000, false],
  ]) {
    const { clock, locks, write } = queued('job', 0)
    for (; clock.ms < 20_000; clock.ms += pauseMs) {
      const entries = Array.from({ length: callers }, () => newEntryKey('job'))
      for (const key of entries) write('put', key, 'hasty', 2)
      clock.ms += 2_000
      assert.is(locks.awaited()[0].isStuck, isStuck && clock.ms >= 15_000)
      for (const key of entries) write('delete', key, 'hasty', 3)
    }
    assert.is(locks.awaited()[0]?.waiting, isStuck ? callers : undefined)
    clock.ms += 5_000
    assert.equal(locks.awaited(), [])
  }
})

test('a lock is lost once, and only if it expired under its holder', () => {
  const { clock, locks, write } = queued('job', 0)
  const lost = []
  locks.onLost = token => lost.push(token)
  const miss = (tokenName, version) => {
    const request = {
      type: 'write',
      key: 'job',
      write: { op: 'delete' },
      condition: { type: 'ifVersion', version },
    }
    locks.observe(request, { tokenName })({ type: 'conditionFailed' })
  }
  miss('early', 1)
  clock.ms = 61_000
  for (const op of ['put', 'delete']) write(op, 'job', 'next', 2)
  for (const version of [1, 1, 2, 3]) miss(`holder ${version}`, version)
  assert.equal(lost, ['holder 1'])
})

test('a long queue that moves is not stuck, and dead waiters leave it', () => {
  const { clock, locks, write } = queued('job', 5)
  for (clock.ms = 10_000; clock.ms < 60_000; clock.ms += 10_000) {
    for (const op of ['delete', 'put']) {
      assert.not.ok(locks.awaited()[0].isStuck)
      write(op, 'job', 'next', clock.ms)
    }
  }
  assert.equal(locks.awaited(), [])
})

test('a new leader learns a lock from its renewal, and other keys with a TTL do not displace it', () => {
  const { clock, locks, write } = queued('job', 1)
  locks.onEvents([{ type: 'leaderChanged' }])
  assert.equal(locks.all(), [])
  clock.ms = 1_000
  write('touch', 'job', 'holder', 1)
  clock.ms = 3_000
  for (let id = 0; id < 2 * LEASES_MAX; id++) write('put', `session/${id}`, 'web', id)
  assert.ok(locks.holders.size <= LEASES_MAX)
  assert.equal(
    locks.all().map(row => [row.key, row.heldSeconds, row.isAgeExact]),
    [['job', 2, false]],
  )
})

async function withCluster(work) {
  const lines = []
  const log = (_level, _text, fields) =>
    void (fields.event === 'clientRefused' && lines.push(fields))
  const cluster = await DevCluster.start({}, { log, onFatal: assert.unreachable })
  const { shardmasters, groups, token } = cluster.access
  const call = { token, timeoutMs: 60_000 }
  const admin = new ShardmasterClient({ shardmasters, ...call })
  const create = async (name, more = {}) => {
    const { token } = await admin.tokens.create({ name, role: 'writer', ...more })
    for (const url of urls)
      await until(name, async () => (await ask(token, `${url}/v1/status`)) !== 401)
    return token
  }
  const urls = Object.values(groups).flat()
  const env = {
    SHARDGLASS_TOKEN: token,
    SHARDGLASS_SHARDMASTERS: shardmasters.join(),
    SHARDGLASS_ENDPOINTS: urls.join(),
  }
  const ctl = (...args) => shardctlSays(args, env)
  const rowOf = async name =>
    (await readClients(urls, { name, sort: 'name', limit: 1 }, call)).clients[0]
  try {
    await work({ shardmasters, urls, admin, create, call, lines, ctl, rowOf })
  } finally {
    await admin.close()
    await cluster.stop()
  }
}

async function ask(token, url, init = {}) {
  const response = await fetch(url, { ...init, headers: { authorization: `Bearer ${token}` } })
  await response.arrayBuffer()
  return response.status
}

test('a cluster counts each operation once, whether forwarded or in a batch', () =>
  withCluster(async ({ shardmasters, urls, create, call, rowOf }) => {
    const token = await create('web')
    const clerk = new Clerk({ shardmasters, token, timeoutMs: 60_000, attemptTimeoutMs: 60_000 })
    await Promise.all(Array.from({ length: 100 }, (_, at) => clerk.put(`k${at}`, 'v')))
    await clerk.close()
    for (const url of urls)
      assert.is(await ask(token, `${url}/v1/kv/a`, { method: 'PUT', body: 'x' }), 204)
    assert.is(await ask(token, `${urls[0]}/v1/keys`), 200)
    // Report totals, because rates depend on the speed of the machine.
    const { row } = ClientCounters.prototype
    ClientCounters.prototype.row = function (...args) {
      return { ...row.apply(this, args), ...this.totals }
    }
    const found = await rowOf('web').finally(() => Object.assign(ClientCounters.prototype, { row }))
    assert.is(found.requests - found.errors, 103)
    assert.ok((await readUsage(shardmasters, call)).lastUsedAt.has('web'))
    for (const query of ['limit=0', 'limit=x', 'limit=2001', 'sort=size']) {
      assert.is(await ask(token, `${urls[0]}/v1/clients?${query}`), 400, query)
    }
  }))

test('each kind of refusal is named and logged once, and a long-lived token announces its expiry', () =>
  withCluster(async ({ urls: [url], admin, create, call, lines, rowOf, ctl }) => {
    const cases = [
      ['role', 'forbidden', await create('role', { role: 'reader', ttlMs: 7 * DAY_MS })],
      ['prefix', 'forbidden', await create('prefix', { prefix: 'p/', ttlMs: 10 * DAY_MS })],
      ['gone', 'revoked', await create('gone', { ttlMs: 10 * DAY_MS })],
      [
        'old',
        'expired',
        (await admin.tokens.create({ name: 'old', role: 'writer', ttlMs: 1_000 })).token,
      ],
      ['(unknown)', 'unknown', 'a-mistyped-secret'],
    ]
    await admin.tokens.revoke('gone')
    await create('later', { ttlMs: 15 * DAY_MS })
    for (const [name, reason, token] of cases) {
      const put = () => ask(token, `${url}/v1/kv/a`, { method: 'PUT', body: 'x' })
      await until(name, async () => (await put()) > 400)
      for (let count = 0; count < 10; count++) await put()
      assert.is((await rowOf(name)).lastRefusal.reason, reason)
    }
    assert.equal(
      lines.map(line => [line.client, line.reason]),
      cases.map(one => one.slice(0, 2)),
    )
    const metrics = await fetch(`${url}/metrics`, {
      headers: { authorization: `Bearer ${call.token}` },
    })
    assert.equal((await metrics.text()).match(/(?<=token_expiry_timestamp_seconds\{token=")\w+/g), [
      'prefix',
    ])
    assert.match(
      await ctl('clients', 'old'),
      /old: requests refused, its token expired at .* UTC \(last: put from 127/,
    )
    assert.match(await ctl('token', 'list'), /^later .*Z$/m)
  }))

test('the locks of Clerks and of HTTP clients are listed with holder and queue, within a prefix', () =>
  withCluster(async ({ shardmasters, urls, create, call, rowOf, ctl }) => {
    const [token, http] = [await create('worker'), await create('script', { prefix: 'é/' })]
    const clerk = new Clerk({ shardmasters, token, timeoutMs: 60_000 })
    const stop = new AbortController()
    const options = { ttlMs: 600_000, signal: stop.signal }
    const post = url =>
      ask(http, `${url}/v1/locks/é/job?ttl=600&wait=5min`, { method: 'POST', signal: stop.signal })
    await clerk.lock('other', options)
    assert.is(await post(urls[0]), 200)
    const waits = Promise.allSettled([
      ...urls.map(post),
      ...['é/job', 'other'].map(name => clerk.lock(name, options)),
    ])
    const listed = async (as = call) =>
      (await readLocks(urls, {}, as)).locks
        .map(row => `${row.key} ${row.holder} ${row.waiting}`)
        .join()
    try {
      await until('all wait', async () => (await listed()) === 'é/job script 3,other worker 1')
      assert.match(await listed({ ...call, token: http }), /^é\/job script \d$/)
      await until('two watches', async () => (await rowOf('worker')).watches === 2)
      assert.match(await ctl('clients'), /^script .* é\/job$/m)
    } finally {
      stop.abort()
      await waits
      await clerk.close()
    }
    await until('no waiters', async () => (await listed()) === '')
    await until('no watches', async () => (await rowOf('worker')).watches === 0)
  }))

test('a wait is blamed on the token that held the lock for most of it', () => {
  let now = 0
  const locks = new LockActivity(
    () => 1,
    () => now,
  )
  const put = {
    type: 'write',
    key: 'l',
    write: { op: 'put', ttlMs: 1e4 },
    condition: { type: 'ifAbsent' },
  }
  for (const [tokenName, ms] of [['shop', 900], ...new Array(20).fill(['billing', 5])]) {
    locks.observe(put, { tokenName })({ type: 'ok', version: now + 1 })
    now += ms
  }
  assert.equal([1_000, 150].map(ms => locks.holderOf('l', ms)).join(), 'shop,billing')
})

test('waits that a client leaves, and locks that it does not get, are counted and are no failures', () => {
  const traffic = new Traffic()
  send(traffic, 'web', 0, { problem: 'lock-held' })
  traffic.clients.note({ grant: { name: 'web' }, op: 'get' }, 'wait-cancelled', 2, 0)
  const { hangups, lockRefusals, errors, otherFailures } = traffic.clients.byName.get('web').totals
  assert.equal([hangups, lockRefusals, errors, otherFailures], [2, 1, 0, 0])
})

test.run()
