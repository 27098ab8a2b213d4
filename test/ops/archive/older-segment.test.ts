// A segment that an earlier release wrote must still answer all queries.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ProtobufDecoder } from '../../../ops/archive/otlp-protobuf.ts'
import { SegmentReader } from '../../../ops/archive/segment-reader.ts'
import { SegmentWriter } from '../../../ops/archive/segment-writer.ts'
import { SPAN } from '../../../server/telemetry/otlp/span-model.ts'
import { prepare } from '../../support/prepare.ts'
import { instanceSpan, protobufBody } from '../../support/traces/archive-spans.ts'

const test = suite('older segment')
const START = Date.UTC(2026, 10, 25) * 1000
const ALL = { fromMicros: 0, toMicros: Number.MAX_SAFE_INTEGER }
let folder = ''

prepare(test, () => {
  folder = mkdtempSync(join(tmpdir(), 'older-'))
})
test.after(() => rmSync(folder, { recursive: true, force: true }))

test('in a file from before blocks knew their slowest instance, the slowest are found', () => {
  const path = join(folder, 'first.db')
  const options = { sync: 'normal', bytesMax: 1e6 } as const
  const writer = new SegmentWriter(path, options)
  const steps = [1, 9, 4, 7, 2].map((step, at) => ({ slot: at + 1, stepMicros: step * 100 }))
  for (const { slot, stepMicros } of steps) {
    const made = instanceSpan({ slot, stepMicros, startMicros: START })
    writer.append(new ProtobufDecoder().decode(protobufBody([made])).spans)
  }
  writer.close()
  const db = new Database(path)
  db.exec(`DROP INDEX blocks_by_slowest; ALTER TABLE blocks DROP COLUMN slowest;
    DROP INDEX spans_by_duration; CREATE INDEX spans_by_duration ON spans (name, duration);
    PRAGMA user_version = 1`)
  db.close()
  new SegmentWriter(path, options).close()
  const reader = new SegmentReader(1, path)
  const slowest = reader.slowest({ ...ALL, names: [SPAN.instance] }, { before: null, limit: 2 })
  assert.equal(
    slowest.map(({ id }) => id),
    [2, 4],
  )
  reader.close()
})

test.run()
