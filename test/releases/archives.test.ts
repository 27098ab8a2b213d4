// Archives that the clusters of earlier releases wrote, compared with what those releases read in them.

import { cpSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { classOf } from '../../ops/archive/retention.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { unpack } from '../support/releases/packed.ts'
import {
  importRelease,
  RELEASES,
  type Release,
  releaseFile,
  SAMPLED_RELEASES,
} from '../support/releases/releases.ts'
import { isFullSize, sized } from '../support/size.ts'
import { storedSpan } from '../support/traces/stored-spans.ts'
import { ANY_TIME, DAY_MS, TestSegmentStore } from '../support/traces/test-segment-store.ts'

const test = suite('archives of earlier releases')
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
  // Earlier releases call the positions `places`.
  return (page.positions ?? page.places).map(position => search.span(position))
}

/** Opens the folder with the release's own code, adds `spans`, and returns all that it has. */
async function readBy(release: Release, spans = []) {
  const store = RELEASES.indexOf(release) < RELEASES.indexOf('78150234') ? 'shelf' : 'segment-store'
  const { Shelf, SegmentStore = Shelf } = await importRelease(release, `ops/archive/${store}.js`)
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

for (const release of sized(SAMPLED_RELEASES, RELEASES)) {
  test(`the archive of ${release} opens whole, and that release can open it again`, async () => {
    copyArchive(release)
    const found = everySpan(rig.open().search)
    assert.ok(found.length > 100, `${found.length} spans`)
    assert.is(rig.scan().spans.length, found.length)
    const kinds = ['election', 'failed', 'slow', 'ordinary', 'election'] as const
    rig.nowMs = Math.ceil(found[0].startMicros / 1000) + 1_000
    const [afterRollback, ...added] = kinds.map((kind, at) => storedSpan(kind, rig.nowMs - at))
    assert.is(rig.shelf.store([[...found, ...added]])[0].duplicate, found.length)
    rig.close()
    const all = [afterRollback, ...added, ...found]
    assert.equal(await readBy(release, [afterRollback]), all)
    assert.equal(everySpan(rig.open().search), all)
    assert.equal(rig.notes, [])
    rig.close()
    for (const name of readdirSync(rig.folder)) rmSync(join(rig.folder, name))
    copyArchive(release)
    assert.equal(found, await readBy(release), 'as that release reads the untouched files')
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
