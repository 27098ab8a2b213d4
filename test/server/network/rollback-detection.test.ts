// What peers remember of a data directory's starts.

import '../../support/steady-clock.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import {
  admits,
  type KnownStart,
  type StartCounts,
} from '../../../server/network/rollback-detection.ts'
import { openStartCounts } from '../../../server/node/start-counts.ts'
import { introduce, type PeerNode, startPeer } from '../../support/network/peer-node.ts'
import { until } from '../../support/until.ts'

const test = suite('start counts of data directories')
const nodes: PeerNode[] = []
test.after(async () => {
  await Promise.all(nodes.map(node => node.close()))
})

function startCounts(count: number): StartCounts {
  const known = new Map<number, KnownStart>()
  return {
    count,
    recall: replica => known.get(replica) ?? null,
    remember: (replica, start) => void known.set(replica, start),
  }
}

test('a start count that a peer already knows reveals an old copy of the directory', () => {
  const versions = { wire: 3, wires: { from: 3, to: 3 }, rules: { from: 0, to: 0 } }
  const own = startCounts(1)
  const says = (start: string, count: number, incarnation = 'a') =>
    admits(own, { from: { gid: 1, replica: 2, incarnation }, start, count, versions })
  assert.ok(says('first', 4))
  assert.ok(says('first', 4), 'the same process once more')
  assert.ok(says('second', 5))
  assert.not.ok(says('of a copy', 5))
  assert.not.ok(says('of an older one', 2))
  assert.ok(says('of the first release', 0))
  assert.ok(says('another life', 1, 'b'))
})

test('an old copy is rejected, and told why', async () => {
  let isTold = false
  const start = async (replica: number, id: string, count: number, known = startCounts(count)) => {
    const node = await startPeer({
      replica,
      start: id,
      startCounts: known,
      onRolledBack: () => {
        isTold = true
      },
    })
    nodes.push(node)
    return node
  }
  const one = await start(0, 'aa', 1)
  const first = await start(1, 'bb', 7)
  introduce(one, first)
  first.transport.meet([one.self])
  await until('they have met', () => one.transport.rulesOf(first.self) !== null, 5_000)
  await first.kill()
  const copy = await start(1, 'cc', 7)
  introduce(one, copy)
  const isHeard = () => {
    copy.transport.meet([one.self])
    return isTold
  }
  await until('it is told', isHeard, 5_000)
})

test('a directory counts its starts, and remembers those of its peers', () => {
  const dir = mkdtempSync(join(tmpdir(), 'starts-'))
  const known = { incarnation: 'a', start: 'b', count: 3 }
  const first = openStartCounts(dir)
  first.remember(2, known)
  const second = openStartCounts(dir)
  assert.equal([first.count, second.count, second.recall(2)], [1, 2, known])
  rmSync(dir, { recursive: true })
})

test.run()
