// The findings that need the cluster's past, which only the recording dashboard has. It adds them to
// its own verdict, and `shardctl health` asks it for them, so that the two agree.

import * as z from 'zod'
import { callJson } from '../../../server/client/connection/call-node.ts'
import {
  type Finding,
  IMPACTS,
  unknown,
  type Verdict,
  verdictOf,
} from '../alerts/findings/verdict.ts'
import { statesOutage } from './ranking.ts'

export const CHANGES_PATH = '/changes'
export const RECORDED = {
  change: 'Changed',
  writes: 'WritesFail',
  handshakes: 'HandshakesFail',
} as const

const CALL_MS = 3_000
const FIELDS = z.object({
  key: z.string(),
  condition: z.string(),
  level: z.enum(['warn', 'note']).catch('note'),
  impact: z.enum(IMPACTS).catch('none'),
  text: z.string(),
  action: z.string(),
  since: z.number(),
  href: z.string().nullable(),
  subjects: z.array(z.string()).default([]),
})
const RESPONSE = z.object({ findings: z.array(FIELDS.transform(unknown)) })

export function withRecorded(verdict: Verdict, recorded: readonly Finding[]): Verdict {
  if (recorded.length === 0) return verdict
  const { at, findings, notes, headline } = verdict
  // An expired certificate or a full CPU fails handshakes too, and is then the cause to act on.
  const hasCause = findings.some(
    ({ level, href }) => level !== 'unknown' && !href?.startsWith('/clients'),
  )
  // The note on a client adds nothing to a warning about the same one.
  const isRepeated = ({ condition, href }: Finding): boolean =>
    condition === RECORDED.change &&
    href?.startsWith('/clients?') === true &&
    findings.some(one => one.href === href)
  // An outage changes the traffic of every client. The timeline keeps those notes.
  const isOutage = findings.some(one => [one, ...one.symptoms].some(statesOutage))
  const added = recorded
    .filter(one => !isRepeated(one) && !(isOutage && isClientNote(one)))
    .map((one): Finding => {
      const isSymptom = hasCause && one.condition === RECORDED.handshakes
      return isSymptom ? { ...one, level: 'note', action: '' } : one
    })
  const isFelt = ({ impact, level }: Finding): boolean =>
    level === 'bad' || impact === 'data' || impact === 'failing'
  const others = findings.filter(one => !isFelt(one))
  return verdictOf(at, [...findings.filter(isFelt), ...added, ...others, ...notes], headline)
}

function isClientNote({ condition, href, subjects = [] }: Finding): boolean {
  const isOfClient = subjects.length > 0 || href?.startsWith('/clients') === true
  return condition === RECORDED.change && isOfClient
}

/** Asks the dashboards in turn. A standby passes the request on. Null if none responds. */
export async function readRecorded(
  dashboards: readonly string[],
  token: string,
): Promise<readonly Finding[] | null> {
  for (const url of dashboards) {
    const call = { path: CHANGES_PATH, token, timeoutMs: CALL_MS }
    const { value, error } = await callJson(url, call, RESPONSE)
    if (error === null) return value.findings
    // The other dashboard would refuse this token too.
    if (error.status !== null && error.status < 500) return []
  }
  return null
}
