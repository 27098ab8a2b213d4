// `shardctl recover`: the majority of a group's disks is lost for good. Says what there is left, and what may be missing;
// with --yes one replica goes on with it.

import { setTimeout as sleep } from 'node:timers/promises'
import { callNode } from '../../server/client/call-node.ts'
import { failure } from '../../server/client/connections.ts'
import { errorOf, readProblem } from '../../server/client/problem.ts'
import { columns, type NodeView, nodeViews } from '../views/cluster-view.ts'
import { CODE, type Session, say, show, UsageError } from './session.ts'
import { standingOf } from './standing.ts'

export type RecoverFlags = { readonly from?: string; readonly yes?: boolean }

type Survivor = {
  readonly url: string
  readonly replica: number
  readonly decided: number
  readonly accepted: number
  readonly formation: string
  readonly voters: number
}

const ATTEMPT_MS = 2_000
const POLL_MS = 100
const PATIENCE_MS = 30_000

export async function recover(session: Session, gid: string, flags: RecoverFlags): Promise<number> {
  const places = (await session.shardmasters.members())[gid]
  if (places === undefined) throw new UsageError(`there is no group ${gid}`)
  const views = await nodeViews(places.filter(Boolean), session.token)
  const left = survivorsIn(views)
  const chosen = choose(left, flags.from?.replace(`${gid}/`, ''))
  const missing = chosen.voters - left.length
  const well = left.length + standingOf(gid, places, views).leavers.length
  if (well * 2 > chosen.voters) {
    throw new UsageError(
      `${well} of ${chosen.voters} replicas are reachable: nothing is lost, they will elect a leader`,
    )
  }
  const how = flags.yes === true ? '' : '\nTo proceed, run the same command with --yes'
  show(session, { chosen, left }, textOf(gid, { chosen, left, missing }) + how)
  if (flags.yes !== true) return CODE.usage
  await begin(session, chosen)
  session.hasChanged = true
  const isBack = await serves(session, chosen.url)
  if (!isBack) {
    if (!session.isJson)
      say(`shardctl: ${chosen.url} is not the leader yet: has it been restarted?`)
    return CODE.unavailable
  }
  // From here on the group knows whom it is to have: new disks get their votes.
  const reason = `recovered from ${gid}/${chosen.replica}: ${missing} of ${chosen.voters} were lost`
  await session.shardmasters.address(Number(gid), places, { reason })
  if (!session.isJson)
    say(`group ${gid} is available again: start its other replicas with empty directories`)
  return CODE.ok
}

function survivorsIn(views: readonly NodeView[]): readonly Survivor[] {
  return views.flatMap(({ url, status }) => {
    if (status === null || ['stranger', 'forming'].includes(status.role)) return []
    const { replica, slots, log, members } = status
    const { decided } = slots
    const accepted = Math.max(decided, slots.first + log.entries - 1)
    const formation = String(status.formation)
    return [{ url, replica, decided, accepted, formation, voters: members.length }]
  })
}

/** The one that has most, unless another is named. */
function choose(left: readonly Survivor[], from: string | undefined): Survivor {
  const [most] = [...left].sort((one, other) => other.accepted - one.accepted)
  const chosen = from === undefined ? most : left.find(({ replica }) => String(replica) === from)
  if (chosen !== undefined) return chosen
  throw new UsageError(
    from === undefined ? 'none of its replicas is reachable' : `replica ${from} is unreachable`,
  )
}

function textOf(
  gid: string,
  {
    chosen,
    left,
    missing,
  }: { chosen: Survivor; left: readonly Survivor[]; readonly missing: number },
): string {
  const rows = left.map(({ replica, url, decided, accepted }) => {
    return [`${gid}/${replica}`, url, String(decided), String(accepted)]
  })
  return [
    columns([['REPLICA', 'ADDRESS', 'DECIDED', 'ACCEPTED'], ...rows]),
    `${missing} of ${chosen.voters} replicas of group ${gid} are unreachable. If their ` +
      'disks exist, start them instead: nothing is lost then.',
    `Otherwise the group can be recovered from ${gid}/${chosen.replica}, with everything ` +
      `it accepted up to slot ${chosen.accepted}. Later acknowledged writes are lost, and ` +
      'the data of the other replicas is quarantined if they return.',
  ].join('\n')
}

async function begin({ token }: Session, { url, formation }: Survivor): Promise<void> {
  const path = `/v1/recover?formation=${encodeURIComponent(formation)}`
  const answer = await callNode(url, { method: 'POST', path, token, timeoutMs: ATTEMPT_MS })
  if (answer.type === 'failed') throw failure(answer, true, url)
  if (answer.status === 200) return
  const error = errorOf(readProblem(answer.status, answer.body), answer.status, true)
  throw error.outcome === 'unknown' ? error : new UsageError(error.detail)
}

async function serves({ token }: Session, url: string): Promise<boolean> {
  const deadline = performance.now() + PATIENCE_MS
  while (performance.now() < deadline) {
    await sleep(POLL_MS)
    const [view] = await nodeViews([url], token)
    if (view?.status?.role === 'leader' && view.status.members.length === 1) return true
  }
  return false
}
