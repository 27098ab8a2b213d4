// `shardctl cancel`: asks the source groups of moves to keep the shards not yet handed over.

import { SHARDS_MAX } from '../../../server/base/limits.ts'
import type { ConfigView } from '../../../server/client/clerk.ts'
import { type CancelChange, selectionOf } from '../../../server/shardmaster/changes/cancel.ts'
import { nodesOf } from '../../../server/shardmaster/config/config.ts'
import type { PendingHandoff } from '../../../server/shardmaster/config/schema.ts'
import { ranges } from '../../../server/telemetry/logs/move-lines.ts'
import { activeMoves } from '../../cluster-state/active-moves.ts'
import { type NodeView, nodeViews } from '../../cluster-state/cluster-view.ts'
import { leaderOf } from '../../cluster-state/model/leader.ts'
import { shardsIn } from '../../cluster-state/shard-list.ts'
import { confirm, warn } from '../confirmation.ts'
import { CODE, type Session, say, sayFailure, show, UsageError, wholeNumber } from '../session.ts'
import { WaitTimeout } from '../wait-timeout.ts'
import { type ChangeFlags, changeOptions, shownConfig } from './config.ts'

export type CancelFlags = ChangeFlags & {
  readonly to?: string
  readonly force?: boolean
  readonly yes?: boolean
}

type Request = {
  readonly wanted: CancelChange
  /** The configuration that carries the cancellation. */
  readonly config: ConfigView
  readonly sources: readonly PendingHandoff[]
}

const POLL_MS = 250

export function cancelOf(
  text: string | undefined,
  { to, force = false }: CancelFlags,
): CancelChange {
  const shards = text === undefined ? [] : shardsIn([text], SHARDS_MAX)
  if (typeof shards === 'string') throw new UsageError(`SHARDS: ${shards}`)
  if (force && to === undefined) throw new UsageError('--force needs --to, the group that is gone')
  return { op: 'cancel', gid: to === undefined ? 0 : wholeNumber(to, '--to', 1), shards, force }
}

export async function cancel(
  session: Session,
  text: string | undefined,
  flags: CancelFlags,
): Promise<number> {
  const { shardmasters } = session
  const wanted = cancelOf(text, flags)
  const timeout = new WaitTimeout(flags.waitSeconds)
  const options = changeOptions(flags)
  for (const warning of (await shardmasters.plan(wanted)).warnings) {
    if (wanted.force) warn(session, warning)
    else if (!session.isJson) say(warning)
  }
  if (wanted.force) await confirm(`group ${wanted.gid}`, flags)
  const sources = await shardmasters.handoffs()
  const config = await shardmasters.change(wanted, options)
  session.hasChanged = true
  const isDone =
    flags.wait !== true || (await waitUntilEnded(session, { wanted, config, sources }, timeout))
  const result = flags.wait === true ? await shardmasters.query() : config
  show(session, result, await shownConfig(session, result))
  return isDone ? CODE.ok : CODE.unavailable
}

/**
 * Waits until each move is cancelled or complete; false on timeout. The destination need not
 * respond.
 */
async function waitUntilEnded(
  session: Session,
  request: Request,
  timeout: WaitTimeout,
): Promise<boolean> {
  const { config, sources } = request
  const urls = new Set([...nodesOf(config), ...sources.flatMap(({ servers }) => servers)])
  let lastText = ''
  const hasEnded = await timeout.until(POLL_MS, async () => {
    const text = blockerOf(request, await nodeViews([...urls].filter(Boolean), session.token))
    if (text === null) return true
    if (text !== lastText && !session.isJson) say(text)
    lastText = text
    timeout.note(text)
    return false
  })
  if (hasEnded) return true
  const detail = `the cancellation was requested, but did not finish in time: ${lastText}`
  sayFailure({ code: 'not-arrived', outcome: 'unknown', detail }, session.isJson)
  return false
}

/** Describes what the cancellation still waits for; null once it is finished. */
function blockerOf(
  { wanted, config, sources }: Request,
  views: readonly NodeView[],
): string | null {
  const isSelected = selectionOf(wanted)
  const moves = activeMoves(views).filter(move => {
    const isOutgoing = move.phase === 'serving' || (move.phase === 'leaving' && move.peer !== 0)
    return isOutgoing && move.config < config.num && isSelected(move.shard, move.peer)
  })
  const frozen = moves.filter(({ phase }) => phase === 'leaving').map(({ shard }) => shard)
  if (frozen.length > 0 && !wanted.force) {
    return `shards ${ranges(frozen)} are frozen and wait for their destination; if it is gone for good, use --force`
  }
  if (moves.length > 0) return `shards ${ranges(moves.map(({ shard }) => shard))} are still moving`
  const late = sources.find(
    ({ from }) => (leaderOf(String(from), views)?.status?.machine.config ?? -1) < config.num,
  )
  return late === undefined ? null : `waiting for group ${late.from}`
}
