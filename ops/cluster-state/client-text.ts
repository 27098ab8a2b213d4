// Sentences about clients and locks, shared by findings, `shardctl` and the dashboard.

import {
  type ClientRefusal,
  type RefusedCall,
  reasonOf,
} from '../../server/http/clients/client-report.ts'
import { ENDINGS, isEnding } from '../../server/http/clients/endings.ts'
import type { LockRow } from '../../server/telemetry/clients/lock-report.ts'
import { figureText, topBy } from '../../server/telemetry/keys/key-report.ts'
import type { ClientList, Usage } from './clients.ts'
import { bytesText, durationText, plural } from './format.ts'

/** `04:20 UTC`, with the date unless that is today's. */
export function momentText(ms: number, nowMs: number): string {
  const [then = '', now = ''] = [ms, nowMs].map(one => new Date(one).toISOString())
  const date = then.slice(0, 10)
  return `${now.startsWith(date) ? '' : `${date} `}${then.slice(11, 16)} UTC`
}

/** Why a client is refused, as a clause. */
export function refusalText(
  { endedAt, ...call }: RefusedCall & Pick<ClientRefusal, 'endedAt'>,
  nowMs: number,
): string {
  const when = endedAt === null ? '' : ` at ${momentText(endedAt, nowMs)}`
  return {
    expired: `its token expired${when}`,
    revoked: `its token was revoked${when}`,
    forbidden: 'the role or prefix of its token does not allow them',
    'wrong-login': ENDINGS['wrong-login'][1],
    unknown:
      call.op === 'Authenticate' ? 'their password is wrong' : 'their token is unknown or missing',
  }[reasonOf(call)]
}

/** A cause of failure in words, with the name under which the reference lists it. */
export function causeText(cause: string): string {
  return isEnding(cause) ? `${ENDINGS[cause][1]} (${cause})` : cause
}

/** The bytes that are taken to cost the cluster as much as one request. */
const REQUEST_BYTES = 4_096
/** A client dominates when it reaches both: a share of the requests or bytes, and a load. */
const DOMINANT = { share: 0.6, load: 20 } as const

/** Rates are per second, and each share is of all clients. */
export type ClientLoad = {
  readonly name: string
  readonly requests: number
  readonly share: number
  readonly bytes: number
  readonly byteShare: number
}

/** `load` is in requests per second, or their equivalent in bytes. */
type HeavyClient = { readonly name: string; readonly load: number; readonly text: string }

/** The client with most of the requests or that with most of the bytes, whichever weighs more. */
export function heavyClient(clients: readonly ClientLoad[]): HeavyClient | null {
  const candidates = clients.flatMap(client => {
    const { name, requests, share, bytes, byteShare } = client
    const text = `${name} transfers ${bytesText(Math.round(bytes))}/s, ${percentText(byteShare)} of all bytes.`
    return [
      ...(share >= DOMINANT.share ? [{ name, load: requests, text: shareText(client) }] : []),
      ...(byteShare >= DOMINANT.share ? [{ name, load: bytes / REQUEST_BYTES, text }] : []),
    ]
  })
  return topBy(candidates, one => one.load, 1).find(one => one.load >= DOMINANT.load) ?? null
}

/** The answer to "which client causes this load?", as far as the listed clients give it. */
export function loadText({ clients, requests, seconds }: ClientList): string {
  const heavy = heavyClient(clients)
  if (heavy !== null) return heavy.text
  if (requests === 0) return `No requests in the last ${seconds} s.`
  const top = clients.find(({ share }) => share > 0.5)
  return top === undefined
    ? `All clients together send ${figureText(requests)} requests/s.`
    : shareText(top)
}

function shareText({
  name,
  share,
  requests,
}: {
  readonly name: string
  readonly share: number
  readonly requests: number
}): string {
  return `${name} sends ${percentText(share)} of the ${figureText(requests / share)} requests/s.`
}

export function percentText(share: number): string {
  if (share >= 0.995 && share < 1 - 1e-9) return '>99 %'
  return `${share > 0 && share < 0.005 ? '<1' : Math.round(100 * share)} %`
}

export function heldText({ heldSeconds, isAgeExact }: LockRow): string {
  return `${isAgeExact ? '' : 'at least '}${durationText(heldSeconds * 1e6)}`
}

/** What a token without a recorded use may have done nevertheless. */
export function memoryText(
  { since, missing }: Pick<Usage, 'since' | 'missing'>,
  nowMs: number,
): string {
  if (since === null) return 'No node reported when tokens were last used.'
  const gap =
    missing.length === 0
      ? ''
      : `, as may any at ${plural(missing.length, 'node')} that did not report`
  return `Last use is kept in the nodes' memory: a use before ${momentText(since, nowMs)} may be missing${gap}.`
}
