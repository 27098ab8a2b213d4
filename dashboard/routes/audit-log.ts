// The audit log's part of every request, and its export for a browser or a script.

import { Hono, type MiddlewareHandler } from 'hono'
import { bearerToken, FORWARDED_FOR } from '../../server/http/gate/auth.ts'
import { textOfLines } from '../../server/process/act-line.ts'
import { visitorAddress } from '../auth/audit.ts'
import { searchOf } from '../auth/audit-entries.ts'
import { accessProblem } from '../auth/gate.ts'
import { json } from '../exchange.ts'
import type { Action } from '../page.ts'
import { refusalOfBearer } from '../recorder/own-metrics.ts'
import { EXPORT_PATH } from '../views/audit-log.tsx'
import { type Env, type Request, remoteAddressOf, type Site } from './context.ts'
import { permitted } from './guards.ts'

const PARAMETERS = ['audit', 'from', 'to', 'zone']

/** Sets `visitorAddress`, also if an agent or the standby has passed the request on. */
export function notingAddress({ forwarders }: Site): MiddlewareHandler<Env> {
  return (request, next) => {
    const signed = request.req.header(FORWARDED_FOR)
    const address = (signed && forwarders.signedAddress(signed)) || remoteAddressOf(request)
    return visitorAddress.run(address, next)
  }
}

/** Logs a form that the session may not send. The guard `permitted` then refuses it. */
export function notingRefusal({ services }: Site, action: Action): MiddlewareHandler<Env> {
  return async (request, next) => {
    const { session } = request.var
    if (action.role === 'admin' && accessProblem(session, action) !== null)
      await services.audit.noteRefusal(session.grant.name, `send the form ${action.path}`)
    return next()
  }
}

/** The export for a request with a bearer token. Any other goes on to the later routes. */
export function scriptExportRoutes(site: Site): Hono<Env> {
  return new Hono<Env>().get(EXPORT_PATH, async (request, next) => {
    const authorization = request.req.header('authorization')
    if (bearerToken(authorization) === null) return next()
    const caller = { authorization, remoteAddress: remoteAddressOf(request), connection: null }
    return refusalOfBearer(site.auth, caller, 'admin') ?? exported(site, request)
  })
}

/** The export for a session. It needs the guard `loggedIn` before it. */
export function sessionExportRoutes(site: Site): Hono<Env> {
  const admin = permitted(site, { role: 'admin' })
  return new Hono<Env>().get(EXPORT_PATH, admin, request => exported(site, request))
}

async function exported({ services }: Site, { req }: Request): Promise<Response> {
  const query = new URL(req.url).searchParams
  // A mistyped filter would export more than was meant, and look like a result.
  if (query.keys().some(name => !PARAMETERS.includes(name)))
    return json({ error: `the export takes only the parameters ${PARAMETERS.join(', ')}` }, 400)
  const { matches, ignored } = searchOf(query, services.nowMs())
  if (ignored.length > 0) return json({ error: ignored.join('; ') }, 400)
  await services.actCollector.collect()
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for await (const entries of services.audit.everything())
      yield Buffer.from(textOfLines(entries.filter(matches)))
  }
  const headers = {
    'content-type': 'application/x-ndjson',
    'content-disposition': 'attachment; filename="shardglass-audit-log.jsonl"',
  }
  return new Response(ReadableStream.from(pieces()), { headers })
}
