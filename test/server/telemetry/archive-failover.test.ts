import '../../support/steady-clock.ts'
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import { ArchiveFailover } from '../../../server/telemetry/traces/archive-failover.ts'
import { runInVirtualTime } from '../../support/steady-clock.ts'

const test = suite('the choice of an archive')
runInVirtualTime(test)

/** Sends one batch to archives that respond after these delays. Returns those that were tried. */
async function tried(archives: ArchiveFailover, delaysMs: Record<string, number>) {
  const urls: string[] = []
  await archives.send(async (url, timeoutMs) => {
    urls.push(url)
    await sleep(Math.min(timeoutMs, delaysMs[url]))
    return delaysMs[url] <= timeoutMs
  }, Boolean)
  return urls
}

test('an archive that has become slow gets each batch once', async () => {
  const archives = new ArchiveFailover(() => ['a', 'b'])
  for (const a of [2_500, 4_000, 6_000]) assert.deepEqual(await tried(archives, { a, b: 0 }), ['a'])
})

test('a calm archive that freezes is left after 3 s', async () => {
  const archives = new ArchiveFailover(() => ['a', 'b'])
  assert.deepEqual(await tried(archives, { a: 20, b: 0 }), ['a'])
  assert.deepEqual(await tried(archives, { a: 3_100, b: 0 }), ['a', 'b'])
})

test.run()
