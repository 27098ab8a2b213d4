// The route of each action: a form post, behind the checks of its role and its CSRF secret.

import { Hono, type MiddlewareHandler } from 'hono'
import { ShardglassError } from '../../server/client/clerk.ts'
import { ATTR } from '../../server/telemetry/otlp/span-model.ts'
import { Refused } from '../auth/login-page.tsx'
import { isInPlace, redirect } from '../exchange.ts'
import { type Action, errorText, type Outcome } from '../page.ts'
import { Following } from '../views/change-editor.tsx'
import { type Env, type Request, routeOf, type Site } from './context.ts'
import { download } from './download.ts'
import { ownForm, permitted } from './guards.ts'

/** The routes of all actions. They need the guard `loggedIn` before them. */
export function actionRoutes(site: Site): Hono<Env> {
  const app = new Hono<Env>()
  for (const action of site.actions) {
    app.post(
      routeOf(action.path),
      permitted(site, action),
      ownForm(site, action.bytesMax),
      traced(site, action),
      request => respond(site, action, request),
    )
  }
  return app
}

/** Gives the action a span. Of the form it records only `op`, since other fields may hold keys. */
function traced({ tracer }: Site, { path }: Action): MiddlewareHandler<Env> {
  return async (request, next) => {
    const { session, form } = request.var
    const op = form.get('op') ?? ''
    const span = await tracer.begin({
      'http.request.method': 'POST',
      'http.route': path,
      [ATTR.actor]: session.grant.name,
      [ATTR.op]: /^[a-z]{1,16}$/i.test(op) ? op : path,
    })
    if (span === null) return next()
    request.set('traceParent', span.traceParent)
    await next()
    span.responded(request.res.status)
    tracer.end(span, request.var.change)
  }
}

async function respond(site: Site, action: Action, request: Request): Promise<Response> {
  const { services, responses } = site
  const { session, form, traceParent } = request.var
  const context = {
    services,
    session,
    params: request.req.param(),
    query: new URLSearchParams(),
    isInPlace: isInPlace(request.req.raw),
    traceParent,
  }
  const outcome = await action
    .run(context, form)
    .then(async result => (result.type === 'download' ? download(site, request, result) : result))
    .catch(failureOf)
  if (outcome instanceof Response) return outcome
  if (outcome.type === 'show') {
    const { status, title, section, body } = outcome
    if (context.isInPlace) return responses.inPlace(status, body)
    return responses.html(status, { title, section, session }, body)
  }
  const { to, change } = outcome
  request.set('change', change)
  if (change === undefined || !context.isInPlace) return redirect(to)
  const response = await responses.part('change', <Following change={change} />)
  response.headers.set('hx-retarget', '#changes')
  return response
}

function failureOf(error: unknown): Extract<Outcome, { type: 'show' }> {
  if (!(error instanceof ShardglassError)) throw error
  const body = <Refused text={errorText(error)} />
  const status = error.status ?? 503
  return { type: 'show', status, section: 'overview', title: 'Request failed', body }
}
