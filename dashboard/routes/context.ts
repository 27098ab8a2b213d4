// What the routes share: the dashboard's parts, and the variables that middleware sets on a request.

import type { HttpBindings } from '@hono/node-server'
import type { Context, Hono } from 'hono'
import type { Auth } from '../../server/http/gate/auth.ts'
import { peerAddress } from '../../server/process/address-families.ts'
import type { MetricRegistry } from '../../server/telemetry/metrics/metric-registry.ts'
import type { Assets } from '../assets.ts'
import type { CookieOptions } from '../auth/cookie.ts'
import type { Links } from '../auth/links.ts'
import type { LoginLink } from '../auth/login-link.ts'
import type { SignIn } from '../auth/oidc/sign-in.ts'
import type { Session, Sessions } from '../auth/session.ts'
import type { LiveStreams } from '../live.ts'
import type { TimeZone } from '../model/time-zone.ts'
import type { Action, AnyPage } from '../page.ts'
import type { Services } from '../services.ts'
import type { ActionTracer } from '../tracing/action-tracer.ts'
import type { Responses } from '../views/responses.tsx'
import type { Submissions } from './submissions.ts'

export type DashboardOptions = {
  readonly auth: Auth
  /** Checks a visitor's address that another process of the cluster has passed on. */
  readonly forwarders: Pick<Auth, 'signedAddress'>
  readonly services: Services
  readonly sessions: Sessions
  readonly pages: readonly AnyPage[]
  readonly actions: readonly Action[]
  readonly assets: Assets
  readonly metrics: MetricRegistry
  readonly cookie: CookieOptions
  /** Accepted values of the Host header, with port. Loopback hosts are always accepted. */
  readonly ownHosts: readonly string[]
  /** The routes for the cluster's other dashboard, which check their own token. */
  readonly partnerRoutes: Hono | undefined
  readonly loginLink: LoginLink | null
  /** Null unless OpenID Connect is configured. */
  readonly signIn: SignIn | null
  readonly tracer: ActionTracer
  /** Receives unexpected errors, which indicate a bug in the dashboard. */
  readonly onFault: (error: unknown) => void
}

export type Site = DashboardOptions & {
  readonly responses: Responses
  readonly links: Links
  readonly streams: LiveStreams
  readonly submissions: Submissions<Request>
}

export type Env = {
  Bindings: Partial<HttpBindings>
  Variables: {
    /** Set by the guard `loggedIn`. */
    session: Session
    /** Set by `localTimes`. */
    zone: TimeZone
    /** Set by the guard `ownForm`. */
    form: URLSearchParams
  }
}

export type Request = Context<Env>

/** The client's address, by which failed authentications are limited. */
export function remoteAddressOf(request: Request): string {
  const socket = request.env?.incoming?.socket
  return (socket && peerAddress(socket)) ?? ''
}

/** Writes a path template such as `/groups/{gid}` in Hono's syntax. */
export function routeOf(template: string, patterns: AnyPage['patterns'] = {}): string {
  return template.replace(/\{(\w+)\}/g, (_, name: string) =>
    patterns[name] === undefined ? `:${name}` : `:${name}{${patterns[name]}}`,
  )
}
