// How a soak test distinguishes growing memory from fluctuating memory.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { growthOf, type Sample, summaryOf } from '../../lab/chaos/soak.ts'

const test = suite('soak')

/** Looks at one process each minute; `grown` is what it has more than at first, in MB. */
function looks(name: string, grown: (minute: number) => number): readonly Sample[] {
  return Array.from({ length: 61 }, (_, minute) => ({
    name,
    minute,
    rssMegabytes: 100 + grown(minute),
    ownMegabytes: 50 + grown(minute),
    files: 29,
    sockets: 20 + (minute % 3),
    diskMegabytes: 51,
    logEntries: 100 * minute,
    logBytes: 0,
  }))
}

test("a process's growth is the slope after its warm-up", () => {
  const [line] = summaryOf(
    looks('kv1-0', minute => Math.min(minute, 20) + minute / 20),
    20,
  )
  assert.is(line?.rssSlope.toFixed(6), '3.000000')
  assert.is(line?.ownSlope.toFixed(6), '3.000000')
  assert.equal([line?.files, line?.sockets, line?.logEntriesMax], [[29, 29], [20, 22], 6_000])
})

test('memory that shifts between processes is no growth, but a rise in all of them is', () => {
  const slopes = (all: readonly number[]) =>
    growthOf(
      summaryOf(
        all.flatMap((perHour, index) => looks(`kv1-${index}`, minute => (perHour * minute) / 60)),
        0,
      ),
    )
  const wandering = slopes([2, -2, 1, -1])
  assert.ok(Math.abs(wandering.mean) < 1e-9)
  assert.is(wandering.error.toFixed(2), '0.91')
  const growing = slopes([2, 2, 2])
  assert.is(growing.mean.toFixed(6), '2.000000')
  assert.ok(growing.error < 1e-9)
})

test.run()
