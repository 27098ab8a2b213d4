import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { activeMoves, activeMovesText } from '../../../ops/cluster-state/active-moves.ts'
import type { NodeView } from '../../../ops/cluster-state/cluster-view.ts'
import { statusWith } from '../../support/dashboard/node-views.ts'

const test = suite('active moves')

function view(gid: number, role: string, shards: readonly object[]): NodeView {
  return {
    url: `http://${gid}`,
    error: null,
    status: statusWith({ gid, role, machine: { shards } }),
  }
}

const shard = (number: number, phase: string, peer: number) => {
  return { shard: number, phase, config: 5, peer, keys: 3, bytes: 2_048 }
}

test('each side says what it waits for; followers and shards that serve say nothing', () => {
  const moves = activeMoves([
    view(2, 'leader', [shard(17, 'awaited', 1), shard(3, 'serving', 0)]),
    view(1, 'leader', [shard(17, 'leaving', 2), shard(9, 'releasing', 3), shard(4, 'leaving', 0)]),
    view(1, 'follower', [shard(17, 'leaving', 2)]),
    { url: 'http://down', status: null, error: 'unreachable' },
    view(3, 'leader', ['odd' as never, { phase: 'awaited', shard: 1 }]),
    view(3, 'leader', [{ ...shard(1, 'leaving', 2), shard: 'first' }]),
  ])
  assert.is(
    activeMovesText(moves),
    `handoff in progress: shard 4, configuration 5: group 1 keeps it frozen (3 keys, 2.00 KiB): no group owns it
handoff in progress: shard 9, configuration 5: group 1 is deleting what it sent to group 3 (3 keys, 2.00 KiB left)
handoff in progress: shard 17, configuration 5: group 1 has frozen it (3 keys, 2.00 KiB) and waits until group 2 has it
handoff in progress: shard 17, configuration 5: group 2 waits for it from group 1 (has 3 keys, 2.00 KiB of it)
`,
  )
  assert.is(activeMovesText([]), '')
})

test.run()
