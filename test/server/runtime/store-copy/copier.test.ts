// A new replica copies its leader's store: all of it, or it leaves its directory as it was.

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { COPY_PIECE_BYTES } from '../../../../server/base/limits.ts'
import type { PeerResponse } from '../../../../server/http/peer-endpoint.ts'
import { decodeRecord } from '../../../../server/paxos/record.ts'
import { type CopierOptions, copyStore } from '../../../../server/runtime/store-copy/copier.ts'
import { DiskCatchUp } from '../../../../server/runtime/store-copy/disk-catch-up.ts'
import { BEGIN, CHUNK, OFFER } from '../../../../server/runtime/store-copy/protocol.ts'
import { FILE_FORM, type LmdbStore } from '../../../../server/storage/lmdb/lmdb-store.ts'
import { openWal } from '../../../../server/storage/log/log-writer.ts'
import { prepare } from '../../../support/prepare.ts'
import { list } from '../../../support/storage/both-stores.ts'
import {
  DECIDED,
  FORMED,
  LARGE,
  largeStore,
  openStore,
  TestDonor,
} from '../../../support/storage/test-donor.ts'
import { until } from '../../../support/until.ts'

const test = suite('copying a store')
const folder = fs.mkdtempSync(join(tmpdir(), 'shardglass-copy-'))
const WISH = { cluster: 'test', gid: 1, replica: 2, form: FILE_FORM, rules: 2 }
const leaders: TestDonor[] = []
let store: LmdbStore

prepare(test, async () => {
  store = await largeStore(join(folder, 'leader'))
})
test.after.each(async () => void (await Promise.all(leaders.splice(0).map(one => one.stop()))))
test.after(async () => {
  await store?.close()
  fs.rmSync(folder, { recursive: true })
})

async function leaderWith(...given: Partial<Parameters<typeof TestDonor.start>>) {
  const leader = await TestDonor.start(given[0] ?? store, given[1])
  leaders.push(leader)
  return leader
}

function newcomer(more: Partial<CopierOptions> = {}) {
  const dir = fs.mkdtempSync(join(folder, 'new-'))
  const folders = { logDir: join(dir, 'log'), storeDir: join(dir, 'store') }
  for (const one of Object.values(folders)) fs.mkdirSync(one)
  const warnings: string[] = []
  const copy = () =>
    copyStore({
      ...{ ...WISH, folders, urls: leaders.map(({ url }) => url) },
      peerTokens: () => ['peer'],
      log: (level, _, fields) => void (level === 'warn' && warnings.push(`${fields?.reason}`)),
      onProgress: () => undefined,
      ...more,
    })
  const files = () => Object.values(folders).flatMap(one => fs.readdirSync(one))
  return { ...folders, warnings, copy, files }
}

async function assertWhole({ storeDir }: { storeDir: string }): Promise<void> {
  assert.equal(fs.readdirSync(storeDir), ['data.mdb'])
  const copy = await openStore(storeDir)
  const found = list(copy)
  await copy.close()
  assert.ok(isDeepStrictEqual(found, LARGE), 'it has all entries')
}

function ask({ lender }: TestDonor, type: string, more: object = {}): Promise<PeerResponse> {
  const answer = lender.respond(type, Buffer.from(JSON.stringify({ ...WISH, ...more })))
  assert.ok(answer)
  return answer
}

async function begin(leader: TestDonor): Promise<{ loan: string; bytes: number }> {
  return JSON.parse(String((await ask(leader, BEGIN)).body))
}

test("a learner gets the leader's store, and a log with only the members and the version marker", async () => {
  const [follower, leader] = [await leaderWith(), await leaderWith()]
  follower.role = 'follower'
  const shown: number[] = []
  const node = newcomer({ onProgress: ({ bytes, total }) => void shown.push(bytes / total) })
  const copied = await node.copy()
  assert.equal([copied?.from, copied?.decided, node.warnings], [1, DECIDED, []])
  assert.equal([shown[0], shown.at(-1), shown.length - 1], [0, 1, copied?.chunks])
  await assertWhole(node)
  const nothing = () => undefined
  const log = { dir: node.logDir, header: () => [], onDurable: nothing, onFailure: nothing }
  const { wal, recovered } = await openWal({ ...log, segmentBytes: 4_096 })
  await wal.close()
  assert.equal(recovered.map(decodeRecord), [FORMED, { type: 'marked', rules: 1 }])
  assert.equal(follower.calls, [])
  assert.equal([leader.calls[0], leader.calls[1], leader.calls.at(-1)], ['lend', 'image', 'close'])
  const told = leader.calls.filter(call => typeof call === 'object').map(({ bytes }) => bytes)
  assert.equal(told, [copied?.bytes])
})

test('a copy handles at most one piece per turn of the event loop', async () => {
  await leaderWith()
  let [copied, most, isDone] = [0, 0, false]
  const onProgress = ({ bytes }) => {
    copied = bytes
  }
  const copying = newcomer({ onProgress })
    .copy()
    .finally(() => {
      isDone = true
    })
  while (!isDone) {
    const before = copied
    await new Promise(setImmediate)
    most = Math.max(most, copied - before)
  }
  await copying
  assert.is(most, COPY_PIECE_BYTES)
})

test('all of the file is synced before it gets the name of a store', async () => {
  await leaderWith()
  const node = newcomer()
  const handle = await fs.promises.open(folder)
  const handles = Object.getPrototypeOf(handle)
  await handle.close()
  const { datasync } = handles
  let synced = 0
  handles.datasync = function (this: fs.promises.FileHandle) {
    if (!node.files().includes('data.mdb')) synced = fs.fstatSync(this.fd).size
    return datasync.call(this)
  }
  try {
    assert.is((await node.copy())?.bytes, synced)
  } finally {
    handles.datasync = datasync
  }
})

test('the next chunk is requested before the last one is reported as written', async () => {
  const leader = await leaderWith()
  const { lender } = leader
  const answer = lender.respond.bind(lender)
  let asked = 0
  lender.respond = (type, body) => {
    if (type === CHUNK) asked += 1
    return answer(type, body)
  }
  const askedAtProgress: number[] = []
  await newcomer({ onProgress: () => void askedAtProgress.push(asked) }).copy()
  assert.equal(askedAtProgress.slice(0, 3), [0, 2, 3])
})

test("each chunk waits for the donor's pacer, as repair", async () => {
  const leader = await leaderWith()
  const { loan } = await begin(leader)
  const paid = []
  leader.pace = async (...step) => void paid.push(await sleep(0, step))
  await ask(leader, CHUNK, { loan, at: 0 })
  assert.equal(paid, [['repair', { bytes: COPY_PIECE_BYTES }]])
})

test('a running replica refuses the store of another log', async () => {
  const { url } = await leaderWith()
  const folders = newcomer()
  const reasons = []
  const log = (_, __, { reason }) => reasons.push(reason)
  const copier = () => ({ ...WISH, folders, urls: [url], peerTokens: () => ['peer'], log })
  const result = await new Promise((complete, onFatal) =>
    new DiskCatchUp({ store, copier, complete, onFatal }).copyStore('test+1.0'),
  )
  assert.equal([result.store, folders.files()], [null, []])
  assert.match(reasons.join(), 'belongs to another log')
})

test('a leader that is just being elected is waited for', async () => {
  const leader = await leaderWith()
  leader.isReady = false
  leader.tamper = answer => {
    leader.isReady = true
    return answer
  }
  assert.is((await newcomer().copy())?.from, 0)
})

test('if no known replica leads, a ready follower is the donor', async () => {
  const [behind, follower] = [await leaderWith(), await leaderWith()]
  for (const one of [behind, follower]) one.role = 'follower'
  behind.isReady = false
  assert.is((await newcomer().copy())?.from, 1)
})

test('a chunk that is damaged, lost, or from another offset is requested again', async () => {
  const leader = await leaderWith()
  let last: PeerResponse | null = null
  const faults = new Map<number, (answer: PeerResponse) => PeerResponse | null>([
    [1, answer => ({ ...answer, body: Buffer.from(answer.body).fill('x', 5_000, 5_001) })],
    [2, () => null],
    [3, () => last],
  ])
  leader.tamper = (answer, { at = 0 }) => {
    const fault = faults.get(at / COPY_PIECE_BYTES)
    if (faults.delete(at / COPY_PIECE_BYTES)) return fault?.(answer) ?? null
    last = { ...answer, body: Buffer.from(answer.body) }
    return answer
  }
  const asked: number[] = []
  const { tamper } = leader
  leader.tamper = (answer, wish) => {
    if (wish.type === CHUNK) asked.push((wish.at ?? 0) / COPY_PIECE_BYTES)
    return tamper(answer, wish)
  }
  const node = newcomer()
  await node.copy()
  assert.equal([asked.slice(0, 8), node.warnings], [[0, 1, 1, 2, 2, 3, 3, 4], []])
  await assertWhole(node)
})

test('if the donor dies, the copy starts over with the next leader', async () => {
  const [first, second] = [await leaderWith(), await leaderWith()]
  second.role = 'follower'
  first.tamper = (answer, { at = 0 }) => {
    if (at > 3 * COPY_PIECE_BYTES) second.role = 'leader'
    return second.role === 'leader' ? null : answer
  }
  const node = newcomer()
  assert.is((await node.copy())?.from, 1)
  assert.match(node.warnings.join(), /^it is unreachable[^,]*$/)
  await assertWhole(node)
})

test('a copy that never completes leaves no file, and reports why', async () => {
  const leader = await leaderWith()
  leader.tamper = (answer, { at = 0 }) => (at > 0 ? { ...answer, body: 'odd' } : answer)
  const node = newcomer()
  assert.is(await node.copy(), null)
  assert.equal([node.files(), node.warnings], [[], Array(3).fill('a chunk arrived damaged')])
})

test('a store is not copied that is small, mostly free, of a newer cluster version, or too large for the disk', async () => {
  const { fileBytes, usedBytes } = store.usage()
  const cases: readonly [Partial<ReturnType<LmdbStore['usage']>>, number, RegExp][] = [
    [{ usedBytes: 1e6 }, 1, /^$/],
    [{ fileBytes: 5 * usedBytes }, 1, /most of its file is free/],
    [{}, 99, /it is at cluster version 99/],
    [{}, 1, /not enough free disk space for/],
  ]
  const leader = await leaderWith({ image: () => store.image(), usage: () => usage })
  let usage = { fileBytes, usedBytes }
  leader.tamper = (answer, { type }) => {
    if (type !== BEGIN) return answer
    return { ...answer, body: JSON.stringify({ ...JSON.parse(`${answer.body}`), bytes: 2 ** 52 }) }
  }
  for (const [own, marked, reason] of cases) {
    usage = { fileBytes, usedBytes, ...own }
    leader.marked = marked
    const node = newcomer()
    assert.is(await node.copy(), null)
    assert.match(node.warnings.join(), reason)
    assert.equal(node.files(), [])
  }
})

test('a directory that has a log or a store is left as it is', async () => {
  const leader = await leaderWith()
  for (const [place, name] of [
    ['logDir', 'segment'],
    ['storeDir', 'data.mdb'],
  ] as const) {
    const node = newcomer()
    fs.writeFileSync(join(node[place], name), '')
    assert.is(await node.copy(), null)
    assert.equal([node.files(), leader.calls], [[name], []])
  }
})

test('a donor refuses another group or kind of machine, or a cluster version that began meanwhile', async () => {
  const image = () => {
    leader.marked = 3
    return store.image()
  }
  const leader = await leaderWith({ image, usage: () => store.usage() })
  const statuses = []
  for (const odd of [{ cluster: 'x' }, { gid: 2 }, { form: '1-x' }, { replica: 9 }, { gid: '1' }]) {
    statuses.push((await ask(leader, BEGIN, odd)).status)
  }
  assert.equal([statuses, leader.calls], [[421, 421, 409, 400, 400], []])
  assert.is((await ask(leader, OFFER)).status, 200)
  assert.match(String((await ask(leader, BEGIN)).body), 'it is at cluster version 3')
})

test('chunks are served for the latest copy only, one at a time', async () => {
  const leader = await leaderWith()
  const [former, { loan, bytes }] = [await begin(leader), await begin(leader)]
  const piece = (more: object) => ask(leader, CHUNK, { loan, at: 0, ...more })
  const answers = await Promise.all([{ loan: former.loan }, { at: bytes }, {}, {}].map(piece))
  assert.equal(
    answers.map(({ status }) => status),
    [410, 400, 200, 409],
  )
  assert.equal(leader.calls.filter(call => call === 'close').length, 1)
})

test('a file that nobody asks for any more is closed', async () => {
  const leader = await leaderWith(store, 200)
  const { loan } = await begin(leader)
  await until('it is let go', () => leader.calls.includes('close'))
  assert.is((await ask(leader, CHUNK, { loan, at: 0 })).status, 410)
})

test('the log is kept however long a chunk takes', async () => {
  const leader = await leaderWith()
  await begin(leader)
  const isKeptAgain = () => leader.calls.filter(call => call === 'lend').length > 1
  await until('the core is told again', isKeptAgain)
})

test('a file that fits only with the reserve of the disk is not copied', async () => {
  await leaderWith()
  const { blocks, bsize } = fs.statfsSync(folder)
  const node = newcomer({ reserveBytes: blocks * bsize })
  assert.equal([await node.copy(), node.files()], [null, []])
  assert.match(node.warnings.join(), 'not enough free disk space')
})

test.run()
