import { tmpdir } from 'node:os'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { StorageMetrics } from '../../../../server/telemetry/metrics/storage-metrics.ts'

const test = suite('storage metrics')

test('the disk is queried once for both values of a scrape, and not at all in memory', () => {
  const storage = new StorageMetrics()
  assert.is(storage.space(), null)
  storage.folder = tmpdir()
  const space = storage.space()
  assert.ok(space !== null && space.freeBytes <= space.sizeBytes)
  assert.is(storage.space(), space)
})

test.run()
