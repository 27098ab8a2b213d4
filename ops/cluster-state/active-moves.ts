// Lists the handoffs in progress, as reported by the groups' leaders. The archive cannot list them,
// because it receives a handoff's span only when the handoff ends.

import type { NodeView } from './cluster-view.ts'
import { bytesText, plural } from './format.ts'
import { leadersIn } from './model/leader.ts'
import type { NodeStatus } from './node-status.ts'

export type ActiveMove = {
  readonly shard: number
  readonly config: number
  /** The reporting group. */
  readonly gid: number
  readonly phase: 'awaited' | 'serving' | 'leaving' | 'releasing'
  /** The group on the other side; 0 if no group owns the shard. */
  readonly peer: number
  readonly keys: number
  readonly bytes: number
}

export function activeMoves(views: readonly NodeView[]): readonly ActiveMove[] {
  return leadersIn(views)
    .flatMap(movesOf)
    .sort((one, other) => one.shard - other.shard || one.gid - other.gid)
}

function movesOf({ gid, machine }: NodeStatus): readonly ActiveMove[] {
  return machine.shards.flatMap(({ shard, phase, config, peer, keys, bytes }) => {
    const isCopied = phase === 'serving' && peer !== 0
    if (phase !== 'awaited' && phase !== 'leaving' && phase !== 'releasing' && !isCopied) return []
    return { shard, config, peer, gid, phase, keys, bytes }
  })
}

/** One line per move, saying what the reporting group is doing; '' without moves. */
export function activeMovesText(moves: readonly ActiveMove[]): string {
  return moves.map(move => `handoff in progress: ${lineOf(move)}\n`).join('')
}

function lineOf({ shard, config, gid, phase, peer, keys, bytes }: ActiveMove): string {
  const head = `shard ${shard}, configuration ${config}: group ${gid}`
  const size = `${plural(keys, 'key')}, ${bytesText(bytes)}`
  switch (phase) {
    case 'awaited':
      return `${head} waits for it from group ${peer} (has ${size} of it)`
    case 'serving':
      return `${head} serves it, and copies it to group ${peer} (${size})`
    case 'leaving':
      return peer === 0
        ? `${head} keeps it frozen (${size}): no group owns it`
        : `${head} has frozen it (${size}) and waits until group ${peer} has it`
    case 'releasing':
      return `${head} is deleting what it sent to group ${peer} (${size} left)`
  }
}
