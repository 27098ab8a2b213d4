// Archives that the clusters of earlier releases wrote, compared with what those releases read in them.

import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { classOf } from '../../ops/archive/retention.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { hashOf } from '../support/releases/kept-logs.ts'
import { unpack } from '../support/releases/packed.ts'
import {
  importRelease,
  LAST_RELEASE,
  RELEASES,
  type Release,
  releaseFile,
} from '../support/releases/releases.ts'
import { isFullSize } from '../support/size.ts'
import { storedSpan } from '../support/traces/stored-spans.ts'
import { ANY_TIME, DAY_MS, TestSegmentStore } from '../support/traces/test-segment-store.ts'

const test = suite('archives of earlier releases')
/** What each release's own code read in its archive: the number of spans, and their `hashOf`. */
const READ: Record<Release, readonly [number, string]> = {
  '5bd4582': [281, '6Q_zmQrS7mX8naQkUfaWsHpcfOEWI01FWovLQmoDo5k'],
  fa4d86b: [501, 'p6hhnfRMp7qbhezrU4am5IHgmwdNhTJopB_qlGM7z-w'],
  '78150234': [613, 'J8O9CibRKNWnwBNqQ4k2Z7zFzWQpF86zG9DEmHrz5Cs'],
  '5b299278': [1063, 'QXDd3Jica0AK-oQp6bD7wM0ssnSw1Xkxnc0nQlz3sfQ'],
  a3bfd334: [913, 'mVPFZ3HUSOl_i2OerlYpL2XaMRlR0IFM7LYgEoU9c-o'],
  '4c12b669': [772, 'WrVGGXlpTjRj1QvNxFAEwjuYSzh5VezCh359L-usq3Y'],
}
let rig: TestSegmentStore

test.before.each(() => {
  rig = new TestSegmentStore()
})
test.after.each(() => rig.remove())

function copyArchive(release: Release): void {
  const data = mkdtempSync(join(tmpdir(), 'release-data-'))
  unpack(releaseFile(release, 'data'), data)
  cpSync(join(data, 'archive'), rig.folder, { recursive: true })
  rmSync(data, { recursive: true })
}

function everySpan(search) {
  const page = search.page(ANY_TIME, { order: 'newest', limit: 1e6, before: null }, () => false)
  return page.positions.map(position => search.span(position))
}

/** Opens the folder with the release's own code, adds `spans`, and returns all that it has. */
async function readBy(release: Release, spans) {
  const { SegmentStore } = await importRelease(release, 'ops/archive/segment-store.js')
  const { Search } = await importRelease(release, 'ops/archive/search.js')
  const bounds = { bytesMax: 2 ** 30, ageMsMax: 7 * DAY_MS }
  const shelf = new SegmentStore({
    ...bounds,
    folder: rig.folder,
    sync: 'normal',
    nowMs: () => rig.nowMs,
  })
  shelf.store([spans])
  const search = new Search()
  search.update(shelf.segments())
  const found = everySpan(search)
  search.close()
  shelf.close()
  return found
}

for (const release of RELEASES) {
  test(`the archive of ${release} opens whole, and takes more spans`, async () => {
    copyArchive(release)
    const found = everySpan(rig.open().search)
    assert.equal([found.length, hashOf(found)], READ[release])
    assert.is(rig.scan().spans.length, found.length)
    const kinds = ['election', 'failed', 'slow', 'ordinary', 'election'] as const
    rig.nowMs = Math.ceil(found[0].startMicros / 1000) + 1_000
    const [afterRollback, ...added] = kinds.map((kind, at) => storedSpan(kind, rig.nowMs - at))
    assert.is(rig.shelf.store([[...found, ...added]])[0].duplicate, found.length)
    rig.close()
    const isRolledBack = release === LAST_RELEASE
    const all = [...(isRolledBack ? [afterRollback] : []), ...added, ...found]
    if (isRolledBack) assert.equal(await readBy(release, [afterRollback]), all)
    assert.equal(everySpan(rig.open().search), all)
    assert.equal(rig.notes, [])
  })

  if (isFullSize || release === RELEASES[0]) {
    test(`the elections that ${release} archived outlive their segment`, () => {
      copyArchive(release)
      rig.bytesMax *= 2
      const rare = everySpan(rig.open().search).filter(span => classOf(span) === 'rare')
      assert.ok(rare.some(span => span.name === SPAN.election))
      rig.nowMs = Math.ceil(rare[0].startMicros / 1000) + 600_000
      rig.flood(['ordinary'], 1.2)
      assert.is(rig.retention.unclassified.spans, 0)
      assert.is(rig.retention.rare.spans, rare.length)
      for (const span of rare) assert.ok(rig.has(span), span.name)
    })
  }
}

test.run()
