// The busiest clients of one scrape, and the texts of the findings that name a client.

import {
  OTHER_CLIENTS,
  REFUSAL_REASONS,
  UNKNOWN_CLIENT,
} from '../../server/http/clients/client-report.ts'
import { figureText } from '../../server/telemetry/keys/key-report.ts'
import { refusalText, shareText } from '../views/client-text.ts'
import { durationText } from '../views/format.ts'
import type { Detail, Evidence, Observation } from './evidence.ts'
import type { Explanation } from './explanations.ts'
import type { Finding } from './verdict.ts'

/** Rates are per second. `requests` are the accepted ones, and `share` is of all accepted ones. */
export type TopClient = {
  readonly name: string
  readonly requests: number
  readonly share: number
  readonly refused: number
  readonly errors: number
  /** In seconds, at the node where it is highest. */
  readonly p99: number | null
}

/** A client dominates the load when it reaches both. */
const DOMINANT = { share: 0.6, requests: 20 } as const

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
  const total = [...requests.values()].reduce((sum, rate) => sum + rate, 0)
  return [...new Set([...requests.keys(), ...refused.keys()])]
    .filter(name => name !== OTHER_CLIENTS)
    .map(name => ({
      name,
      requests: requests.get(name) ?? 0,
      share: (requests.get(name) ?? 0) / (total || 1),
      refused: refused.get(name) ?? 0,
      errors: errors.get(name) ?? 0,
      p99: latency.get(name) ?? null,
    }))
    .sort((one, other) => other.requests + other.refused - one.requests - one.refused)
}

/** Appends a sentence on the client that sends most of the cluster's load, if one does. */
export function withTopClient(text: string, { details }: Observation): string {
  const top = topClients(details).find(
    ({ share, requests }) => share >= DOMINANT.share && requests >= DOMINANT.requests,
  )
  return top === undefined
    ? text
    : `${text} The client ${shareText(top)} See shardctl clients ${top.name}.`
}

/** Names the dominant client in a finding that load may have caused. */
export function namingTopClient(finding: Finding, observation: Observation): Finding {
  if (!LOAD_CONDITIONS.includes(finding.condition)) return finding
  // The sentence leads the action, because a change of the text is a new event on the timeline.
  return { ...finding, action: `${withTopClient('', observation)} ${finding.action}`.trim() }
}

export function clientRefused({ series: { labels, value }, observation }: Evidence): Explanation {
  const { token } = labels
  const reason = REFUSAL_REASONS.find(one => one === labels.reason) ?? 'unknown'
  const ended = observation.details('tokenEnds').find(one => one.labels.token === token)
  const why = refusalText({ reason, endedAt: ended ? 1000 * ended.value : null }, observation.at)
  const text = `${token}: ${figureText(value)} requests/s refused, ${why}.`
  if (reason !== 'forbidden') return { text }
  return {
    text,
    action: `See what it sends with shardctl clients ${token}; correct the application, or give it a wider token.`,
  }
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
