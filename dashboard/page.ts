// Defines pages and actions. A page has a path, a required role, a function that loads its model,
// and views of that model. One model yields the HTML page, its JSON form at `PATH.json`, and its
// parts: fragments with their own URL that are updated while the page is open.

import { ShardglassError } from '../server/client/clerk.ts'
import type { Role } from '../server/http/gate/auth.ts'
import type { Session } from './auth/session.ts'
import type { StartedChange } from './model/started-change.ts'
import type { RangeUse } from './model/time-range.ts'
import type { Services } from './services.ts'
import type { Html } from './views/html.ts'

export type PageContext = {
  readonly services: Services
  readonly session: Session
  /** Values of the parameters in the page's path template. */
  readonly params: Readonly<Record<string, string>>
  readonly query: URLSearchParams
  /** Whether htmx shows the response inside another page. */
  readonly isInPlace: boolean
  /** The name of the viewer's time zone. */
  readonly zone?: string
  /** Whether the page's JSON form is asked for. */
  readonly isJson?: boolean
  /** The W3C traceparent of an action's span, if the action is traced. */
  readonly traceParent?: string | undefined
  /** The form that was refused, if the page is shown again to have it corrected. */
  readonly draft?: URLSearchParams
}

/** Returned instead of a model: an HTTP status and an error message for the user. */
export class Missing {
  readonly status: number
  readonly text: string

  constructor(status: number, text: string) {
    this.status = status
    this.text = text
  }
}

export type Section =
  | 'overview'
  | 'timeline'
  | 'requests'
  | 'clients'
  | 'network'
  | 'configs'
  | 'machines'
  | 'nodes'
  | 'shards'
  | 'traces'
  | 'audit'
  | 'keys'
  | 'settings'

export type Page<Model> = {
  /** The path template, such as `/groups/{gid}`. A parameter matches one segment. */
  readonly path: string
  /** Parameter → the regular expression that its segment must match; default: any segment. */
  readonly patterns?: Readonly<Record<string, string>>
  readonly role: Role
  /** With the scope `key`, tokens that are restricted to a key prefix may open the page too. */
  readonly scope?: 'key' | 'node'
  readonly section: Section
  readonly title: (model: Model) => string
  load(context: PageContext): Promise<Model | Missing>
  /** The body of the page, with its parts in place. */
  view(model: Model, context: PageContext, part: (name: string) => Html): Html
  /** Parts that are updated live. Viewers with the same role share them. */
  readonly parts?: Readonly<Record<string, (model: Model, context: PageContext) => Html>>
  /** The content of the page's JSON form; default: the whole model. */
  json?(model: Model): unknown
  /** Without scripts, reload the page every few seconds. Leave unset on pages with text input. */
  readonly isReloading?: boolean
  /** How the page uses the viewer's time range, which it finds in its query; null for not at all. */
  readonly range?: (query: URLSearchParams) => RangeUse | null
}

/** Handles a form post. */
export type Action = {
  readonly path: string
  readonly role: Role
  readonly scope?: 'key' | 'node'
  /** The maximum size of the form. */
  readonly bytesMax?: number
  run(context: PageContext, form: URLSearchParams): Promise<Outcome>
}

export type Outcome =
  /** Redirects. An action that was sent in place follows its `change` there instead. */
  | { readonly type: 'go'; readonly to: string; readonly change?: StartedChange }
  /** Renders `body` as a page of `section`. */
  | {
      readonly type: 'show'
      readonly status: number
      readonly section: Section
      readonly title: string
      readonly body: Html
    }
  | Download

/** A file to save, which is sent as it is produced. `name` must be plain ASCII without quotes. */
export type Download = {
  readonly type: 'download'
  readonly name: string
  readonly contentType: string
  readonly pieces: AsyncGenerator<string | Uint8Array>
}

/** A page bound to one loaded model, which all its views share. */
export type LoadedPage = {
  readonly title: string
  /** The content of the page's JSON form. */
  json(): unknown
  view(context: PageContext, part: (name: string) => Html): Html
  /** Renders one part; null if the page has no such part. */
  part(name: string, context: PageContext): Html
}

/** A page with its model type erased, so that all pages fit into one list. */
export type AnyPage = Pick<
  Page<unknown>,
  'path' | 'patterns' | 'role' | 'scope' | 'section' | 'isReloading' | 'range'
> & {
  readonly partNames: readonly string[]
  load(context: PageContext): Promise<LoadedPage | Missing>
}

export function page<Model>(definition: Page<Model>): AnyPage {
  const { title, view, json, parts = {}, load, ...rest } = definition
  return {
    ...rest,
    partNames: Object.keys(parts),
    async load(context) {
      const model = await load(context)
      if (model instanceof Missing) return model
      return {
        title: title(model),
        json: () => (json === undefined ? model : json(model)),
        view: (viewContext, part) => view(model, viewContext, part),
        part: (name, viewContext) => parts[name]?.(model, viewContext) ?? null,
      }
    },
  }
}

/** Loads a page, turning a cluster error into `Missing`. */
export async function loadPage(page: AnyPage, context: PageContext): Promise<LoadedPage | Missing> {
  try {
    return await page.load(context)
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    return new Missing(error.status === 404 ? 404 : 503, errorText(error))
  }
}

/** The message for a cluster error, with a warning if the request may still take effect. */
export function errorText(error: ShardglassError): string {
  const advice =
    error.outcome === 'unknown' ? ' It may still take effect: check before you retry.' : ''
  return `${error.detail}.${advice}`
}
