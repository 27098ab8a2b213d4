// How an upgrade stands, from what the nodes say of themselves, in sentences.

import type { NodeView } from './node-status.ts'
import type { Note } from './notes.ts'

/** Rules that any node goes by, and that any release here knows; the first release says neither. */
export function rulesOf(nodes: readonly NodeView[]): {
  readonly current: number
  readonly newest: number
} {
  const told = nodes.flatMap(({ status }) => status?.rules ?? [])
  return {
    current: Math.max(0, ...told.map(({ current }) => current)),
    newest: Math.max(0, ...told.map(({ newest }) => newest)),
  }
}

export function knownBy({ status }: NodeView): number | null {
  return status === null ? null : (status.rules?.newest ?? 0)
}

/** For the overview. Nothing where all run one release and have taken up its rules. */
export function upgradeNotes(nodes: readonly NodeView[]): readonly Note[] {
  const { current, newest } = rulesOf(nodes)
  const href = '/upgrade'
  const old = nodes.filter(node => (knownBy(node) ?? current) < current)
  const found: Note[] = old.map(({ name }) => {
    const text = `${name} runs a release that does not support cluster version ${current}: upgrade it.`
    return { text, href }
  })
  if (newest === current) return found
  return [...found, { text: `An upgrade to cluster version ${newest} is not finished.`, href }]
}

/** The leading shardmaster where it is of the first release, which cannot be asked about upgrades. */
export function firstReleaseLeader(nodes: readonly NodeView[]): NodeView | null {
  const leads = ({ status, error }: NodeView): boolean =>
    error === null && status?.gid === 0 && status.role === 'leader' && status.rules === null
  return nodes.find(leads) ?? null
}
