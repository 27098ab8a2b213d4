// Login sessions, kept in memory only. A session holds the user's token: keys are read and changes
// are made with that token, never with the dashboard's own. Revoking a token ends its sessions.

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import { type Auth, type Grant, type Role, roleProblem } from '../../server/http/gate/auth.ts'

export type Session = {
  readonly id: string
  readonly token: string
  /** The CSRF secret that every form of this session carries. */
  readonly csrf: string
  readonly grant: Grant
  readonly openedAt: number
  /** The time of the session's last request, ms since 1970. */
  seenAt: number
}

export const SESSION_BOUNDS = {
  idleMs: 8 * 3_600_000,
  ageMs: 24 * 3_600_000,
  /** Beyond this count, the least recently used session ends. */
  count: 1_000,
} as const

export class Sessions {
  private readonly auth: Auth
  private readonly nowMs: () => number
  /** The sessions by id, least recently used first. */
  private readonly byId = new Map<string, Session>()

  constructor(auth: Auth, nowMs: () => number) {
    this.auth = auth
    this.nowMs = nowMs
  }

  open(token: string, grant: Grant): Session {
    const now = this.nowMs()
    const id = secret()
    const session = { id, token, csrf: secret(), grant, openedAt: now, seenAt: now }
    this.byId.set(id, session)
    const [oldest] = this.byId.keys()
    if (this.byId.size > SESSION_BOUNDS.count && oldest !== undefined) this.byId.delete(oldest)
    return session
  }

  /**
   * Finds a session and extends its idle timeout. Null if the session is unknown or expired, or its
   * token is no longer valid.
   */
  find(id: string | undefined): Session | null {
    const session = id === undefined ? undefined : this.byId.get(id)
    if (session === undefined) return null
    if (!this.isValid(session)) {
      this.byId.delete(session.id)
      return null
    }
    session.seenAt = this.nowMs()
    this.byId.delete(session.id)
    this.byId.set(session.id, session)
    return session
  }

  /** Like `find`, for requests that a page makes by itself: the idle timeout is not extended. */
  peek(id: string | undefined): Session | null {
    const session = this.byId.get(id ?? '')
    return session !== undefined && this.isValid(session) ? session : null
  }

  close(id: string): void {
    this.byId.delete(id)
  }

  /** The token of the most recently used session with `role` and no key prefix; null if none. */
  readingToken(role: Role = 'reader'): string | null {
    const sessions = [...this.byId.values()]
      .reverse()
      .filter(({ grant }) => !roleProblem(grant, role))
    const found = sessions.find(session => session.grant.keyPrefix === '' && this.isValid(session))
    return found?.token ?? null
  }

  /** Checks the session without extending its idle timeout. */
  isValid(session: Session): boolean {
    // An open event stream may still refer to a session that has logged out.
    if (this.byId.get(session.id) !== session) return false
    const now = this.nowMs()
    if (now - session.seenAt > SESSION_BOUNDS.idleMs) return false
    if (now - session.openedAt > SESSION_BOUNDS.ageMs) return false
    const authorization = `Bearer ${session.token}`
    const grant = this.auth.authenticate({ authorization, remoteAddress: '', connection: null })
    if (!('role' in grant)) return false
    return grant.role === session.grant.role && grant.keyPrefix === session.grant.keyPrefix
  }
}

/** Compares two secrets in constant time. */
export function isSameSecret(one: string, other: string): boolean {
  return timingSafeEqual(digest(one), digest(other))
}

export function secret(): string {
  return randomBytes(32).toString('base64url')
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
