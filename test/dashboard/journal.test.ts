import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import * as z from 'zod'
import { Episodes } from '../../dashboard/recorder/episodes.ts'
import { EventLog } from '../../dashboard/recorder/event-log.ts'
import { Journal } from '../../dashboard/recorder/journal.ts'
import { pointsOf, rowOf } from '../../dashboard/recorder/sample.ts'
import { SampleStore } from '../../dashboard/recorder/sample-store.ts'

const test = suite("the files of the dashboard's history")
const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const START = 20_000 * DAY
let folder: string

test.before.each(() => {
  folder = mkdtempSync(join(tmpdir(), 'history-'))
})
test.after.each(() => rmSync(folder, { recursive: true }))

const open = (bytesMax = 1e6) =>
  new Journal({ folder, name: 'j', schema: z.object({ n: z.number() }), bytesMax })
const stored = () =>
  open()
    .load(0)
    .map(({ n }) => n)

function write(journal, at, n) {
  journal.append(at, { n })
  return journal.flush(at)
}

test('a torn or damaged line costs that line alone, and restarts make no new files', async () => {
  const tails = ['{"n":', '\0\0\0\0', '{"n":"text"}\n', '']
  for (const [n, tail] of tails.entries()) {
    await write(open(), START + n, n)
    appendFileSync(join(folder, `j-${START}.jsonl`), tail)
  }
  assert.equal(stored(), [0, 1, 2, 3])
  assert.is(readdirSync(folder).length, 1)
})

test('files are kept for seven days', async () => {
  const journal = open()
  for (let day = 0; day <= 10; day++) await write(journal, START + day * DAY, day)
  assert.equal(stored(), [3, 4, 5, 6, 7, 8, 9, 10])
})

test('the oldest files go when the size limit is reached', async () => {
  const journal = open(1_000)
  for (let n = 100; n < 400; n++) await write(journal, START + n, n)
  const size = readdirSync(folder).reduce((sum, file) => sum + statSync(join(folder, file)).size, 0)
  assert.ok(size > 900 && size <= 1_000, `${size} bytes`)
  assert.is(journal.bytes, size)
  assert.is(stored().at(-1), 399)
})

test('nothing is lost when the clock is set back', async () => {
  const journal = open()
  for (const hour of [10, 2, 11]) await write(journal, START + hour * HOUR, hour)
  assert.equal(stored(), [2, 10, 11])
})

test('a full disk is named, and what waited is written once when there is space', async () => {
  if (!existsSync('/dev/full')) return console.log('SKIPPED: a full disk: there is no /dev/full')
  const journal = open()
  const file = join(folder, `j-${START}.jsonl`)
  symlinkSync('/dev/full', file)
  for (const n of [0, 1]) await write(journal, START + n, n)
  assert.is(journal.problem, 'the disk is full')
  rmSync(file)
  await write(journal, START + 2, 2)
  assert.is(journal.problem, null)
  assert.equal(stored(), [0, 1, 2])
})

test('a spike shows at every scale, across restarts, and after its details are gone', async () => {
  const spikeAt = START + DAY - MINUTE
  const now = START + 3 * DAY
  let store = new SampleStore(folder, START)
  for (let at = START; at <= now; at += MINUTE) {
    const row = rowOf({ requests: 10, p99: at === spikeAt ? 5 : 0.01 })
    store.add({ since: at - MINUTE, at, groups: { 1: row }, shards: { 3: 10 } })
    if (at !== spikeAt && at !== now) continue
    await Promise.all([store.detail.flush(at), store.rollups.flush(at)])
    store = new SampleStore(folder, at)
  }
  const check = async (from, to) => {
    const { samples } = await store.between(from, to, now)
    const points = pointsOf(samples, 1)
    assert.is(points.filter(({ p99 }) => p99 === 5).length, 1)
    assert.ok(points.every(({ requests, sync }) => requests === 10 && sync === null))
    assert.equal(samples[0].shards, { 3: 10 })
    return points.length
  }
  assert.ok((await check(now - 7 * DAY, now)) <= 241)
  assert.is(await check(spikeAt - HOUR, spikeAt + HOUR), 121)
  const details = readdirSync(folder)
    .filter(file => file.startsWith('samples'))
    .sort()
  for (const file of details.slice(0, -2)) rmSync(join(folder, file))
  store = new SampleStore(folder, now)
  assert.is(await check(spikeAt - HOUR, spikeAt + HOUR), 25)
})

test('an ongoing event outlives the file in which it began', async () => {
  let now = START
  const log = new EventLog(folder, () => now)
  const episodes = new Episodes(log, 0)
  const state = { key: 'k', kind: 'outage', level: 'bad', text: 'down', href: null, gids: [1] }
  for (; now < START + 10 * DAY; now += DAY) {
    episodes.update([state], now)
    log.tick()
    await log.journal.flush(now)
  }
  assert.equal(
    new EventLog(folder, () => now).between(now - HOUR).map(({ at }) => at),
    [START],
  )
})

test.run()
