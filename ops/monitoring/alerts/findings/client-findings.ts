// The busiest clients of one scrape, and the texts of the findings that name a client.

import {
  FAILURE_WINDOW_SECONDS,
  OTHER_CLIENTS,
  REFUSAL_REASONS,
  UNKNOWN_CLIENT,
} from '../../../../server/http/clients/client-report.ts'
import {
  classOf,
  type EndingClass,
  endingsOf,
  isEnding,
} from '../../../../server/http/clients/endings.ts'
import { RESOURCES, type Resource } from '../../../../server/http/clients/excess.ts'
import { figureText, topBy } from '../../../../server/telemetry/keys/key-report.ts'
import {
  type ClientLoad,
  causeText,
  heavyClient,
  percentText,
  refusalText,
} from '../../../cluster-state/client-text.ts'
import { durationText } from '../../../cluster-state/format.ts'
import type { Detail, Evidence, Observation } from './evidence.ts'
import type { Explanation } from './explanations.ts'
import type { Finding } from './verdict.ts'

/** Rates are per second. `requests` are the accepted ones, and `share` is of all accepted ones. */
export type TopClient = ClientLoad & {
  readonly refused: number
  readonly errors: number
  /** In seconds, at the node where it is highest. */
  readonly p99: number | null
}

const TAKEN: Readonly<Record<Resource, string>> = {
  memory: 'the memory for requests and responses',
  watchers: 'the watchers',
  connections: 'the connections',
  thread: "a front's CPU time",
  leader: "its leader's CPU time",
  disk: 'the disk space that is left',
}

const FAILING_CONDITIONS = [
  'ShardglassClientRefused',
  'ShardglassClientRejected',
  'ShardglassClientFailing',
]

const LOAD_CONDITIONS = [
  'ShardglassOverloaded',
  'ShardglassEventLoopSaturated',
  'ShardglassProcessorStarved',
  'ShardglassSlowRequests',
  'ShardglassHotKey',
  'ShardglassContendedKey',
]

/** The clients that the nodes' metrics name, the busiest first. */
export function topClients(details: Observation['details']): readonly TopClient[] {
  const byToken = (detail: Detail): ReadonlyMap<string, number> =>
    new Map(details(detail).map(({ labels, value }) => [labels.token ?? '', value]))
  const [requests, refused] = [byToken('clientRequests'), byToken('clientRefusals')]
  const [errors, latency] = [byToken('clientErrors'), byToken('clientLatency')]
  const [failures, bytes] = [byToken('clientFailures'), byToken('clientBytes')]
  const [total, totalBytes] = [sumOf(requests.values()), sumOf(bytes.values())]
  return [...new Set([requests, refused, failures, bytes].flatMap(rates => [...rates.keys()]))]
    .filter(name => name !== OTHER_CLIENTS)
    .map(name => ({
      name,
      requests: requests.get(name) ?? 0,
      share: (requests.get(name) ?? 0) / (total || 1),
      refused: refused.get(name) ?? 0,
      bytes: bytes.get(name) ?? 0,
      byteShare: (bytes.get(name) ?? 0) / (totalBytes || 1),
      // Nodes before 0.5.0 report only the failures that are the cluster's fault.
      errors: Math.max(errors.get(name) ?? 0, failures.get(name) ?? 0),
      p99: latency.get(name) ?? null,
    }))
    .sort((one, other) => other.requests + other.refused - one.requests - one.refused)
}

/** Appends a sentence on the client that sends most of the cluster's load, if one does. */
export function withTopClient(text: string, { details }: Observation): string {
  const top = heavyClient(topClients(details))
  return top === null ? text : `${text} The client ${top.text} See shardctl clients ${top.name}.`
}

/** Names the dominant client in a finding that load may have caused. */
export function namingTopClient(finding: Finding, observation: Observation): Finding {
  if (!LOAD_CONDITIONS.includes(finding.condition)) return finding
  // The sentence leads the action, because a change of the text is a new event on the timeline.
  return { ...finding, action: `${withTopClient('', observation)} ${finding.action}`.trim() }
}

/** Names a failing client in the first line, also when a cause or a graver finding leads. */
export function namingFailingClient(ranked: readonly Finding[]): readonly Finding[] {
  const first = ranked.find(({ level }) => level !== 'note')
  const failing = [...ranked, ...ranked.flatMap(({ symptoms }) => symptoms)].find(({ condition }) =>
    FAILING_CONDITIONS.includes(condition),
  )
  if (failing === undefined || failing === first) return ranked
  return ranked.map(one =>
    one === first ? { ...one, action: `${one.action} Client ${failing.text}`.trim() } : one,
  )
}

/** Explains a token's failures of these classes by their most frequent cause. */
export function clientFailures(
  verb: string,
  classes: readonly EndingClass[],
): (evidence: Evidence) => Explanation {
  const causes: readonly string[] = endingsOf(...classes)
  return ({ series, observation: { details } }) => {
    const { token } = series.labels
    const own = details('recentFailures').filter(
      ({ labels }) => labels.token === token && causes.includes(labels.cause ?? ''),
    )
    const cause = topBy(own, one => one.value, 1)[0]?.labels.cause
    if (cause === undefined) return {}
    // Each retry takes back one failure, and no client retries a rejection.
    const retries = details('recentRetries').find(({ labels }) => labels.token === token)
    const retried = classes.includes('failed') ? (retries?.value ?? 0) : 0
    const count = `${Math.max(1, sumOf(own.map(one => one.value)) - retried)} in ${FAILURE_WINDOW_SECONDS} s`
    return {
      text: `${token}: ${percentText(Math.min(1, series.value))} of its requests ${verb}, ${count}: ${causeText(cause)}.`,
      ...(isEnding(cause) &&
        classOf(cause) === 'refused' && {
          action: 'Give it a suitable token with shardctl token create, or stop it.',
        }),
      ...(cause === 'wrong-login' && { action: loginAdvice(token) }),
      ...(cause === 'restoring' && {
        action: 'Wait if the restore or import is running; otherwise run it again.',
      }),
      ...(cause === 'quota-full' && {
        action: 'Find the quota with shardctl keyspace list or limit list, and raise it.',
      }),
      ...(cause === 'over-limit' && {
        action: "See its limits, and its keyspace's, with shardctl limit list.",
      }),
    }
  }
}

export function overShare({ series: { labels } }: Evidence): Explanation {
  const { kind, tenant, resource } = labels
  const taken = TAKEN[RESOURCES.find(one => one === resource) ?? 'memory']
  if (tenant === UNKNOWN_CLIENT)
    return {
      text: `Callers without valid credentials take more than their share of ${taken}.`,
      action: "Find their address in the machine's connections to the front, and block it.",
    }
  const text = `The ${kind} ${tenant} takes more than its share of ${taken}.`
  const href =
    kind === 'token'
      ? `/clients?token=${encodeURIComponent(tenant ?? '')}`
      : `/clients/keyspace?name=${tenant}`
  if (resource !== 'disk')
    return {
      text,
      href,
      action: `Correct the program, or limit it with shardctl limit set ${kind} ${tenant}.`,
    }
  const action = 'Its writes are refused. Delete its keys or add space, and give it a quota.'
  return { text, href, action, impact: 'failing' }
}

export function clientDropped({ series: { labels } }: Evidence): Explanation {
  const text = `${labels.token}: ${causeText(labels.cause ?? '')}.`
  if (labels.cause !== 'lock-lost') return { text }
  return { text, action: 'Give its locks a longer TTL, or find what pauses the application.' }
}

export function clientRefused({ series: { labels, value }, observation }: Evidence): Explanation {
  const { token } = labels
  const reason = REFUSAL_REASONS.find(one => one === labels.reason) ?? 'unknown'
  const ended = observation.details('tokenEnds').find(one => one.labels.token === token)
  const why = refusalText({ reason, endedAt: ended ? 1000 * ended.value : null }, observation.at)
  const text = `${token}: ${figureText(value)} requests/s refused, ${why}.`
  if (reason === 'wrong-login') return { text, action: loginAdvice(token) }
  if (reason !== 'forbidden') return { text }
  return {
    text,
    action: `See what it sends with shardctl clients ${token}; correct the application, or give it a wider token.`,
  }
}

function loginAdvice(token: string | undefined): string {
  return `It sends the password of ${token}: give it the user and the password that shardctl keyspace credentials printed.`
}

export function lockStuck(evidence: Evidence): Explanation {
  const { labels, value } = evidence.series
  const [age] = evidence.ofGroup('stuckLockAges')
  const [shard] = evidence.ofGroup('stuckLockShards')
  if (age === undefined || shard === undefined) return {}
  const holder = labels.token === UNKNOWN_CLIENT ? 'an unknown client' : labels.token
  const held = `held by ${holder} for at least ${durationText(age.value * 1e6)}`
  return {
    text: `A lock in shard ${shard.value} has been ${held}, and ${value} clients wait for it.`,
  }
}

function sumOf(values: Iterable<number>): number {
  return [...values].reduce((sum, value) => sum + value, 0)
}
