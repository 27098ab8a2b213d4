// `shardctl drain`: moves leadership off some replicas and decides whether they may stop. The
// replicas are marked as drained before the final quorum check, so of two concurrent drains at
// least one sees the other.

import { DRAIN_MS_HEADER } from '../../../server/http/routes/leader-routes.ts'
import { invocation } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { poll } from '../../../server/process/poll.ts'
import { stopObstacle } from '../../cluster-state/model/stop.ts'
import { CODE, type Session, say, show } from '../session.ts'
import {
  allReplicas,
  idOf,
  postTo,
  type Replica,
  type ReplicaAccess,
  select,
  withStatus,
} from './replicas.ts'

const POLL_MS = 200
/** `shardctl drain` lasts until it is undone, or the replica restarts. */
const UNLIMITED = Number.POSITIVE_INFINITY

export async function drain(
  session: Session,
  node: string,
  flags: { readonly undo?: boolean },
): Promise<number> {
  const all = await allReplicas(session)
  const draining = select(all, node)
  const ids = draining.map(idOf)
  // Scripts read the ids in the verdict.
  const names = invocation().stdout.isTTY ? draining.map(({ name }) => name) : ids
  if (flags.undo === true) {
    await undrainReplicas(session, draining)
    show(session, { replicas: ids }, `${names.join(', ')} may lead again`)
    return CODE.ok
  }
  const reasons = await drainReplicas(session, all, draining, UNLIMITED)
  const mayStop = reasons.length === 0
  const verdict = `${names.join(', ')} ${mayStop ? 'may stop' : 'must not stop'}`
  show(session, { replicas: ids, mayStop, reasons }, [verdict, ...reasons].join('\n  '))
  if (mayStop && !session.isJson) sayRepairGoesOn(draining)
  return mayStop ? CODE.ok : CODE.notMet
}

/** Only `machine drain` tells the controller that a machine will be back. */
function sayRepairGoesOn(draining: readonly Replica[]): void {
  const managed = draining.filter(({ hasAgent }) => hasAgent)
  for (const name of new Set(managed.map(({ machine }) => escaped(machine))))
    say(
      `shardctl: this does not hold off repair: before a reboot, run shardctl machine drain ${name}`,
    )
}

/**
 * Drains some of `all` for `forMs`, which each of them times itself. Returns why they must not stop,
 * in which case they are left as they were.
 */
export async function drainReplicas(
  session: ReplicaAccess,
  all: readonly Replica[],
  draining: readonly Replica[],
  forMs: number,
): Promise<readonly string[]> {
  const ids = draining.map(idOf)
  const affected = all.filter(({ gid }) => draining.some(other => other.gid === gid))
  const reasons = await waitForNoBlockers(session, affected, now => quorumReasons(now, ids))
  return reasons.length > 0 ? reasons : handOver(session, affected, ids, forMs)
}

export function undrainReplicas(
  session: ReplicaAccess,
  replicas: readonly Replica[],
): Promise<void> {
  return mark(session, replicas, 0)
}

async function handOver(
  session: ReplicaAccess,
  affected: readonly Replica[],
  ids: readonly string[],
  forMs: number,
): Promise<readonly string[]> {
  const own = affected.filter(one => ids.includes(idOf(one)))
  const draining = await withStatus(session, own)
  const unmarked = draining.filter(({ status }) => !status?.isDraining)
  // The marks must outlast the check, and end even if this command is killed.
  await mark(session, unmarked, forMs + session.timeoutMs)
  const reasons = await waitForNoBlockers(session, affected, now => [
    ...quorumReasons(now, ids),
    ...leaderReasons(now, ids),
  ])
  if (reasons.length > 0) await mark(session, unmarked, 0)
  else await mark(session, draining, forMs)
  return reasons
}

/** 0 removes the marks. */
async function mark(
  session: ReplicaAccess,
  replicas: readonly Replica[],
  forMs: number,
): Promise<void> {
  const path = forMs === 0 ? '/v1/drain/undo' : '/v1/drain'
  const isTimed = forMs > 0 && forMs !== UNLIMITED
  const headers = isTimed ? { [DRAIN_MS_HEADER]: String(Math.ceil(forMs)) } : {}
  for (const replica of replicas.filter(({ status }) => status !== null)) {
    const error = await postTo(session, replica, path, headers)
    if (error !== null) throw error
  }
}

/** Polls until no blocker is left or --timeout has passed. Returns the remaining blockers. */
function waitForNoBlockers(
  session: ReplicaAccess,
  replicas: readonly Replica[],
  reasonsIn: (now: readonly Replica[]) => readonly string[],
): Promise<readonly string[]> {
  const read = async () => reasonsIn(await withStatus(session, replicas))
  const polling = { intervalMs: POLL_MS, timeoutMs: session.timeoutMs }
  return poll(read, reasons => reasons.length === 0, polling)
}

/** One sentence for each group that would lack a connected majority without these replicas. */
function quorumReasons(all: readonly Replica[], draining: readonly string[]): string[] {
  return [...new Set(all.map(({ gid }) => gid))].flatMap(gid => {
    const group = all.filter(one => one.gid === gid)
    const stopping = group.filter(one => draining.includes(idOf(one))).map(one => one.replica)
    const nameOf = (id: number) => group.find(one => one.replica === id)?.name ?? `${gid}/${id}`
    return stopObstacle(gid, group, stopping, nameOf) ?? []
  })
}

function leaderReasons(all: readonly Replica[], draining: readonly string[]): string[] {
  return all
    .filter(one => draining.includes(idOf(one)) && one.status?.role === 'leader')
    .map(one => `${one.name} is still the leader`)
}
