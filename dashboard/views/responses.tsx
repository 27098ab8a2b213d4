// Builds the dashboard's responses: framed pages, and errors in the requested format (page, part or
// JSON).

import type { Assets } from '../assets.ts'
import type { Links } from '../auth/links.ts'
import { Refused } from '../auth/login-page.tsx'
import type { Session } from '../auth/session.ts'
import { htmlResponse, isInPlace, json } from '../exchange.ts'
import type { ClusterReader } from '../model/cluster-reader.ts'
import { clusterOf } from '../model/node-status.ts'
import type { Section } from '../page.ts'
import { type Html, markup, rendered, withBasePath } from './html.ts'
import { Frame, type FrameOptions, Notice } from './layout.tsx'

/** What an error response needs of Hono's context. There is no session before the login's guard. */
type Request = {
  readonly req: { readonly path: string; readonly raw: globalThis.Request }
  readonly var: { readonly session?: Session }
}

export class Responses {
  private readonly options: {
    readonly assets: Assets
    readonly reader: ClusterReader
    readonly links: Links
    /** The dashboard's base path; '' if it is served at the root. */
    readonly base: string
  }

  constructor(options: Responses['options']) {
    this.options = options
  }

  async rendered(piece: Html): Promise<string> {
    return withBasePath(await rendered(piece), this.options.base)
  }

  /** A fragment for htmx. */
  async part(name: string, piece: Html, status = 200): Promise<Response> {
    const response = htmlResponse(status, await this.rendered(piece))
    // This header lets dashboard.js distinguish our response from a proxy's error or login page.
    response.headers.set('shardglass-part', name)
    return response
  }

  /** A page's body for a panel of another page, with its headings below that of the panel. */
  async inPlace(status: number, body: Html): Promise<Response> {
    const html = await rendered(body)
    const lowered = html.replace(/(?<=<\/?h)[12]\b/g, level => String(Number(level) + 2))
    return this.part('plan', markup(lowered), status)
  }

  async notAllowed(request: Request, allow: string): Promise<Response> {
    const text = `Method not allowed: use ${allow.replaceAll(', ', ' or ')}.`
    const response = await this.error(request, 405, text)
    response.headers.set('allow', allow)
    return response
  }

  async error(
    request: Request,
    status: number,
    text: string,
    section: Section | null = null,
    form: Html = null,
  ): Promise<Response> {
    const { path } = request.req
    const { session = null } = request.var
    if (path.endsWith('.json')) return json({ error: text }, status)
    if (path.includes('/-/'))
      return htmlResponse(status, await this.rendered(<Refused text={text} />))
    if (isInPlace(request.req.raw))
      return this.inPlace(status, <Notice level="warn">{text}</Notice>)
    const body =
      form === null ? (
        <Refused text={text} />
      ) : (
        <div class="refused">
          <h1>{titleOf(status)}</h1>
          <p class="bad" role="alert">
            {text}
          </p>
          {form}
        </div>
      )
    return this.html(status, { title: titleOf(status), session, section }, body)
  }

  async html(
    status: number,
    frame: Pick<FrameOptions, 'title' | 'session' | 'section' | 'url' | 'range'> &
      Partial<Pick<FrameOptions, 'live' | 'isReloading' | 'jsonHref'>>,
    body: Html,
  ): Promise<Response> {
    const { assets, reader, links } = this.options
    const { live = null, isReloading = false, jsonHref = null } = frame
    const cluster = clusterOf(reader.view.nodes)
    const page = (
      <Frame
        {...frame}
        live={live}
        isReloading={isReloading}
        jsonHref={jsonHref}
        cluster={cluster}
        status={frame.session?.grant.rights === null ? reader.health.verdict().status : null}
        assets={assets.urls}
        links={links}
      >
        {body}
      </Frame>
    )
    return htmlResponse(status, `<!doctype html>${await this.rendered(page)}`)
  }
}

function titleOf(status: number): string {
  if (status === 404) return 'Not found'
  if (status === 403) return 'Not allowed'
  return status >= 500 ? 'Not available' : 'Request failed'
}
