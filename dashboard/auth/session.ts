// Login sessions, kept in memory only. A session holds the user's token: keys are read and changes
// are made with that token, never with the dashboard's own. Revoking a token ends its sessions.
// For a person who has signed in at a provider, the dashboard has made that token.
//
// Dashboards copy each other's logins, whose tokens are sealed (seal.ts). A cookie without a login
// opens nothing, so no loss of state can undo a logout.

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import * as z from 'zod'
import { jsonOf } from '../../server/base/json.ts'
import { personIn } from '../../server/credentials/person-token.ts'
import {
  type Auth,
  type Grant,
  personGrant,
  type Role,
  roleProblem,
} from '../../server/http/gate/auth.ts'
import { Feed } from '../standby/feed.ts'
import { derive, seal, unseal } from './seal.ts'

export type Session = {
  /** The value of the cookie. */
  readonly id: string
  readonly token: string
  /** The CSRF secret that every form of this session carries. */
  readonly csrf: string
  readonly grant: Grant
}

/** What all dashboards know of a session. Times are ms since 1970. */
export const LOGIN = z.object({
  id: z.string(),
  /** Null once the session has ended. */
  sealed: z.string().nullable(),
  openedAt: z.number(),
  /** The time of the session's last request. */
  seenAt: z.number(),
})
const SEALED = z.object({ token: z.string(), role: z.string(), keyPrefix: z.string() })

type Login = Readonly<z.infer<typeof LOGIN>>

export const SESSION_BOUNDS = {
  idleMs: 8 * 3_600_000,
  ageMs: 24 * 3_600_000,
  /** Beyond this count, the least recently used sessions end. */
  count: 1_000,
} as const

export class Sessions {
  readonly logins = new Feed<Login>(SESSION_BOUNDS.count, ({ seenAt }) => seenAt)
  private readonly auth: Auth
  private readonly nowMs: () => number
  private readonly personKeys: () => readonly string[]
  /** The sessions whose cookie this process has seen, by id, least recently used first. */
  private readonly byId = new Map<string, Session>()

  /** `personKeys`: the peer tokens, while people may sign in. */
  constructor(auth: Auth, nowMs: () => number, personKeys: () => readonly string[] = () => []) {
    this.personKeys = personKeys
    this.auth = auth
    this.nowMs = nowMs
  }

  open(token: string, grant: Grant): Session {
    const now = this.nowMs()
    const id = secret()
    const sealed = seal(JSON.stringify({ ...accessOf(grant), token }), derive(id, 'key'))
    this.save({ id: loginIdOf(id), sealed, openedAt: now, seenAt: now })
    return this.remember({ id, token, csrf: csrfOf(id), grant })
  }

  /**
   * Finds a session and extends its idle timeout. Null if the session is unknown or expired, or its
   * token is no longer valid.
   */
  find(id: string | undefined): Session | null {
    if (id === undefined) return null
    const session = this.peek(id)
    const login = this.logins.get(loginIdOf(id))
    if (session === null || login === undefined) {
      // A copied login stays, since its token may be too new for this process to know.
      if (this.byId.has(id)) this.close(id)
      return null
    }
    this.save({ ...login, seenAt: this.nowMs() })
    return this.remember(session)
  }

  /** Like `find`, for requests that a page makes by itself: the idle timeout is not extended. */
  peek(id: string | undefined): Session | null {
    const session = id === undefined ? null : (this.byId.get(id) ?? this.unsealed(id))
    return session !== null && this.isValid(session) ? session : null
  }

  close(id: string): void {
    this.byId.delete(id)
    const login = this.logins.get(loginIdOf(id))
    if (login !== undefined) this.save({ ...login, sealed: null })
  }

  /** Takes another dashboard's logins. An end prevails over any use. */
  merge(copies: readonly Login[]): void {
    for (const copy of copies) {
      const known = this.logins.get(copy.id)
      if (known?.sealed === null) continue
      const isNews =
        known === undefined
          ? !this.logins.isTooOld(copy)
          : copy.sealed === null || copy.seenAt > known.seenAt
      if (isNews) this.save(copy)
    }
  }

  /** The token of the most recently used session with `role` and no key prefix; null if none. */
  readingToken(role: Role = 'reader'): string | null {
    const sessions = [...this.byId.values()]
      .reverse()
      .filter(({ grant }) => !roleProblem(grant, role))
    const found = sessions.find(session => session.grant.rights === null && this.isValid(session))
    return found?.token ?? null
  }

  /** Checks the session without extending its idle timeout. */
  isValid(session: Session): boolean {
    // An open event stream may still refer to a session that has logged out.
    const login = this.logins.get(loginIdOf(session.id))
    if (login === undefined || login.sealed === null) return false
    const now = this.nowMs()
    if (now - login.seenAt > SESSION_BOUNDS.idleMs) return false
    if (now - login.openedAt > SESSION_BOUNDS.ageMs) return false
    const grant = this.authenticate(session.token)
    if (!('role' in grant)) return false
    return isSameAccess(grant, accessOf(session.grant))
  }

  private unsealed(id: string): Session | null {
    const sealed = this.logins.get(loginIdOf(id))?.sealed
    const text = sealed ? unseal(sealed, derive(id, 'key')) : null
    const content = text && SEALED.safeParse(jsonOf(text)).data
    if (!content) return null
    const grant = this.authenticate(content.token)
    const isAccepted = 'role' in grant && isSameAccess(grant, content)
    return isAccepted ? { id, token: content.token, csrf: csrfOf(id), grant } : null
  }

  private authenticate(token: string): ReturnType<Auth['authenticate']> {
    const person = personIn(token, this.personKeys())
    if (person !== null) return personGrant(person, this.nowMs())
    const authorization = `Bearer ${token}`
    return this.auth.authenticate({ authorization, remoteAddress: '', connection: null })
  }

  private save(login: Login): void {
    this.logins.set(login.id, login)
  }

  private remember(session: Session): Session {
    this.byId.delete(session.id)
    const [oldest] = this.byId.set(session.id, session).keys()
    if (this.byId.size > SESSION_BOUNDS.count && oldest !== undefined) this.byId.delete(oldest)
    return session
  }
}

/** Compares two secrets in constant time. */
export function isSameSecret(one: string, other: string): boolean {
  return timingSafeEqual(digest(one), digest(other))
}

export function secret(): string {
  return randomBytes(32).toString('base64url')
}

function accessOf({ role, rights }: Grant): Omit<z.infer<typeof SEALED>, 'token'> {
  return { role, keyPrefix: rights?.name ?? '' }
}

function isSameAccess(grant: Grant, atLogin: ReturnType<typeof accessOf>): boolean {
  return grant.role === atLogin.role && accessOf(grant).keyPrefix === atLogin.keyPrefix
}

function loginIdOf(cookie: string): string {
  return derive(cookie, 'id').toString('base64url')
}

function csrfOf(cookie: string): string {
  return derive(cookie, 'csrf').toString('base64url')
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
