// What happened, newest first: the configurations, which the shardmasters keep with their times, and
// what the dashboard itself saw: changes of leaders, and of who answers. It needs no archive and forgets
// with the process; the archive's time line has more.

import { cancellationText } from '../../ops/views/change-details.ts'
import type { ConfigView } from '../../server/client/clerk.ts'
import { plural } from '../views/format.ts'
import type { ClusterView } from './cluster-reader.ts'
import { groupName } from './groups.ts'
import type { NodeView } from './node-status.ts'

export type Observation = {
  /** ms since 1970. */
  readonly at: number
  readonly kind: 'leader' | 'config' | 'node' | 'shard'
  readonly text: string
  readonly href: string
}

const KEPT = 200

export class Observations {
  private readonly kept: Observation[] = []
  /** gid → name of the last leader seen: between two leaders there is a while without one. */
  private readonly leaders = new Map<number, string>()

  /** Newest first. */
  newest(count: number, gid: number | null = null): readonly Observation[] {
    const ofGroup = (entry: Observation) => gid === null || entry.href === `/groups/${gid}`
    return this.kept.filter(ofGroup).slice(-count).reverse()
  }

  note(before: ClusterView, after: ClusterView): void {
    this.noteConfigs(before.recent[0]?.num ?? 0, after)
    for (const node of after.nodes) this.noteNode(node, before, after.at)
    for (const { status, error, name } of after.nodes) {
      if (error !== null || status?.role !== 'leader') continue
      const known = this.leaders.get(status.gid)
      this.leaders.set(status.gid, name)
      if (known === undefined || known === name) continue
      const text = `${name} became leader of ${groupOfText(status.gid)}, replacing ${known}`
      this.add({ at: after.at, kind: 'leader', text, href: `/groups/${status.gid}` })
    }
  }

  /** At the first look, those that were made before there was anyone to see them. */
  private noteConfigs(newest: number, after: ClusterView): void {
    const news = after.recent.filter(({ num }) => num > newest).reverse()
    for (const config of news) {
      const text = `configuration ${config.num}: ${causeText(config)}`
      this.add({ at: config.at || after.at, kind: 'config', text, href: `/configs/${config.num}` })
    }
  }

  private noteNode(node: NodeView, before: ClusterView, at: number): void {
    const known = before.nodes.find(({ url }) => url === node.url)
    if (known === undefined || (known.error === null) === (node.error === null)) return
    const gid = node.status?.gid ?? 0
    const text =
      node.error === null
        ? `${node.name} is back up`
        : `${node.name} does not respond: ${node.error}`
    this.add({ at, kind: 'node', text, href: `/groups/${gid}` })
  }

  private add(entry: Observation): void {
    this.kept.push(entry)
    if (this.kept.length > KEPT) this.kept.shift()
  }
}

function groupOfText(gid: number): string {
  return gid === 0 ? 'the shardmasters' : groupName(gid)
}

const WITHOUT_GROUP: Readonly<Record<string, string>> = {
  init: 'initial configuration',
  rebuild: 'rebuild of the shardmasters',
  reopen: 'reopening of lost shards',
}

/** `join of group 3 by admin: why`. */
export function causeText(config: ConfigView): string {
  const { op, actor, reason, gid, shard, moves } = config.cause
  const subject = Array.isArray(moves)
    ? `moves of ${plural(moves.length, 'shard')}`
    : op === 'move'
      ? `move of shard ${shard} to group ${gid}`
      : gid === undefined
        ? (WITHOUT_GROUP[String(op)] ?? String(op ?? 'change'))
        : op === 'address'
          ? `membership change of ${groupOfText(Number(gid))}`
          : `${op} of group ${gid}`
  const who = typeof actor === 'string' && actor !== '' ? ` by ${actor}` : ''
  const why = typeof reason === 'string' && reason !== '' ? ` (${reason})` : ''
  return (cancellationText(config.cause) ?? subject) + who + why
}
