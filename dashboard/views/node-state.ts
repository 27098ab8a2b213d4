// A node's state as a CSS class and as text.

import { isResponding, type NodeView } from '../model/node-status.ts'
import { ago } from './format.ts'

export function toneOf(node: NodeView): string {
  if (!isResponding(node)) return 'down'
  if (node.status?.role === 'leader') return 'lead'
  return node.status?.isReady === true ? 'up' : 'unready'
}

export function stateText(node: NodeView, at: number): string {
  if (!isResponding(node)) {
    return `${node.error ?? 'not polled yet'}, ${seenText(node.seenAt, at)}`
  }
  const ready = node.status?.isReady === true ? '' : ', not ready'
  return `${node.status?.role === 'stranger' ? 'learner' : node.status?.role}${ready}`
}

/** A standby polls only when it is visited, so the other dashboard may have seen the node later. */
export function seenText(seenAt: number | null, at: number): string {
  return `${seenAt === null ? 'never seen' : `last seen ${ago(seenAt, at)}`} by this dashboard`
}
