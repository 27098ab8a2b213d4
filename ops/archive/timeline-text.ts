// Summarizes a span as one timeline entry. Missing attributes are left out of the sentence.

import type { ElectionLoss, StepDownReason } from '../../server/paxos/event.ts'
import type { ArchivedSpan } from '../../server/telemetry/otlp/archive-responses.ts'
import { ATTR, EVENT, SPAN } from '../../server/telemetry/otlp/span-model.ts'

const REASONS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    ballot: 'another replica has a higher ballot',
    noQuorum: 'it lost contact with the majority',
    unreachable: 'its peers cannot connect to it',
    slowDisk: 'its disk stalled',
    handedOver: 'it transferred leadership',
    members: 'the membership changed',
    lease: "the leader's lease still holds",
    behind: 'its log is too far behind',
    timeout: 'no majority responded in time',
    leader: 'another replica already leads',
  } satisfies Record<StepDownReason | ElectionLoss, string>),
)

/** Why an election was lost, or a leader stepped down. */
export function reasonText(outcome: string): string {
  return REASONS.get(outcome) ?? outcome
}

export function timelineText(span: ArchivedSpan): string {
  const { attributes } = span
  const phrase = (key: string, before = '', after = ''): string => {
    const value = attributes[key]
    return value === undefined ? '' : `${before}${String(value)}${after}`
  }
  const outcome = String(attributes[ATTR.outcome] ?? 'ok')
  switch (span.name) {
    case SPAN.election:
      return electionText(span, phrase, outcome)
    case SPAN.leadership: {
      const ballot = phrase(ATTR.ballot, ' with ballot ')
      return `${span.node} stepped down${ballot}: ${reasonText(outcome)}`
    }
    case SPAN.members: {
      const before = phrase(ATTR.votersBefore, '; before: ')
      return `replicas ${phrase(ATTR.voters)} of group ${span.gid ?? '?'} vote${before}`
    }
    case SPAN.change: {
      const by = phrase(ATTR.actor, ', by ')
      if (outcome !== 'ok') {
        return `${phrase(ATTR.op)} was refused: ${outcome}${phrase(ATTR.reason, ', ')}${by}`
      }
      const moved = phrase(ATTR.moved, ', ', ' shards move')
      return `${phrase(ATTR.op)} created configuration ${phrase(ATTR.config)}${moved}${by}`
    }
    case SPAN.fleet: {
      const what = phrase(ATTR.purpose, '', ', ') + phrase(ATTR.op) + phrase(ATTR.actor, ' by ')
      return `${what}${phrase(ATTR.slot, ' in slot ')}${phrase(ATTR.reason, ': ')}`
    }
    case SPAN.reconfiguration: {
      const changed = phrase(ATTR.gained, ', gained ') + phrase(ATTR.lost, ', lost ')
      return `group ${span.gid ?? '?'} settled configuration ${phrase(ATTR.config)}${changed}`
    }
    case SPAN.recovery: {
      const entries = phrase(ATTR.entries, '', ' log entries read')
      return `started: ${entries}${phrase(ATTR.slotTo, ', decided up to slot ')}`
    }
    case SPAN.snapshot: {
      const isDestination = attributes[ATTR.side] !== 'giver'
      const peer = phrase(ATTR.peer, isDestination ? ' of replica ' : ' to replica ')
      const verb = isDestination ? 'installed' : 'sent'
      return `${verb} a snapshot${peer}${phrase(ATTR.slot, ', up to slot ')}`
    }
    case SPAN.catchUp: {
      const slots = phrase(ATTR.slotFrom, ' ') + phrase(ATTR.slotTo, ' to ')
      const source = phrase(ATTR.peer, ' from replica ') + phrase(ATTR.source, ', by ')
      return `learned slots${slots}${source}`
    }
    default:
      return span.name
  }
}

type Phrase = (key: string, before?: string, after?: string) => string

function electionText(span: ArchivedSpan, phrase: Phrase, outcome: string): string {
  const who = `${span.node}${phrase(ATTR.ballot, ', ballot ', ',')}`
  const isWon = outcome === 'won' || span.events.some(({ name }) => name === EVENT.won)
  if (!isWon)
    return `${who} did not become leader: ${reasonText(outcome)}${phrase(ATTR.attempts, ', attempt ')}`
  return `${who} leads${phrase(ATTR.inherited, ', inherited ')}${phrase(ATTR.noops, ', no-ops ')}`
}
