// Nodes and the dashboard follow the archive that --services-file names.

import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Clients } from '../../../dashboard/services.ts'
import { followArchive } from '../../../server/credentials/services-file.ts'
import { SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { openExports } from '../../../server/telemetry/traces/receivers.ts'
import { made } from '../../../server/telemetry/traces/span.ts'
import { MockCollector } from '../../support/traces/mock-collector.ts'
import { until } from '../../support/until.ts'

const test = suite('the services file')
const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
const servicesFile = join(folder, 'services.json')
const quiet = () => undefined
let archives = []

test.before.each(async () => {
  rmSync(servicesFile, { force: true })
  archives = [await MockCollector.start(), await MockCollector.start()]
})
test.after.each(() => Promise.all(archives.map(one => one.stop())))
test.after(() => rmSync(folder, { recursive: true }))

function write(text) {
  writeFileSync(`${servicesFile}.new`, text)
  renameSync(`${servicesFile}.new`, servicesFile)
}

const name = archive => write(JSON.stringify({ archive, dashboard: null }))

test('a missing file names no archive, and an invalid one keeps the previous address', () => {
  const errors = []
  const log = (level, _text, fields) => level === 'error' && errors.push(fields.error)
  const archive = followArchive({ servicesFile, archive: 'http://flag' }, log)
  assert.equal([archive(), errors], [['http://flag'], []])
  name('http://one')
  assert.equal(archive(), ['http://one'])
  for (const text of ['{', '{"archive": "one:80"}']) {
    write(text)
    assert.equal([archive(), archive()], [['http://one'], ['http://one']])
  }
  assert.is(errors.length, 2)
  assert.match(errors[1], 'not a base URL')
})

test('spans that were queued while there was no archive reach the next one', async () => {
  const [out] = await openExports({
    archive: followArchive({ servicesFile }, quiet),
    resource: { cluster: 'c', kind: 'shardkv', name: 'kv', gid: 1, replica: 0, version: '1' },
    ...{ peerTokens: () => ['p'], log: quiet, env: {}, waits: { delayMs: 1, retryMsMin: 1 } },
  })
  for (const [index, archive] of archives.entries()) {
    const ids = { traceId: 'ab'.repeat(16), spanId: `${index + 1}`.repeat(16), parentSpanId: null }
    const plain = { kind: 'internal', status: 'ok', attributes: {}, events: [], links: [] }
    const { sum } = out.sendings
    out.add(made({ name: SPAN.election, ...ids, start: 1, end: 2, ...plain }))
    await until('an attempt has failed', () => out.sendings.sum > sum)
    name(archive.url)
    await until('it is sent', () => out.waiting === 0)
    assert.is(archive.asked.length, 1)
    await archive.stop()
  }
  await out.stop(0)
  assert.is(out.queue.counters[SPAN.election].exported, 2)
})

test("the dashboard's open sessions query the archive at its new address", async () => {
  const archive = followArchive({ servicesFile }, quiet)
  const clients = new Clients({ shardmasters: () => [archives[0].url], archive })
  assert.is(clients.of('token').archive, null)
  for (const { url } of archives) {
    name(url)
    await clients.of('token').archive.status()
  }
  await clients.close()
  assert.equal(
    archives.map(({ asked }) => asked.length),
    [1, 1],
  )
})

test.run()
