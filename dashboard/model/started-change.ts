// A reconfiguration that an action has started, by which its page and its span follow it.

import type { ClusterView } from './cluster-view.ts'

export type StartedChange =
  | { readonly type: 'decided'; readonly config: number }
  /** The controller starts the group, and joins it in some configuration after number `after`. */
  | { readonly type: 'joining'; readonly gid: number; readonly after: number }

/** The number of the change's configuration; null if the view does not have it. */
export function configOf(change: StartedChange, { recent }: ClusterView): number | null {
  if (change.type === 'decided') return change.config
  const joined = recent.findLast(
    ({ num, cause }) => num > change.after && cause.op === 'join' && cause.gid === change.gid,
  )
  return joined?.num ?? null
}
