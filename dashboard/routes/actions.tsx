// The route of each action: a form post, behind the checks of its role and its CSRF secret.

import { Hono } from 'hono'
import { ShardglassError } from '../../server/client/clerk.ts'
import { ATTR } from '../../server/telemetry/otlp/span-model.ts'
import { Refused } from '../auth/login-page.tsx'
import { isInPlace, redirect } from '../exchange.ts'
import type { StartedChange } from '../model/started-change.ts'
import { type Action, type Download, errorText, type Outcome, type PageContext } from '../page.ts'
import { Following } from '../views/change-editor.tsx'
import { Retry } from '../views/failure.tsx'
import { markup, rendered } from '../views/html.ts'
import { notingRefusal } from './audit-log.ts'
import { type Env, type Request, routeOf, type Site } from './context.ts'
import { download } from './download.ts'
import { ownForm, permitted } from './guards.ts'
import type { FileSender } from './submissions.ts'

/** The routes of all actions. They need the guard `loggedIn` before them. */
export function actionRoutes(site: Site): Hono<Env> {
  const app = new Hono<Env>()
  for (const action of site.actions) {
    app.post(
      routeOf(action.path),
      notingRefusal(site, action),
      permitted(site, action),
      ownForm(site, action.bytesMax),
      request => site.submissions.once(request, request.var.form, () => act(site, action, request)),
    )
  }
  return app
}

/** Runs the action in a span. Of the form that records only `op`, since other fields may hold keys. */
async function act(
  site: Site,
  action: Action,
  request: Request,
): Promise<Response | FileSender<Request>> {
  const { services, tracer } = site
  const { session, form } = request.var
  const op = form.get('op') ?? ''
  const span = await tracer.begin({
    'http.request.method': 'POST',
    'http.route': action.path,
    [ATTR.actor]: session.grant.name,
    [ATTR.op]: /^[a-z]{1,16}$/i.test(op) ? op : action.path,
  })
  const context = {
    services,
    session,
    params: request.req.param(),
    query: new URLSearchParams(),
    isInPlace: isInPlace(request.req.raw),
    traceParent: span?.traceParent,
  }
  let status = 500
  let change: StartedChange | undefined
  try {
    const outcome = await action
      .run(context, form)
      .then(async result => (result.type === 'download' ? download(site, result) : result))
      .catch(failureOf)
    if (typeof outcome === 'function') {
      status = 200
      return outcome
    }
    if (outcome.type === 'go') change = outcome.change
    const response = await respond(site, request, context, outcome)
    status = response.status
    return response
  } finally {
    span?.responded(status)
    if (span !== null) tracer.end(span, change)
  }
}

async function respond(
  { responses }: Site,
  request: Request,
  context: PageContext,
  outcome: Exclude<Outcome, Download>,
): Promise<Response> {
  const { session, isInPlace } = context
  if (outcome.type === 'show') {
    const { status, title, section } = outcome
    const { path } = request.req
    const html = await rendered(outcome.body)
    const mayPass = status === 429 || status >= 500
    const hasForm = html.includes(` method="post" action="${path}"`)
    const retry = <Retry path={path} form={request.var.form} context={context} />
    const body = [markup(html), mayPass && !hasForm ? retry : null]
    if (isInPlace) return responses.inPlace(status, body)
    return responses.html(status, { title, section, session }, body)
  }
  const { to, change } = outcome
  if (change === undefined || !isInPlace) return redirect(to)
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
