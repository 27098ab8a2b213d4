// Rewords stored texts, and those of JSON forms and the archive, for display. Programs read the
// originals, which keep their released wording. A text of an unknown form is shown as it is.

import type { Names } from '../../ops/cluster-state/names.ts'
import { SPAN } from '../../server/telemetry/otlp/span-model.ts'
import { theGroup } from '../recorder/states.ts'
import { hostOf } from './format.ts'

type Rewordings = readonly (readonly [RegExp, string])[]

/** Each pattern is anchored, so that none applies inside somebody's reason. */
const CAUSES: Rewordings = [
  [/^(join of group (\d+) by controller) \(group \2 has started, so it joins\)/, '$1'],
  [/^([^(]*) by (controller|balancer)(?= \(|[;.]|$)/, '$1 by the $2'],
  [/^join of (group \d+)/, '$1 added'],
  [/^leave of (group \d+)/, '$1 removed'],
  [/^recover of (group \d+)/, '$1 recovered'],
  [/^abandon of (group \d+)/, '$1 given up'],
  [/^move of (shard \d+)/, '$1 moved'],
  [/^moves of ([\d,]+ shards?)/, '$1 moved'],
  [/^membership change of (group \d+|the shardmasters)/, 'replicas of $1 changed'],
]

/** The `causeText` of a configuration, such as `join of group 3 by admin`. */
export function plainCause(text: string): string {
  return reworded(text, CAUSES)
}

const REASONS: Rewordings = [[/^group \d+ has started, so it joins$/, '']]

/** The reason of a configuration, unless it only repeats the change. */
export function plainReason(text: string): string {
  return reworded(text, REASONS)
}

/** The text of an event. Of a line with several, such as an incident's, each is reworded. */
export function plainEvent(text: string): string {
  return text.replace(
    /(?<=(?:^|[.:] )Configuration \d+: ).*?(?=\. Configuration \d+: |$)/g,
    plainCause,
  )
}

const REPLICA_CHANGE =
  /^(Replica )?(\d+)\/(\d+) (at|added at|removed from|moved from) (\S+)(?: to (\S+))?$/

/** A line of `replicaChanges`, such as `0/1 added at URL`, with the replica's name if it has one. */
export function plainReplicaChange(text: string, names?: Names): string {
  const [, capital, gid, id, verb, url, to] = REPLICA_CHANGE.exec(text) ?? []
  if (url === undefined) return text
  const name =
    names?.inGroup(Number(gid), url) ?? `${capital ?? 'replica '}${id} of ${theGroup(Number(gid))}`
  return `${name} ${verb} ${hostOf(url)}${to === undefined ? '' : ` to ${hostOf(to)}`}`
}

/** For the sentences of ops/archive/timeline-text.ts. */
const TIMELINE: Rewordings = [
  [/^(\S+), ballot \S+, leads.*/, '$1 became leader'],
  [/^(\S+), ballot \S+, (did not become leader)/, '$1 $2'],
  [/^(\S+ stepped down) with ballot \S+:/, '$1:'],
  [/^replicas (\S+) of group \d+ vote/, 'the voters are now replicas $1'],
  [
    /^group \d+ settled (configuration \d+), gained (\d+), lost (\d+)$/,
    'completed $1: $2 shards in, $3 out',
  ],
  [/^learned slots/, 'caught up on slots'],
]

export function plainTimelineText(text: string): string {
  return reworded(text, TIMELINE)
}

const ORIGINS: ReadonlyMap<string, string> = new Map([
  ['own', 'new commands'],
  ['inherited', 'left by an earlier leader'],
  ['noop', 'nothing, fills a gap'],
])

/** What a leader proposed in a slot, from the `origin` of the instance. */
export function originText(origin: string): string {
  return ORIGINS.get(origin) ?? origin
}

const KINDS: Readonly<Record<keyof typeof SPAN, string>> = {
  instance: 'Paxos instance',
  accept: 'vote of an acceptor',
  election: 'election',
  leadership: 'time as leader',
  members: 'change of voters',
  catchUp: 'catch-up',
  snapshot: 'snapshot transfer',
  recovery: 'start of a replica',
  reconfiguration: 'group adopts a configuration',
  handoff: 'handoff',
  atomic: 'transaction',
  change: 'new configuration',
  action: 'dashboard action',
  request: 'request',
  ownership: 'audit of shard owners',
  configuration: 'audit of a configuration',
  comparison: 'audit of replica states',
  checksum: 'audit of a handoff',
  fleet: 'step of the controller',
  write: 'write at the leader',
  lockWait: 'wait for a lock',
}
const KIND_BY_NAME: ReadonlyMap<string, string | undefined> = new Map(
  Object.entries(KINDS).map(([key, text]) => [Reflect.get(SPAN, key), text]),
)

/** The kind of a span, from its name. The spans of other programs keep their names. */
export function kindText(spanName: string): string {
  return KIND_BY_NAME.get(spanName) ?? spanName
}

function reworded(text: string, rewordings: Rewordings): string {
  return rewordings.reduce((result, [pattern, plain]) => result.replace(pattern, plain), text)
}
