// Key history from the recorder to the lookup: each write is listed once, or lies in a gap.

import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DecodeError, fnv1a } from '../../../server/base/bytes.ts'
import { WriteFeed } from '../../../server/shardkv/kv/write-feed.ts'
import { KeyHasher } from '../../../server/telemetry/history/key-hasher.ts'
import { HistoryRig } from '../../support/traces/history-rig.ts'

const test = suite('stored history of keys')
const BYTES_MAX = 1024 * 1024
let rig: HistoryRig

test.before.each(() => {
  rig = new HistoryRig(BYTES_MAX)
})
test.after.each(() => rig.stop())

function put(versions: number[], by = {}, recorder = rig.recorder()): void {
  for (const version of versions)
    recorder.onWrite('put', 'a', 0, version, { ...rig.origin(version, 'app'), ...by })
  recorder.flush()
}

function linesOf(range: object): string {
  const lineOf = one =>
    one.reason ? `${one.reason} ${one.writes}` : `${one.version ?? `${one.count}×`} ${one.token}`
  return rig.read('a', range).entries.map(lineOf).join(', ')
}

test('the hash matches the reference vectors of HalfSipHash-2-4', () => {
  const hasher = new KeyHasher(Buffer.from('000102030405060700000000', 'hex'))
  assert.equal(
    ['', '\0', '\0\x01\x02\x03'].map(key => hasher.hex(key)),
    ['218d1f59b9b8', 'be552412f838', 'd5e78a175be5'],
  )
})

test('each kind of gap is named where it lies, with the number of its writes', () => {
  assert.equal([linesOf({ head: 0 }), linesOf({ head: 2 })], ['', 'pending 2'])
  put([4, 6, 9])
  put([7, 8], {}, rig.recorder({ peerToken: 'former' }))
  const old = '9 app, secret 2, 6 app, missing 1, 4 app, earlier 3'
  assert.is(linesOf({ head: 9 }), old)
  assert.is(linesOf({ head: null }), `unconfirmed null, ${old}`)
  assert.is(linesOf({ head: 1000, epoch: 1000 }), `recovery null, ${old}`)
  put([1002], { epoch: 1000 })
  assert.is(linesOf({ head: 1003 }), `pending 1, 1002 app, missing 1, recovery null, ${old}`)
})

test('a put or delete after a row accounts for both versions, also at the start of a run', () => {
  const recorder = rig.recorder()
  for (const [kind, version] of [
    ['put', 2],
    ['delete', 4],
    ['put', 7],
  ])
    recorder.onWrite(kind, 'a', 0, version, rig.origin(version, 'app'), 2)
  recorder.flush()
  assert.is(linesOf({ head: 7 }), '7 app, missing 1, 4 app, 2 app')
  const ops = rig.read('a', { head: 7 }).entries.flatMap(({ op }) => op ?? [])
  assert.equal(ops, ['put', 'delete', 'put'])
})

test("a new leader supplies a crashed leader's unsent writes, without tokens", () => {
  const follower = rig.recorder({ isLeading: false })
  put([1])
  put([1, 2], { tokenName: null }, follower)
  assert.is(linesOf({ head: 2 }), 'pending 1, 1 app')
  follower.setLeading(true)
  assert.is(linesOf({ head: 2 }), '2 null, 1 app')
})

test('after its files are deleted, the history begins again with a gap', () => {
  put([1])
  for (const name of readdirSync(rig.options.folder)) rmSync(join(rig.options.folder, name))
  put([2])
  assert.is(linesOf({ head: 2 }), '2 app, earlier 1')
})

test('successive touches are one entry per token, and wrong log time is replaced', () => {
  const recorder = rig.recorder()
  put([1], { wallMs: rig.nowMs + 600_000 })
  for (const [slot, token] of [
    [2, 'x'],
    [2, 'y'],
    [3, 'x'],
  ])
    recorder.onWrite('touch', 'a', 0, 1, rig.origin(slot, token))
  recorder.flush()
  assert.is(linesOf({ head: 1 }), '2× x, 1× y, 1 app')
  assert.is(rig.read('a', { head: 1 }).entries[2].atMs, rig.nowMs)
})

test('pages account for every write once, when batches are lost, repeated and reordered', () => {
  const draw = (text: string, end: number) => (fnv1a(`${text}.....`) >>> 8) % end
  const batches = []
  const recorder = rig.recorder({ send: batch => batches.push(batch) })
  const copies = (batch: number) => draw(`copies ${batch}`, 3)
  const expected = { writes: [], lost: 0 }
  const head = 3_500
  for (let version = 1; version <= head; version++) {
    const [key, token] = ['abcdefgh'[draw(`key ${version}`, 8)], `t${version % 7}`]
    rig.nowMs += version % 300
    recorder.onWrite('put', key, 0, version, rig.origin(3 * version, token))
    recorder.onWrite('put', 'a', 1, version, rig.origin(3 * version, 'other shard'))
    if (copies(batches.length) === 0) expected.lost += 1
    else if (key === 'a') expected.writes.unshift([version, 3 * version, token, rig.nowMs])
    if (version % 5 === 0) recorder.flush()
  }
  for (let sent = 0; sent < batches.length; sent++) {
    for (let left = copies(sent ^ 1); left > 0; left--) rig.store.append(batches[sent ^ 1])
  }
  for (const [limit, runs] of [
    [17, 1e9],
    [1000, 1e9],
    [1000, 40],
  ]) {
    const found = { writes: [], lost: 0 }
    let before = null
    do {
      let left = runs
      const page = rig.read('a', { head, limit, before }, () => left-- <= 0)
      for (const one of page.entries) {
        if (one.type === 'gap') found.lost += one.writes
        else found.writes.push([one.version, one.slot, one.token, one.atMs])
      }
      before = page.next
    } while (before !== null)
    assert.equal(found, expected, `limit ${limit}, ${runs} runs`)
  }
})

test('the history keeps to its share of the space and to the period, and says where it ends', () => {
  for (let base = 0; base < 150_000; base += 1_000) {
    rig.nowMs += 1_000
    put(Array.from({ length: 1_000 }, (_, at) => base + at + 1))
  }
  rig.store.maintain()
  assert.ok(rig.store.usage.bytes < 0.6 * BYTES_MAX, `${rig.store.usage.bytes} bytes with the log`)
  const { entries, retention } = rig.read('other', { head: 150_000 })
  assert.equal(
    entries.map(({ reason, toMs }) => [reason, toMs]),
    [['earlier', retention.oldestMs]],
  )
  rig.nowMs += rig.options.ageMsMax + 1
  rig.store.maintain()
  assert.is(linesOf({ head: 150_000 }), 'pending 150000')
})

test('a malformed body is refused, and a damaged file is set aside', () => {
  put([1])
  assert.throws(
    () => rig.store.append(Buffer.from('{}')),
    error => error instanceof DecodeError,
  )
  assert.throws(() => put([2.5]), /out of range/)
  rig.store.close()
  put([2])
  assert.is(linesOf({ head: 2 }), '2 app, 1 app')
  rig.store.close()
  writeFileSync(join(rig.options.folder, 'key-history.db'), 'x'.repeat(9_000))
  put([3])
  assert.is(linesOf({ head: 3 }), '3 app, earlier 2')
  assert.match(rig.notes[0], 'quarantined')
})

test('a transaction that two tokens sent has an unknown token', () => {
  const feed = new WriteFeed({})
  feed.observer = { tokenOf: id => `token ${id}` }
  const txn = { client: 'c', number: 1, fingerprint: 2 }
  const after = (id: number) => feed.onTransaction(txn, id) ?? feed.tokenOf(txn)
  assert.equal([1, 1, 2, 1].map(after), ['token 1', 'token 1', null, null])
})

test.run()
