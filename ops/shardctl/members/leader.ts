// `shardctl leader`: shows each group's leader, or transfers leadership to a replica.

import { poll } from '../../../server/process/poll.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { leaderOf } from '../../cluster-state/model/leader.ts'
import { processName } from '../../cluster-state/names.ts'
import { CODE, type Session, sayFailure, show, UsageError, wholeNumber } from '../session.ts'
import { allReplicas, postTo, type Replica, select, withStatus } from './replicas.ts'

const POLL_MS = 200

export async function leader(
  session: Session,
  gidText: string | undefined,
  { to }: { readonly to?: string },
): Promise<number> {
  const gid = gidText === undefined ? null : wholeNumber(gidText, 'GID')
  const replicas = (await allReplicas(session)).filter(one => gid === null || one.gid === gid)
  if (replicas.length === 0) throw new UsageError(`there is no group ${gid}`)
  if (to === undefined) return showLeaders(session, replicas)
  const [target, ...more] = select(replicas, /^\d$/.test(to) && gid !== null ? `${gid}/${to}` : to)
  if (target === undefined || more.length > 0) {
    throw new UsageError(`--to ${to} matches several replicas: name one, or give the group`)
  }
  if (target.status?.isDraining) {
    const { name, gid, machine } = target
    const undo = name === processName(gid, machine) ? `machine drain ${machine}` : `drain ${name}`
    throw new UsageError(`${name} is drained: run shardctl ${undo} --undo`)
  }
  const group = replicas.filter(one => one.gid === target.gid)
  return transfer(session, group, target)
}

async function transfer(
  session: Session,
  group: readonly Replica[],
  target: Replica,
): Promise<number> {
  const attempt = async () => {
    const now = await withStatus(session, group)
    const leading = leaderOf(target.gid, now)
    const current = leading?.status.isReady ? leading : undefined
    if (current?.replica === target.replica) return { now }
    const path = `/v1/leader/transfer?to=${target.replica}`
    const error = current && (await postTo(session, current, path))
    if (error && error.status !== 409) throw error
    return { error }
  }
  const polling = { intervalMs: POLL_MS, timeoutMs: session.timeoutMs }
  const { now, error } = await poll(attempt, result => 'now' in result, polling)
  if (now) return showLeaders(session, now)
  if (error) throw error
  const detail = `${target.name} did not become the leader: see shardctl members`
  sayFailure({ code: 'timeout', outcome: 'unknown', detail }, session.isJson)
  return CODE.unavailable
}

function showLeaders(session: Session, replicas: readonly Replica[]): number {
  const leaders = [...new Set(replicas.map(({ gid }) => gid))].map(gid => {
    const found = leaderOf(gid, replicas)
    const unready = found?.status.isReady === false && { isReady: false }
    return { gid, replica: found?.replica ?? null, url: found?.url ?? null, ...unready }
  })
  const rows = leaders.map(({ gid, replica, url, isReady = true }) => [
    gid === 0 ? 'masters' : String(gid),
    replica === null ? 'none' : `${gid}/${replica}${isReady ? '' : ' (not ready)'}`,
    url ?? '-',
    replicas.find(one => one.url === url)?.name ?? '-',
  ])
  show(session, { leaders }, columns([['GROUP', 'LEADER', 'ADDRESS', 'NAME'], ...rows]))
  return leaders.every(({ url, isReady = true }) => url !== null && isReady)
    ? CODE.ok
    : CODE.unavailable
}
