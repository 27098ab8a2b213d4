// Derives the state of an upgrade from the nodes' statuses.

import type { NodeView } from './node-status.ts'
import type { Note } from './notes.ts'

/** The highest cluster version that any node uses (`current`) and supports (`newest`). */
export function clusterVersionsOf(nodes: readonly NodeView[]): {
  readonly current: number
  readonly newest: number
} {
  const reported = nodes.flatMap(({ status }) => status?.rules ?? [])
  return {
    current: Math.max(0, ...reported.map(({ current }) => current)),
    newest: Math.max(0, ...reported.map(({ newest }) => newest)),
  }
}

/** The newest cluster version that the node supports; null if it never responded. */
export function supportedVersionOf({ status }: NodeView): number | null {
  return status === null ? null : (status.rules?.newest ?? 0)
}

/** Notes for the overview; empty if all nodes support the cluster version and none a newer one. */
export function upgradeNotes(nodes: readonly NodeView[]): readonly Note[] {
  const { current, newest } = clusterVersionsOf(nodes)
  const href = '/upgrade'
  const old = nodes.filter(node => (supportedVersionOf(node) ?? current) < current)
  const found: Note[] = old.map(({ name }) => {
    const text = `${name} runs a release that does not support cluster version ${current}: upgrade it.`
    return { text, href }
  })
  if (newest === current) return found
  return [...found, { text: `An upgrade to cluster version ${newest} is not finished.`, href }]
}
