// `shardctl upgrade`: shows the progress of a rolling upgrade, and finishes it.

import { ShardglassError } from '../../../server/client/clerk.ts'
import { isFinished, type UpgradeState } from '../../../server/client/shardmaster/upgrade-state.ts'
import { splitList } from '../../../server/process/arguments.ts'
import { type Polling, poll } from '../../../server/process/poll.ts'
import type { NodeView } from '../../views/cluster-view.ts'
import {
  isUpgraded,
  NO_ROLLBACK,
  nextLines,
  oldLeader,
  progressText,
  upgradeText,
  waitingLines,
} from '../../views/upgrade-text.ts'
import { CODE, microsOf, type Session, say, sayFailure, show, UsageError } from '../session.ts'
import { allNodes } from '../shards/config.ts'

export type FinishFlags = { readonly without?: readonly string[]; readonly waitSeconds: string }

type Reading = { readonly state: UpgradeState; readonly views: readonly NodeView[] }

const POLL_MS = 500

export async function upgrade(session: Session): Promise<number> {
  const { state, views } = await readUpgrade(session)
  show(session, state, upgradeText(state, views))
  return CODE.ok
}

export async function finish(session: Session, flags: FinishFlags): Promise<number> {
  const waitMs = microsOf(flags.waitSeconds, 1e6, '--wait-seconds must be seconds') / 1e3
  const without = (flags.without ?? []).flatMap(splitList).map(replicaName)
  const deadline = performance.now() + waitMs
  const polling = { intervalMs: POLL_MS, isOver: () => performance.now() >= deadline }
  const { state, views } = await untilDetected(session, without, polling)
  if (isFinished(state)) {
    show(session, state, `the cluster is already at version ${state.rules}: nothing to do`)
    return CODE.ok
  }
  const missing = state.waitsFor.filter(name => !without.includes(name))
  if (missing.length > 0 && state.rules < state.newest) {
    const detail = waitingLines(missing, state.newest, views).join('; ')
    sayFailure({ code: 'conflict', detail }, session.isJson)
    return CODE.refused
  }
  const isBegun = state.rules === state.newest && without.length === 0
  if (isBegun) return untilFinished(session, state, polling)
  if (!session.isJson) say(`upgrading to cluster version ${state.newest}: ${NO_ROLLBACK}`)
  return untilFinished(session, await session.shardmasters.finishUpgrade(without), polling)
}

/** Waits while only upgraded replicas block the upgrade, as after a restart or an election. */
function untilDetected(
  session: Session,
  without: readonly string[],
  polling: Polling<unknown>,
): Promise<Reading> {
  const isDetected = ({ state: { rules, newest, waitsFor }, views }: Reading): boolean => {
    const missing = rules < newest ? waitsFor.filter(name => !without.includes(name)) : []
    return missing.length === 0 || !missing.every(name => isUpgraded(name, newest, views))
  }
  return poll(() => readUpgrade(session), isDetected, polling)
}

async function untilFinished(
  session: Session,
  begun: UpgradeState,
  polling: Polling<unknown>,
): Promise<number> {
  session.hasChanged = true
  let lastText: string | null = null
  const onWait = (now: UpgradeState): void => {
    const text = progressText(now)
    if (text !== lastText && !session.isJson) say(text)
    lastText = text
  }
  const read = () => (lastText === null ? begun : session.shardmasters.upgrade())
  const state = await poll(read, isFinished, { ...polling, onWait })
  if (isFinished(state)) {
    show(
      session,
      state,
      `all groups are at cluster version ${state.newest}: the upgrade is finished`,
    )
    return CODE.ok
  }
  const { views } = await readUpgrade(session)
  const next = nextLines(state, views).join('; ')
  const detail = `timed out waiting for the upgrade, which is still in progress: ${next}`
  sayFailure({ code: 'not-finished', detail, outcome: 'unknown' }, session.isJson)
  return CODE.unavailable
}

async function readUpgrade(session: Session): Promise<Reading> {
  const { views } = await allNodes(session)
  const old = oldLeader(views)
  if (old !== null) {
    const detail =
      `the shardmaster leader ${old} runs the first release, which does not support ` +
      'upgrades: start this release there'
    throw new ShardglassError({ code: 'conflict', detail, outcome: 'not_applied', status: 409 })
  }
  return { state: await session.shardmasters.upgrade(), views }
}

function replicaName(text: string): string {
  if (/^\d{1,10}\/\d$/.test(text)) return text
  throw new UsageError(`--without must be GROUP/REPLICA, such as 2/1, not "${text}"`)
}
