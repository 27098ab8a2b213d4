// Log lines for handoffs. A configuration may move thousands of shards between two groups, so each
// pair of groups gets one line when its handoffs begin and one when the last has finished.

import type { Fields } from '../../process/log.ts'
import type { ShardkvEvent } from '../../shardkv/event.ts'
import { debug, info, type Line, ms } from './line.ts'

type Of<Type extends ShardkvEvent['type']> = Extract<ShardkvEvent, { type: Type }>
export type MoveEvent = Of<
  | 'handoffPlanned'
  | 'handoffFrozen'
  | 'handoffAwaited'
  | 'handoffInstalled'
  | 'handoffReleased'
  | 'handoffCancelled'
>

/** All shards that one configuration sends from one group to another. */
type Move = {
  /** Whether the shards come to the local group or leave it. */
  readonly direction: 'here' | 'away'
  /** The other group's id; 0 if no group owns the shards. */
  readonly peer: number
  readonly config: number
  readonly begunAt: number
  readonly shards: number[]
  /** The shards whose handoff has not finished. */
  readonly left: Set<number>
  keys: number
  bytes: number
  /** Whether the line for the start of the move has been written. */
  isLogged: boolean
}

/** Bounds the moves that are tracked. A healthy cluster has far fewer in progress. */
const MOVES_MAX = 256

export class MoveLines {
  private readonly gid: number
  private readonly moves = new Map<string, Move>()

  /** `gid` is the local group. */
  constructor(gid: number) {
    this.gid = gid
  }

  /**
   * Records a handoff event at `now` (µs), and returns a line if it ends a move. The start of a
   * move is logged by `begun`, once all events of the step are known.
   */
  on(event: MoveEvent, now: number): Line | null {
    switch (event.type) {
      case 'handoffPlanned':
        return this.begin(this.moveOf(event, 'away', event.to, now), event.shard)
      case 'handoffFrozen':
        return this.begin(this.moveOf(event, 'away', event.to, now), event.shard, event)
      case 'handoffAwaited':
        return this.begin(this.moveOf(event, 'here', event.from, now), event.shard)
      case 'handoffInstalled':
        return this.onInstalled(event, now)
      case 'handoffCancelled':
        return this.onCancelled(event, now)
      case 'handoffReleased':
        return this.end(this.moveOf(event, 'away', event.to, now), event, now)
    }
  }

  /**
   * The lines for moves that began in this step. They include shards that this group keeps because
   * no group owns them, and kept shards that it serves again.
   */
  begun(isLeader: boolean): readonly Line[] {
    const lines: Line[] = []
    for (const [key, move] of this.moves) {
      if (move.isLogged) continue
      move.isLogged = true
      const { direction, peer, config } = move
      const shards = ranges(move.shards)
      if (peer !== 0 && peer !== this.gid) {
        const fields = { event: 'moveBegun', ...peerOf(move), config, shards }
        lines.push(byLeader({ isLeader }, `started moving shards ${direction}`, fields))
        continue
      }
      this.moves.delete(key)
      const text = peer === 0 ? 'keeping shards that no group owns' : 'resumed kept shards'
      const event = peer === 0 ? 'shardsKept' : 'shardsResumed'
      lines.push(byLeader({ isLeader }, text, { event, config, shards }))
    }
    return lines
  }

  private onInstalled(event: Of<'handoffInstalled'>, now: number): Line | null {
    const { isFirst, shard, config, from } = event
    if (isFirst) return debug('initialized a new shard', { shard, config })
    const move = this.moveOf(event, 'here', from, now)
    return from === this.gid ? this.begin(move, shard) : this.end(move, event, now)
  }

  /**
   * Returns a line once the move's last shard is cancelled. The line names no shards, because the
   * shardmasters log those.
   */
  private onCancelled(event: Of<'handoffCancelled'>, now: number): Line | null {
    const { shard, config, from, to } = event
    const isSource = from === this.gid
    const move = this.moveOf(event, isSource ? 'away' : 'here', isSource ? to : from, now)
    move.left.delete(shard)
    if (move.left.size > 0) return null
    this.moves.delete(keyOf(move))
    const fields = { event: 'moveCancelled', ...peerOf(move), config }
    return byLeader(event, `cancelled moving shards ${move.direction}`, fields)
  }

  /**
   * Adds a shard to a move. If the shard is served during its copy, this is called twice, and the
   * size is known only at the second call, when the shard is frozen.
   */
  private begin(move: Move, shard: number, size = { keys: 0, bytes: 0 }): null {
    if (!move.left.has(shard)) move.shards.push(shard)
    move.left.add(shard)
    move.keys += size.keys
    move.bytes += size.bytes
    return null
  }

  private end(
    move: Move,
    event: Of<'handoffInstalled' | 'handoffReleased'>,
    now: number,
  ): Line | null {
    move.left.delete(event.shard)
    if (event.type === 'handoffInstalled') {
      move.keys += event.keys
      move.bytes += event.bytes
    }
    if (move.left.size > 0) return null
    this.moves.delete(keyOf(move))
    const { keys, bytes, begunAt } = move
    // The list of shards is empty if the move began before this process started.
    const count = Math.max(1, move.shards.length)
    const took = { count, keys, bytes, ms: ms(now - begunAt) }
    const fields = { event: 'moveEnded', ...peerOf(move), config: move.config, ...took }
    return byLeader(event, `finished moving shards ${move.direction}`, fields)
  }

  private moveOf(
    { config }: { readonly config: number },
    direction: Move['direction'],
    peer: number,
    now: number,
  ): Move {
    const known = this.moves.get(keyOf({ direction, peer, config }))
    if (known !== undefined) return known
    const move = { direction, peer, config, begunAt: now, shards: [], left: new Set<number>() }
    const created: Move = { ...move, keys: 0, bytes: 0, isLogged: false }
    this.moves.set(keyOf(created), created)
    const [oldest] = this.moves.keys()
    if (this.moves.size > MOVES_MAX && oldest !== undefined) this.moves.delete(oldest)
    return created
  }
}

function keyOf({ direction, peer, config }: Pick<Move, 'direction' | 'peer' | 'config'>): string {
  return `${direction} ${peer} ${config}`
}

function peerOf({ direction, peer }: Move): Fields {
  return direction === 'here' ? { from: peer } : { to: peer }
}

/**
 * Logs at `info` on the leader and at `debug` elsewhere, since every replica sees the event, also
 * on replay.
 */
export function byLeader(
  { isLeader }: { readonly isLeader: boolean },
  text: string,
  fields: Fields,
): Line {
  return isLeader ? info(text, fields) : debug(text, fields)
}

/** Formats shard numbers as ranges: 3, 4, 5, 9 → `3-5,9`. */
export function ranges(shards: readonly number[]): string {
  const parts: { from: number; to: number }[] = []
  for (const shard of [...shards].sort((a, b) => a - b)) {
    const last = parts.at(-1)
    if (last !== undefined && shard === last.to + 1) last.to = shard
    else parts.push({ from: shard, to: shard })
  }
  return parts.map(({ from, to }) => (from === to ? `${from}` : `${from}-${to}`)).join(',')
}
