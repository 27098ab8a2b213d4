// `shardctl upgrade`: shows the progress of a rolling upgrade, and finishes it.

import { RULES_ASK_MS } from '../../../server/base/limits.ts'
import { ShardglassError } from '../../../server/client/clerk.ts'
import { isFinished, type UpgradeState } from '../../../server/client/shardmaster/upgrade-state.ts'
import { splitList } from '../../../server/process/arguments.ts'
import { invocation } from '../../../server/process/invocation.ts'
import { type Polling, poll } from '../../../server/process/poll.ts'
import type { NodeView } from '../../cluster-state/cluster-view.ts'
import {
  type NamesById,
  NO_ROLLBACK,
  nextLines,
  progressText,
  upgradeText,
  waitingLines,
  waitReason,
} from '../../cluster-state/upgrade-text.ts'
import { allReplicas, idOf, replicaId } from '../members/replicas.ts'
import { CODE, microsOf, type Session, say, sayFailure, show } from '../session.ts'
import { allNodes } from '../shards/config.ts'

export type FinishFlags = { readonly without?: readonly string[]; readonly waitSeconds: string }

type Reading = { readonly state: UpgradeState; readonly views: readonly NodeView[] }

const POLL_MS = 500
/** A leader may reach a replica that this command cannot, as after a move. This covers its next poll. */
const SILENT_MS_MAX = RULES_ASK_MS + 2 * POLL_MS

export async function upgrade(session: Session): Promise<number> {
  const { state, views } = await readUpgrade(session)
  // Scripts read the ids of the excluded replicas.
  const namesExcluded = invocation().stdout.isTTY === true && state.without.length > 0
  const names = await (namesExcluded ? replicaNames(session) : awaitedNames(session, state))
  const excluded = state.without.map(id => (namesExcluded && names.get(id)) || id)
  show(session, state, upgradeText(state, views, names, excluded))
  return CODE.ok
}

export async function finish(session: Session, flags: FinishFlags): Promise<number> {
  const waitMs = microsOf(flags.waitSeconds, 1e6, '--wait-seconds must be seconds') / 1e3
  const lost = (flags.without ?? []).flatMap(splitList)
  const without = await Promise.all(lost.map(text => replicaId(session, text)))
  const deadline = performance.now() + waitMs
  const polling = { intervalMs: POLL_MS, isOver: () => performance.now() >= deadline }
  const { state, views } = await untilDetected(session, without, polling)
  if (isFinished(state)) {
    show(session, state, `the cluster is already at version ${state.rules}: nothing to do`)
    return CODE.ok
  }
  const missing = state.waitsFor.filter(name => !without.includes(name))
  if (missing.length > 0 && state.rules < state.newest) {
    const names = await awaitedNames(session, state)
    const detail = waitingLines(missing, state.newest, views, names).join('; ')
    sayFailure({ code: 'conflict', detail }, session.isJson)
    return CODE.refused
  }
  const isBegun = state.rules === state.newest && without.length === 0
  if (isBegun) return untilFinished(session, state, polling)
  if (!session.isJson) say(`upgrading to cluster version ${state.newest}: ${NO_ROLLBACK}`)
  return untilFinished(session, await session.shardmasters.finishUpgrade(without), polling)
}

/** Waits while the replicas that block the upgrade may be upgraded, as after a restart or an election. */
function untilDetected(
  session: Session,
  without: readonly string[],
  polling: Polling<unknown>,
): Promise<Reading> {
  const silentUntil = performance.now() + SILENT_MS_MAX
  const isDetected = ({ state: { rules, newest, waitsFor }, views }: Reading): boolean => {
    const missing = rules < newest ? waitsFor.filter(name => !without.includes(name)) : []
    const reasons = missing.map(name => waitReason(name, newest, views))
    if (reasons.length === 0 || reasons.includes('older')) return true
    return reasons.includes('silent') && performance.now() >= silentUntil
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
  const next = nextLines(state, views, await awaitedNames(session, state)).join('; ')
  const detail = `timed out waiting for the upgrade, which is still in progress: ${next}`
  sayFailure({ code: 'not-finished', detail, outcome: 'unknown' }, session.isJson)
  return CODE.unavailable
}

async function readUpgrade(session: Session): Promise<Reading> {
  const { views } = await allNodes(session)
  return { state: await session.shardmasters.upgrade(), views }
}

/** The names of the replicas that the upgrade waits for, by GROUP/REPLICA. */
async function awaitedNames(session: Session, { waitsFor }: UpgradeState): Promise<NamesById> {
  return waitsFor.length === 0 ? new Map() : replicaNames(session)
}

async function replicaNames(session: Session): Promise<NamesById> {
  const replicas = await allReplicas(session).catch((error: unknown) => {
    if (!(error instanceof ShardglassError)) throw error
    return []
  })
  return new Map(replicas.map(one => [idOf(one), one.name]))
}
