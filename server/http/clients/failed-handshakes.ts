// The connections of this process that end before their first request, by source address. They carry
// no token, so they stay apart from the table of clients, and can displace none.

import { randomBytes } from 'node:crypto'
import { CLIENT_WINDOW_SECONDS, type HandshakeFailure } from './client-report.ts'

export type HandshakeCause =
  | 'plain'
  | 'unknown-ca'
  | 'certificate'
  | 'protocol'
  | 'aborted'
  | 'unused'
  /** Aborted, from an address whose other handshakes succeed. */
  | 'sporadic'

/** The pairs of address and cause in one window. Further ones are counted as OTHER_ADDRESSES. */
export const SOURCES_MAX = 256
export const SOURCES_LISTED = 8
export const OTHER_ADDRESSES = 'other addresses'
const WINDOW_MS = 1000 * CLIENT_WINDOW_SECONDS

type Counts = Map<string, Omit<HandshakeFailure, 'rate'> & { count: number }>

export class FailedHandshakes {
  /** The replicas of a host all report this table, and a reader must count it once. */
  readonly id = randomBytes(8).toString('hex')
  private window = 0
  private current: Counts = new Map()
  private previous: Counts = new Map()
  /** The addresses with a finished handshake in this window and in the one before. */
  private finished = [new Set<string>(), new Set<string>()] as const

  note(address: string | undefined, cause: HandshakeCause, nowMs = performance.now()): void {
    this.advance(nowMs)
    const given = sourceOf(address)
    const fits = this.current.size < SOURCES_MAX || this.current.has(`${given} ${cause}`)
    const source = { address: fits ? given : OTHER_ADDRESSES, cause }
    const key = `${source.address} ${cause}`
    const counted = this.current.get(key) ?? { ...source, count: 0 }
    counted.count += 1
    this.current.set(key, counted)
  }

  noteFinished(address: string | undefined, nowMs = performance.now()): void {
    this.advance(nowMs)
    const [current] = this.finished
    if (current.size < SOURCES_MAX) current.add(sourceOf(address))
  }

  /** The most frequent failures of the last whole window. */
  rows(nowMs = performance.now()): readonly HandshakeFailure[] {
    this.advance(nowMs)
    return [...this.previous.values()]
      .sort((one, other) => other.count - one.count)
      .slice(0, SOURCES_LISTED)
      .map(({ address, cause, count }) => {
        // Callers also give up on a slow node, but a wrong CA lets no handshake finish.
        const isSporadic = cause === 'aborted' && this.finished.some(one => one.has(address))
        return {
          address,
          cause: isSporadic ? 'sporadic' : cause,
          rate: count / CLIENT_WINDOW_SECONDS,
        }
      })
  }

  private advance(nowMs: number): void {
    const window = Math.floor(nowMs / WINDOW_MS)
    if (window === this.window) return
    this.previous = window === this.window + 1 ? this.current : new Map()
    this.current = new Map()
    this.finished = [new Set(), window === this.window + 1 ? this.finished[0] : new Set()]
    this.window = window
  }
}

function sourceOf(address: string | undefined): string {
  return address?.replace(/^::ffff:/, '') ?? OTHER_ADDRESSES
}

export const failedHandshakes = new FailedHandshakes()

/** `code` is that of the server's error, which repeats the client's alert if there was one. */
export function handshakeCauseOf(code: unknown): HandshakeCause {
  const text = String(code)
  if (text.includes('UNKNOWN_CA')) return 'unknown-ca'
  if (text.includes('CERTIFICATE')) return 'certificate'
  return text.startsWith('ERR_SSL_') && !text.includes('EOF') ? 'protocol' : 'aborted'
}
