// The detector of change over long times and many clients, without the rest of the dashboard.

import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { ChangeReport } from '../../dashboard/recorder/change/report.ts'
import { ClientMemory, clientFiguresOf } from '../../dashboard/recorder/client-sample.ts'
import { clientRowOf, downsample } from '../../dashboard/recorder/sample.ts'
import { FailedHandshakes, SOURCES_MAX } from '../../server/http/clients/failed-handshakes.ts'
import { clientList, steady } from '../support/dashboard/simulated-clients.ts'
import { Random } from '../support/random.ts'

const test = suite('the detector of change')
const STEP = 10
const HOUR = 3_600
const DAY = 24 * HOUR

function recorder() {
  const memory = new ClientMemory()
  const report = new ChangeReport()
  const record = (second: number, clients: object, handshakes?: readonly object[]) => {
    const at = 1_700_006_400_000 + 1000 * second
    const list = clientList(clients)
    memory.note(list, at)
    const rows = [...memory.figures(list)].map(([name, one]) => [name, clientRowOf(one)])
    const sample = { since: at - 1000 * STEP, at, groups: {}, shards: {}, handshakes }
    sample.clients = Object.fromEntries(rows)
    report.add(sample)
    return { sample, findings: report.findings(at, () => []) }
  }
  return { report, record }
}

/** The figures of a client that makes `rate` calls a second on average, counted over one step. */
function drawn(random: Random, rate: number, conflictShare = 0.02) {
  const noisy = (mean: number) =>
    Math.max(0, Math.round(mean + Math.sqrt(3 * mean) * (2 * random.next() - 1)))
  const reads = noisy(0.7 * rate * STEP)
  const writes = noisy(0.3 * rate * STEP)
  const counts = {
    reads,
    writes,
    requests: reads + writes,
    misses: Math.min(reads, noisy(0.1 * reads)),
  }
  counts.conflicts = Math.min(writes, noisy(conflictShare * writes))
  const rates = Object.entries(counts).map(([name, count]) => [name, count / STEP])
  const latency = { p50: 0.001 + 0.002 * random.next(), p99: 0.005 + 0.05 * random.next() ** 4 }
  return { ...steady(counts.requests / STEP, latency), ...Object.fromEntries(rates) }
}

/** The notes after two minutes of one sample, and a minute of another. */
function notesAfter(before: object, after: object): string {
  const report = new ChangeReport()
  for (let at = 1e4; at <= 18e4; at += 1e4)
    report.add({ since: at - 1e4, at, groups: {}, shards: {}, ...(at > 12e4 ? after : before) })
  return report
    .findings(18e4, () => [])
    .map(({ text }) => text)
    .join(' ')
}

test('a client that turns to another method at the same rate is noted', () => {
  const clients = { app: clientRowOf({ ...clientFiguresOf([]), ...steady(100) }) }
  const calling = rates => ({ clients, methods: { app: rates } })
  const usual = calling({ Range: 50, Put: 50 })
  assert.equal(notesAfter(usual, usual), '')
  assert.match(
    notesAfter(usual, calling({ Range: 50, DeleteRange: 50 })),
    /^app: began to send 50\S* DeleteRange calls/,
  )
  assert.equal(notesAfter({ clients }, usual), '', 'an earlier release recorded no methods')
})

test('a keyspace whose leases pile up or lapse is noted', () => {
  const holding = figures => ({
    keyspaces: { shop: clientRowOf({ ...clientFiguresOf([]), stored: 1, leases: 20, ...figures }) },
  })
  assert.match(
    notesAfter(holding(), holding({ leases: 900 })),
    /^Keyspace shop: 900 leases .* up from 20/,
  )
  assert.match(notesAfter(holding(), holding({ lapses: 3 })), /leases\/s expire without a renewal/)
  assert.equal(notesAfter(holding(), holding({ stored: 0, leases: 0 })), '', 'its leader is silent')
})

test("the mean of a keyspace's method counts the time in which it was idle", () => {
  const sampleAt = (at, keyspaces) => ({ since: at - 10, at, groups: {}, shards: {}, keyspaces })
  const samples = [sampleAt(10, { a: [8], 'a/Put': [8] }), sampleAt(20, { a: [] })]
  assert.deepEqual(downsample(samples, 100)[0].keyspaces, { a: [4], 'a/Put': [4] })
})

test('a healthy week raises no warning, and few notes', () => {
  const random = new Random(1, 'week')
  const { record } = recorder()
  const noted = new Set<string>()
  for (let second = 0; second < 7 * DAY; second += STEP) {
    const day = Math.floor(second / DAY)
    const time = second % DAY
    const wave = 1.1 - Math.cos((2 * Math.PI * time) / DAY)
    const isDeploying = time % (6 * HOUR) < 60
    const clients = {
      shop: isDeploying ? {} : drawn(random, 100 * wave),
      counter: drawn(random, 10 * wave, 0.5),
      rare: drawn(random, 0.05, 0.2),
      ...(time >= 2 * HOUR && time < 2.5 * HOUR && { nightly: drawn(random, 800) }),
      // Each day a new client replaces that of the day before.
      [`trial-${day}`]: drawn(random, 8),
    }
    // A scanner, and an administrator's typo.
    const isScanned = time % HOUR < 2 * STEP
    const handshakes = isScanned ? [{ address: '10.9.9.9', cause: 'plain', rate: 5 }] : []
    for (const { level, text, subjects } of record(second, clients, handshakes).findings) {
      assert.equal(level, 'note', text)
      for (const name of subjects) noted.add(`${name} ${Math.floor(second / HOUR)}`)
    }
  }
  const names = [...noted].map(one => one.split(' ')[0])
  assert.ok(names.includes('nightly') && names.includes('trial-3') && names.includes('shop'))
  const calm = names.filter(name => name === 'counter' || name === 'rare')
  assert.ok(calm.length <= 7, `${calm.length} hours with a note on a client that has not changed`)
})

test('1,000 tokens and 10,000 addresses stay within the bounds, and displace no known client', () => {
  const random = new Random(1, 'crowd')
  const { record, report } = recorder()
  const table = new FailedHandshakes()
  const samples = []
  let findings = []
  for (let second = 0; second < 40 * 60; second += STEP) {
    const isCrowded = second >= 120
    const crowd = Array.from({ length: isCrowded ? 1_000 : 0 }, (_, index) => [
      `application-${index}`.padEnd(64, 'x'),
      drawn(random, index < 150 ? 50 * random.next() : 0.1),
    ])
    const shop = second < 38 * 60 ? steady(12) : steady(12, { conflicts: 6 })
    const clients = {
      shop,
      ...Object.fromEntries(crowd),
      '(unknown)': { requests: 9e4, refused: 9e4 },
    }
    const first = random.between(0, 9_999)
    for (let index = 0; isCrowded && index < 10_000; index++)
      table.note(`10.1.0.${(first + index) % 10_000}`, 'plain', 1000 * second)
    assert.ok(table.current.size <= SOURCES_MAX + 1)
    const recorded = record(second, clients, table.rows(1000 * second))
    samples.push(recorded.sample)
    findings = recorded.findings
    assert.ok(Object.hasOwn(recorded.sample.clients, 'shop'))
    assert.ok(JSON.stringify(recorded.sample).length < 13_000)
    assert.ok(report.seriesCount < 3_000, `${report.seriesCount}`)
    assert.ok(findings.length <= 8 && findings.every(({ level }) => level !== 'bad'))
  }
  assert.match(findings[0].text, /^shop: no write has succeeded/)
  for (const rollup of downsample(samples, 300_000))
    assert.ok(JSON.stringify(rollup).length < 26_000)
})

test('a busy client without one of the kept places gets a note when it stops', () => {
  const { record } = recorder()
  const crowd = Object.fromEntries(Array.from({ length: 150 }, (_, at) => [`app-${at}`, steady(1)]))
  record(0, crowd)
  for (let second = STEP; second < 200; second += STEP)
    record(second, { ...crowd, late: steady(6) })
  const texts = [200, 210, 220, 230].flatMap(second => record(second, crowd).findings)
  assert.match(texts.at(-1).text, /late: sent 6 requests.s, and nothing since/)
})

test('an address whose other handshakes finish is not taken for one with a wrong CA', () => {
  const table = new FailedHandshakes()
  for (const address of ['10.0.0.1', '10.0.0.2']) table.note(address, 'aborted', 0)
  table.noteFinished('::ffff:10.0.0.2', 0)
  assert.deepEqual(
    table.rows(10_000).map(({ cause }) => cause),
    ['aborted', 'sporadic'],
  )
})

test.run()
