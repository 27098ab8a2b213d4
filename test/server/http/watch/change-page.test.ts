// Pages of changes while the groups are slow.

import '../../../support/steady-clock.ts'
import { setTimeout as pause } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { readChanges } from '../../../../server/http/watch/change-page.ts'
import { parseCursor } from '../../../../server/http/watch/cursor.ts'
import { until } from '../../../support/until.ts'
import { cursorAt, deferred, Groups, ORIGIN } from './groups.ts'

const test = suite('change page')

/** Requests the changes under `a`. `expire` ends the request as its deadline would. */
function request({ feed, permits }) {
  const control = new AbortController()
  const sources = { feed, permits, cluster: ORIGIN.cluster, tickMs: 5 }
  const watched = { prefix: 'a', after: parseCursor(cursorAt(0, 0)), hasListing: false, ping: '' }
  const limits = { waitMs: 0, deadlineMs: 60_000, signal: control.signal }
  const page = readChanges(sources, watched, limits).then(
    result => result.detail ?? JSON.parse(result.body),
  )
  return { page, expire: () => control.abort() }
}

/** Lets the watch see several ticks, however slow the machine is. */
async function ticks() {
  for (let count = 0; count < 5; count++) await pause(25)
}

test('a stall fails a page only if it lasts until the deadline', async () => {
  const groups = new Groups({ stallMs: 300 })
  groups.down.add(2)
  const [brief, patient] = [request(groups), request(groups)]
  await until('the shard stalls', () => groups.feed.stalled.has(1))
  await ticks()
  brief.expire()
  assert.match(await brief.page, 'no group is responding')
  groups.down.clear()
  assert.is((await patient.page).current, true)
})

test('a catch-up that advances is no outage, and keeps its progress at the deadline', async () => {
  const groups = new Groups()
  for (let count = 0; count < 4; count++) groups.write('big', 'x'.repeat(1024 * 1024))
  let isHeld = false
  groups.beforeReply = ({ gid, after }) => {
    const version = gid === 2 ? new Map(after).get(1) : null
    // From here on the feed's own polls count as timed out.
    if (version === 1)
      Object.defineProperty(groups.feed, 'stalled', { get: () => new Set([1]), set() {} })
    isHeld ||= version === 3
    return version === 3 && deferred().promise
  }
  const { page, expire } = request(groups)
  await until('three changes are passed', () => isHeld)
  await ticks()
  expire()
  assert.equal(await page, { reset: false, changes: [], cursor: cursorAt(0, 3), current: false })
})

test.run()
