// The frame of every page, and the small components that pages share.

import type { Child } from 'hono/jsx'
import type { AssetUrls } from '../assets.ts'
import type { Links } from '../auth/links.ts'
import type { Session } from '../auth/session.ts'
import type { Level } from '../model/health.ts'
import { linkTo } from '../model/time-range.ts'
import type { Section } from '../page.ts'
import { visible } from './html.ts'
import { Areas, Tabs } from './navigation.tsx'
import { RangeControl, type RangeControlProps } from './range-control.tsx'
import { STATUS_WORDS, type Status, StatusLink } from './status.tsx'
import { ZoneName } from './times.tsx'

export { Time } from './times.tsx'

export type FrameOptions = {
  readonly title: string
  readonly section: Section | null
  /** The user's session; null if nobody is logged in. */
  readonly session: Session | null
  readonly cluster: string | null
  /** The cluster's status; null for a visitor who may not see it. */
  readonly status: Status | null
  readonly assets: AssetUrls
  readonly links: Links
  /** The URL of the event stream that updates the page's live fragments; null for a static page. */
  readonly live: string | null
  /** Whether a browser without scripts reloads the page every few seconds. */
  readonly isReloading: boolean
  readonly jsonHref: string | null
  /** The page's own path and query; absent for an error, or the result of a form. */
  readonly url?: string
  readonly range?: RangeControlProps | null
  readonly children?: Child
}

const HTMX_CONFIG = JSON.stringify({
  includeIndicatorCSS: false,
  // Keep an opened <details> element open when its part is updated, and a dragged shard marked.
  morphIgnore: ['data-htmx-powered', 'open', 'data-drag'],
  history: false,
})

export function Frame(options: FrameOptions) {
  const { title, session, status, assets, live, isReloading } = options
  return (
    <html lang="en">
      <head>
        <meta charset="utf-8" />
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <meta name="color-scheme" content="light dark" />
        <meta name="htmx-config" content={HTMX_CONFIG} />
        <title>{`${status === null ? '' : `${STATUS_WORDS[status]} · `}${title} · Shardglass`}</title>
        <link rel="icon" type="image/svg+xml" href={assets.icon} />
        <link rel="stylesheet" href={assets.style} />
        {isReloading ? (
          <noscript>
            <meta http-equiv="refresh" content="5" />
          </noscript>
        ) : null}
        <script src={assets.htmx} defer />
        <script src={assets.script} defer />
      </head>
      <body>
        <a class="skip" href="#main">
          Skip to content
        </a>
        {session === null ? null : <Head {...options} session={session} />}
        {status === null ? null : <aside id="stale" class="stale-banner" hidden />}
        {session === null ? null : (
          <div class="toolbar">
            <Tabs session={session} links={options.links} section={options.section} />
            {options.range && <RangeControl {...options.range} />}
          </div>
        )}
        <main id="main" tabindex={-1}>
          {options.children}
        </main>
        {session === null ? null : <Foot url={options.url} />}
        {live === null ? null : <div id="live" {...{ 'hx-sse:connect': live }} hx-swap="none" />}
      </body>
    </html>
  )
}

function Head(options: FrameOptions & { session: Session }) {
  const { session, section, cluster, status, assets, live, jsonHref } = options
  return (
    <header class="head">
      <a class="brand" href="/">
        <img src={assets.icon} alt="" width={20} height={20} />
        Shardglass
      </a>
      {status === null ? null : <StatusLink status={status} />}
      <Areas session={session} links={options.links} section={section} />
      <div class="who">
        {cluster === null ? null : (
          <span class="cluster" title={visible(cluster)}>
            {visible(cluster)}
          </span>
        )}
        {live === null ? null : <span id="pulse" class="pulse" role="status" />}
        {jsonHref === null ? null : <a href={jsonHref}>JSON</a>}
        <span class="user" title={session.grant.name}>
          {session.grant.name} <span class="dim">({session.grant.role})</span>
        </span>
        <form method="post" action="/logout">
          <Csrf session={session} />
          <button class="quiet" type="submit">
            Log out
          </button>
        </form>
      </div>
    </header>
  )
}

function Foot({ url }: { readonly url: string | undefined }) {
  return (
    <footer class="foot" data-reloadable={url === undefined ? undefined : ''}>
      <p>
        Times are in <ZoneName />.{' '}
        <a href={linkTo('/time-zone', { to: url ?? null })}>Change the time zone</a>
      </p>
    </footer>
  )
}

/** The hidden fields of a post: the session's CSRF secret, and the form's id. */
export function Csrf({ session }: { readonly session: Session }) {
  return (
    <>
      <input type="hidden" name="csrf" value={session.csrf} />
      <FormId />
    </>
  )
}

export const FORM_ID_FIELD = 'formId'

/** Tells a repeated post from that of another form with the same content (routes/submissions.ts). */
export function FormId() {
  return <input type="hidden" name={FORM_ID_FIELD} value={crypto.randomUUID()} />
}

/** Wraps a live part of a page, with the URL from which htmx polls it. */
export function Part(props: {
  readonly name: string
  readonly url: string
  readonly children?: Child
}) {
  const { name, url, children } = props
  return (
    <div
      id={`p-${name}`}
      class="part"
      hx-get={url}
      hx-trigger="poll from:body"
      hx-swap="outerMorph"
    >
      {children}
    </div>
  )
}

export function Panel(props: {
  readonly title: string
  readonly note?: Child
  readonly class?: string
  readonly children?: Child
}) {
  return (
    <section class={`panel ${props.class ?? ''}`}>
      <h2>
        {props.title}
        {props.note === undefined ? null : <small>{props.note}</small>}
      </h2>
      {props.children}
    </section>
  )
}

const LEVEL_WORDS: Readonly<Record<Level, string>> = {
  ok: 'Good',
  note: 'Note',
  warn: 'Warning',
  bad: 'Critical',
}

/** An `error` is that of one request, such as a typo. `bad` is for the state of the cluster. */
export function Notice(props: { readonly level: Level | 'error'; readonly children?: Child }) {
  const level = props.level === 'error' ? 'bad' : props.level
  const word = props.level === 'error' ? 'Error' : LEVEL_WORDS[level]
  return (
    <div class={`notice ${level}`} role={level === 'bad' ? 'alert' : 'status'}>
      <b class="mark">{word}</b> <div>{props.children}</div>
    </div>
  )
}

export function Empty({ children }: { readonly children?: Child }) {
  return <p class="empty">{children}</p>
}

/** A link to a group, with its colour and its number, since colours repeat. */
export function GroupTag({ gid }: { readonly gid: number }) {
  return (
    <a class={`tag g${colourOf(gid)}`} href={`/groups/${gid}`}>
      {gid === 0 ? 'none' : `g${gid}`}
    </a>
  )
}

/** One of eight colours, none of which is used for a status; 0 for no group. */
export function colourOf(gid: number): number {
  return gid <= 0 ? 0 : ((gid - 1) % 8) + 1
}

/** A table that scrolls horizontally if it is too wide. */
export function Table(props: {
  readonly label: string
  readonly head: readonly (string | readonly [title: string, classes: string, meaning?: string])[]
  readonly children?: Child
}) {
  return (
    <section class="scroll" tabindex={0} aria-label={props.label}>
      <table>
        <thead>
          <tr>
            {props.head.map(column =>
              typeof column === 'string' ? (
                <th scope="col">{column}</th>
              ) : (
                <th scope="col" class={column[1]} title={column[2]}>
                  {column[0]}
                </th>
              ),
            )}
          </tr>
        </thead>
        <tbody>{props.children}</tbody>
      </table>
    </section>
  )
}
