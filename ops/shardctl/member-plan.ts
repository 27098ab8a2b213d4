// What a change of a group's replicas would do, as the group stands now.

import type { Change } from '../../server/shardmaster/operation.ts'
import {
  previewSteps,
  type Survival,
  survivalOf,
  survivalText,
} from '../../server/shardmaster/survival.ts'
import { nodeViews } from '../views/cluster-view.ts'
import { CODE, type Session, show } from './session.ts'
import { standingOf } from './standing.ts'

type Wanted = Extract<Change, { readonly op: 'address' }>

/** `before`: base URLs by replica id. */
export async function survivalIn(
  { token }: Session,
  before: readonly string[],
  { gid, servers: after }: Wanted,
): Promise<Survival> {
  const views = await nodeViews(before.filter(Boolean), token)
  const roleAt = (url: string): string | null =>
    views.find(view => view.url === url)?.status?.role ?? null
  return survivalOf({ before, after, ...standingOf(String(gid), before, views), roleAt })
}

export async function planMembers(
  session: Session,
  before: readonly string[],
  wanted: Wanted,
): Promise<number> {
  const { base } = await session.shardmasters.plan(wanted)
  const steps = previewSteps(wanted.gid, { before, after: wanted.servers })
  const survives = await survivalIn(session, before, wanted)
  const lines = [`on configuration ${base}`, ...steps, survivalText(wanted.gid, survives)]
  show(session, { base, steps, survives }, lines.join('\n'))
  return CODE.ok
}
