// Two archives: nodes fail over, the archives copy each other, and readers merge them.

import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { Archive } from '../../../ops/archive/archive.ts'
import { createArchiveApp } from '../../../ops/archive/archive-app.ts'
import { ArchiveClient } from '../../../ops/archive/client.ts'
import { Copier, FEED_PATH } from '../../../ops/archive/copies/copier.ts'
import { Feed } from '../../../ops/archive/copies/feed.ts'
import { readPage } from '../../../ops/archive/copies/page.ts'
import { scanPages } from '../../../ops/archive/export.ts'
import { HistoryStore } from '../../../ops/archive/history/history-store.ts'
import { Search } from '../../../ops/archive/search.ts'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { createAuth, hashToken } from '../../../server/http/gate/auth.ts'
import { startHttpServer } from '../../../server/http/server.ts'
import { ArchiveLink } from '../../../server/telemetry/history/archive-link.ts'
import { WriteRecorder } from '../../../server/telemetry/history/write-recorder.ts'
import { ArchiveConnection } from '../../../server/telemetry/traces/archive-connection.ts'
import { handoffSpans, instanceSpan, protobufBody } from '../../support/traces/archive-spans.ts'
import { until } from '../../support/until.ts'

const test = suite('two archives')
const [PEER, ADMIN, READER] = ['p', 'a', 'r'].map(letter => letter.repeat(32))
const MICROS = (Date.now() - 60_000) * 1000
const BOUNDS = { sync: 'normal', bytesMax: 64 * 1024 ** 2, ageMsMax: 86_400_000 }
const root = mkdtempSync(join(tmpdir(), 'archive-copies-'))
const [log, peerTokens] = [() => undefined, () => [PEER]]
const closers = []
/** The archives that the cluster lists. */
let listed = []
const urls = () => listed.map(({ url }) => url)

test.after.each(async () => {
  listed = []
  await Promise.all(closers.splice(0).map(close => close()))
})
test.after(() => rmSync(root, { recursive: true }))

async function start(folder = mkdtempSync(join(root, 'archive-'))) {
  const archive = await Archive.start({
    ...BOUNDS,
    folder,
    version: 'test',
    onNote: log,
    onFatal: assert.fail,
  })
  const tokens = Object.entries({ admin: ADMIN, reader: READER }).map(([role, token]) => ({
    name: role,
    role,
    hash: hashToken(token),
  }))
  const auth = createAuth({ tokens, peerTokens })
  const app = createArchiveApp({ archive, version: 'test', auth, onFault: log, nowMs: Date.now })
  const server = await startHttpServer({ app, host: '127.0.0.1', port: 0 })
  const url = `http://127.0.0.1:${server.port}`
  const peers = () => urls().filter(other => other !== url)
  const copier = new Copier({ archive, folder, peers, peerToken: () => PEER, log })
  let stopped = null
  const stop = () => {
    stopped ??= Promise.all([server.close({ graceMs: 0 }), copier.stop()]).then(() =>
      archive.close(),
    )
    return stopped
  }
  closers.push(stop)
  return { archive, url, folder, copier, stop }
}

function clientOf(...archives) {
  const [url, ...others] = archives.map(one => one.url)
  const client = new ArchiveClient({ url, others, token: ADMIN, timeoutMs: 3_600_000 })
  closers.push(() => client.close())
  return client
}

function pair(one, other) {
  listed = [one, other]
  return until(
    'both are filled',
    () => one.copier.copiedFrom.includes(other.url) && other.copier.copiedFrom.includes(one.url),
  )
}

function batchOf(version: number, kind = 'put', atMs = version): Buffer {
  const sent = []
  const recorder = new WriteRecorder({
    gid: 1,
    peerToken: () => PEER,
    nowMs: () => atMs,
    send: batch => sent.push(batch),
  })
  recorder.onWrite(kind, 'key', 0, version, {
    epoch: 0,
    identity: '',
    slot: atMs,
    wallMs: atMs,
    tokenName: 'shop',
  })
  recorder.flush()
  return sent[0]
}

const handoff = (shard: number) =>
  handoffSpans({ config: 1, shard, from: 1, to: 2, startMicros: MICROS })
const instance = (slot: number) =>
  instanceSpan({ slot, startMicros: MICROS + Math.floor(slot / 9) })
const store = ({ archive }, spans) =>
  archive.store({ encoding: 'protobuf', isGzip: false, body: protobufBody(spans) })

function violate({ archive }, summary: string): void {
  archive.audit.auditor.violations.add(
    { check: 'quorum', subject: summary, summary, evidence: [] },
    1,
  )
}

test('history, rare spans and violations outlive two deaths, and fill an archive that returns', async () => {
  const [first, second, third] = await Promise.all([start(), start(), start()])
  const link = new ArchiveLink({ url: urls, peerTokens, log })
  closers.push(() => link.stop(0))
  const spans = new ArchiveConnection(urls, peerTokens)
  const write = async (version: number) => {
    link.send(batchOf(version))
    const body = protobufBody([...handoff(version), instance(version)])
    await until('it is sent', async () => (await spans.send({ body, spans: 3 })).type === 'sent')
    await link.sending
  }
  const hasAll = (archive, head: number) => {
    const client = clientOf(archive)
    const own = new ArchiveLink({ url: archive.url, peerTokens, log })
    closers.push(() => own.stop(0))
    return until(`it has ${head} writes and handoffs`, async () => {
      const { entries = [] } = await own.lookUp('key', '', { shard: 0, head, limit: 9 })
      const { handoffs } = (await client.handoffs()).value
      return entries.filter(one => one.token === 'shop').length === head && handoffs.length === head
    })
  }
  violate(first, 'one vote')
  await store(first, [instance(99)])
  await pair(first, second)
  await write(1)
  await hasAll(second, 1)
  assert.equal((await clientOf(second).instance(1, 99)).type, 'absent')
  await first.stop()
  await write(2)
  await pair(second, third)
  await second.stop()
  await write(3)
  await hasAll(third, 3)
  const { entries } = await link.lookUp('key', '', { shard: 0, head: 3, limit: 9 })
  assert.equal(entries.map(({ version }) => version).join(), '3,2,1')
  assert.equal((await clientOf(second, third).acknowledge(1)).value.summary, 'one vote')
  const returned = await start(first.folder)
  await pair(third, returned)
  await hasAll(returned, 3)
  assert.equal(returned.archive.audit.report().violations[0].acknowledged.by, 'admin')
  assert.equal(returned.archive.status().retention[0].spans, 6)
})

test('readers get each row once and in order, and do not wait for a frozen archive', async () => {
  const [one, other] = await Promise.all([start(), start()])
  const slots = Array.from({ length: 30 }, (_, at) => at + 1)
  await store(one, [
    ...slots.filter(slot => slot % 3 !== 0).map(instance),
    ...[1, 2, 3].flatMap(handoff),
  ])
  await store(other, [
    ...slots.filter(slot => slot % 3 !== 1).map(instance),
    ...[3, 4].flatMap(handoff),
  ])
  const client = clientOf(one, other)
  // A pause of this process must not pass for a frozen archive.
  client.fanOut.unlessFrozen = (_, result) => result
  const all = async (list: string, query: object) => {
    const { next, [list]: rows } = (await client[list](query)).value
    assert.ok(rows.length <= query.limit)
    return next === null ? rows : [...rows, ...(await all(list, { ...query, before: next }))]
  }
  for (const limit of [1, 7, 1_000]) {
    for (const [order, key] of Object.entries({
      newest: 'startMicros',
      slowest: 'durationMicros',
    })) {
      const rows = await all('instances', { order, limit })
      assert.deepEqual(rows.map(({ slot }) => slot).sort(), slots.toSorted())
      assert.deepEqual(
        rows,
        rows.toSorted((a, b) => b[key] - a[key]),
      )
    }
    assert.equal((await all('handoffs', { limit })).map(({ shard }) => shard).join(), '1,2,3,4')
  }
  for (const query of [{ limit: 0 }, { limit: 1_001 }, { before: 'x~y' }])
    assert.equal((await client.spans(query)).code, 'refused')
  assert.equal((await client.handoff(1, 3)).value.spans.length, 2)
  const scanned = []
  for await (const page of scanPages(client, {})) scanned.push(...page.spans)
  assert.equal(scanned.length, 38)
  violate(one, 'here')
  violate(other, 'there')
  for (const open of [1, 0]) {
    await client.acknowledge(1)
    assert.equal((await client.audit()).value.checks[0].open, open)
  }
  const feed = async (token: string, query = '') =>
    (await callNode(one.url, { path: FEED_PATH + query, token, timeoutMs: 60_000 })).status
  assert.deepEqual([await feed(READER), await feed(PEER, '?after=1')], [403, 400])

  const frozen = createServer(socket => socket.on('error', log).resume())
  await new Promise(resolve => frozen.listen(0, '127.0.0.1', resolve))
  closers.push(() => frozen.close())
  const beside = clientOf({ url: `http://127.0.0.1:${frozen.address().port}` }, other)
  assert.equal((await beside.instances()).value.instances.length, 20)
  assert.match((await beside.instance(1, 1)).reason, /another archive may have it/)
  assert.equal((await beside.scan()).value.gaps.length, 1)
})

test('copying back and forth across compactions stores each write once, and misses no touch', () => {
  let nowMs = 0
  const [one, other] = [1, 2].map(() => {
    const folder = mkdtempSync(join(root, 'history-'))
    const history = new HistoryStore({ ...BOUNDS, folder, nowMs: () => nowMs })
    closers.push(() => history.close())
    return { folder, history, cursor: {} }
  })
  const bytesOf = ({ data }) => Buffer.from(data, 'base64')
  const copy = (from, to) => {
    const { runs, batches, cursor, hasMore } = readPage(from.folder, new Search(), to.cursor)
    to.history.appendCopies(
      runs.map(run => ({ ...run, data: () => bytesOf(run) })),
      batches.map(bytesOf),
    )
    to.cursor = cursor
    if (hasMore) copy(from, to)
  }
  const compact = ({ history }) => {
    nowMs += 700_000
    history.maintain()
  }
  /** The writes that each archive stores, after they have copied each other. */
  const synced = () => {
    copy(one, other)
    copy(other, one)
    return [one, other].map(({ folder }) => {
      const { runs, batches } = readPage(folder, new Search(), {})
      return runs.reduce((sum, run) => sum + bytesOf(run)[0], batches.length)
    })
  }
  for (let version = 1; version <= 6; version++) {
    one.history.append(batchOf(version))
    assert.deepEqual(synced(), [version, version])
    compact(version % 3 === 0 ? other : one)
  }
  compact(one)
  for (const batch of [batchOf(6, 'touch', 50), batchOf(7, 'put', 50)]) {
    one.history.append(batch)
    compact(one)
  }
  assert.deepEqual(synced(), [8, 8])
})

test('news is acknowledged once it is copied, and a frozen follower is awaited only once', async () => {
  const feed = new Feed()
  const isPrompt = async promise => {
    let isSettled = false
    void promise.then(() => (isSettled = true))
    for (let turn = 0; turn < 10; turn++) await null
    return isSettled
  }
  assert.ok(await isPrompt(feed.publish()))
  void feed.follow(feed.version)
  const published = feed.publish()
  assert.ok(!(await isPrompt(published)))
  void feed.follow(feed.version)
  assert.ok(await isPrompt(published))
  const unconfirmed = feed.publish()
  await until('the wait ends', () => isPrompt(unconfirmed))
  assert.ok(await isPrompt(feed.publish()))
})

test.run()
