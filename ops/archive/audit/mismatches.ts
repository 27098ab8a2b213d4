// Describes the violations that a single span proves.

import type { EvidenceOf } from './evidence.ts'
import { groupName, type Occurrence } from './violations.ts'

export function minorityDecision(evidence: EvidenceOf<'minority'>): Occurrence {
  const { gid, node, traceId, slot, voters, acceptors } = evidence
  const accepted = acceptors.map(id => `replica ${id}`).join(' and ')
  const who = accepted === '' ? 'none' : `only ${accepted}`
  const claim = `slot ${slot} has voters ${voters.join(', ')}, and ${who} had accepted it`
  return {
    check: 'quorum',
    subject: `${gid}`,
    summary: `Slot ${slot} of ${groupName(gid)} was decided without a quorum.`,
    evidence: [{ traceId, node, claim }],
  }
}

export function stateMismatch(evidence: EvidenceOf<'comparison'>): Occurrence {
  const { gid, node, traceId, slot, compared, different } = evidence
  const result = different ? `different from the majority: ${different}` : 'no majority agrees'
  return {
    check: 'state',
    subject: `${gid}/${different ?? ''}`,
    summary: `Replicas of ${groupName(gid)} had different states at slot ${slot}.`,
    evidence: [{ traceId, node, claim: `compared replicas ${compared}; ${result}` }],
  }
}

export function checksumMismatch(evidence: EvidenceOf<'checksum'>): Occurrence {
  const { gid, node, traceId, config, shard, to, sourceChecksum, destinationChecksum } = evidence
  const claim = `the checksum is ${sourceChecksum} at the source and ${destinationChecksum} at the destination`
  return {
    check: 'handoff',
    subject: `${config}/${shard}`,
    summary: `Shard ${shard} changed on its way from group ${gid} to group ${to} in configuration ${config}.`,
    evidence: [{ traceId, node, claim }],
  }
}
