// A group that has left is watched until it has given its shards away.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { GROUP_SILENT_MS } from '../../../server/base/limits.ts'
import { targetsOf } from '../../../server/runtime/discovery/targets-route.ts'
import { Group } from './group.ts'

const test = suite('groups that have left')
const HELD = [{ shard: 0, keys: 5, bytes: 50 }]

function poll({ first }: Group, gid: number, sizes: typeof HELD): void {
  first.receive({ gid, replica: 0 }, { type: 'configPoll', after: 1, sizes })
}

/** The groups that Prometheus is told to scrape, once for each replica. */
function scraped({ first: { machine } }: Group): readonly (string | undefined)[] {
  const sources = { config: () => machine.config(), leavers: () => machine.departed.addresses() }
  const targets = targetsOf({ cluster: 'c', shardmasters: () => [], ...sources })
  return targets.map(({ labels }) => labels.group)
}

test('a group that has left is scraped for as long as it reports shards', () => {
  const group = new Group({ shardCount: 2 }).begin()
  for (const gid of [1, 2]) group.join(gid)
  const both = scraped(group)
  group.leave(1)
  group.join(3)
  group.leave(3)
  poll(group, 1, HELD)
  poll(group, 3, [])
  poll(group, 9, HELD)
  assert.equal(scraped(group), both)
  group.pass(GROUP_SILENT_MS - 1)
  poll(group, 1, [])
  assert.equal(scraped(group), both)
  group.pass(1)
  poll(group, 2, HELD)
  assert.equal(
    scraped(group),
    both.filter(gid => gid === '2'),
  )
})

test.run()
