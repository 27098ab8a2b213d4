// Previews a membership change against the group's current state.

import {
  type NameOf,
  previewSteps,
  quorumWarning,
  type Survival,
  survivalText,
} from '../../../server/shardmaster/members/survival.ts'
import {
  keepReplaced,
  type Removal,
  replacedBy,
} from '../../../server/shardmaster/members/undo-replace.ts'
import type { Change } from '../../../server/shardmaster/operation.ts'
import { membersOf, nodeViews } from '../../cluster-state/cluster-view.ts'
import { survivalAfter } from '../../cluster-state/model/strength.ts'
import { viewsBehind } from '../../cluster-state/reach/views-behind.ts'
import { warn } from '../confirmation.ts'
import { namesIn } from '../names.ts'
import { CODE, type Session, show } from '../session.ts'

type Wanted = Extract<Change, { readonly op: 'address' }>

type Outlook = { readonly survival: Survival; readonly nameOf: NameOf }

/** How many configurations are searched for a replacement that a removal would undo. */
const HISTORY_LIMIT = 50

/**
 * The group's fault tolerance before, during and after the change, and the names of its old and new
 * replicas. `before` holds the current base URLs by replica id.
 */
export async function survivalIn(
  session: Session,
  before: readonly string[],
  { gid, servers: after }: Wanted,
): Promise<Outlook> {
  const views = await nodeViews(before.filter(Boolean), session.token)
  const names = await namesIn(
    session,
    views.map(view => ({ ...view, gid })),
  )
  const survival = survivalAfter({ gid, places: before, replicas: views }, after)
  return { survival, nameOf: names.replicas(gid, before, after) }
}

/** Returns `after`, plus any running replica whose unfinished replacement is being removed. */
export async function keepingReplaced(
  session: Session,
  gid: number,
  { before, after }: Pick<Removal, 'before' | 'after'>,
): Promise<readonly string[]> {
  const { shardmasters, token, givenMasters } = session
  const views = await nodeViews(after.filter(Boolean), token)
  const voters = views.filter(({ status }) => status?.gid === gid).flatMap(membersOf)
  const history = await shardmasters.history(HISTORY_LIMIT)
  const reached = replacedBy({ gid, before, after, voters, history }).map(async ({ id, url }) => {
    const candidates = await viewsBehind(url === null ? givenMasters : [url], token)
    const running = candidates.find(({ status }) => status?.gid === gid && status.replica === id)
    return { id, url: running?.url ?? null }
  })
  const { servers, notes } = keepReplaced({ gid, after }, await Promise.all(reached))
  for (const note of notes) warn(session, note)
  return servers
}

export async function planMembers(
  session: Session,
  wanted: Wanted,
  { before, isManaged }: { readonly before: readonly string[]; readonly isManaged: boolean },
  { survival: survives, nameOf }: Outlook,
): Promise<number> {
  const { base } = await session.shardmasters.plan(wanted)
  const steps = previewSteps({ before, after: wanted.servers, isManaged }, nameOf)
  const lines = [`on configuration ${base}`, ...steps, survivalText(survives, nameOf)]
  const danger = quorumWarning(wanted.gid, survives, nameOf)
  if (danger !== null) warn(session, danger)
  show(session, { base, steps, survives }, lines.join('\n'))
  return CODE.ok
}
