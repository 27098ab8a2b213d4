// Parses request URLs and forms, and builds HTML, JSON and redirect responses.

import { isUtf8 } from 'node:buffer'

const JSON_TYPE = 'application/json; charset=utf-8'

/** The request's path and query without `base`, which a proxy may or may not have stripped. */
export function urlOf({ url }: Pick<Request, 'url'>, base: string): string {
  const { pathname, search } = new URL(url)
  const isBelow = base !== '' && (pathname === base || pathname.startsWith(`${base}/`))
  return (isBelow ? pathname.slice(base.length) || '/' : pathname) + search
}

/**
 * Whether all percent-encoded bytes of a query or form are UTF-8. Decoding maps every invalid
 * sequence to U+FFFD, which would turn distinct keys into the same key.
 */
export function isTextEncoded(text: string): boolean {
  try {
    decodeURIComponent(text.replace(/%(?![0-9a-fA-F]{2})/g, '%25'))
    return true
  } catch {
    return false
  }
}

export const NOT_UTF8 = 'Keys and names must be valid UTF-8.'

/**
 * Returns `to` if it is a local path, else `/`, so that a login cannot redirect to another site.
 */
export function safeTarget(to: string | null): string {
  return to !== null && /^\/(?![/\\])[\x21-\x7e]*$/.test(to) ? to : '/'
}

/** The size of a form, unless its action allows more. */
export const FORM_BYTES_MAX = 64 * 1024

export type FormError = { readonly status: 400 | 413 | 415; readonly problem: string }

/** Reads a URL-encoded form of at most `bytesMax` bytes. */
export async function formOf(
  request: Request,
  bytesMax: number,
): Promise<URLSearchParams | FormError> {
  const tooLarge: FormError = { status: 413, problem: `The form is larger than ${bytesMax} bytes.` }
  const type = request.headers.get('content-type') ?? ''
  if (!/^application\/x-www-form-urlencoded\b/i.test(type))
    return { status: 415, problem: 'Forms must be URL-encoded.' }
  const length = Number(request.headers.get('content-length') ?? '0')
  if (length > bytesMax) return tooLarge
  let size = 0
  const chunks: Uint8Array[] = []
  const reader = request.body?.getReader()
  for (
    let next = await reader?.read();
    next !== undefined && !next.done;
    next = await reader?.read()
  ) {
    size += next.value.byteLength
    if (size > bytesMax) {
      await reader?.cancel()
      return tooLarge
    }
    chunks.push(next.value)
  }
  const body = Buffer.concat(chunks)
  const text = body.toString('utf8')
  if (!isUtf8(body) || !isTextEncoded(text)) return { status: 400, problem: NOT_UTF8 }
  return new URLSearchParams(text)
}

export function htmlResponse(status: number, text: string): Response {
  return new Response(text, { status, headers: { 'content-type': 'text/html; charset=utf-8' } })
}

/** Whether htmx asks for a page or action, to show the response inside the current page. */
export function isInPlace({ headers }: Request): boolean {
  return headers.has('hx-request')
}

export function json(value: unknown, status = 200): Response {
  return new Response(JSON.stringify(value), { status, headers: { 'content-type': JSON_TYPE } })
}

export function redirect(to: string, headers: Readonly<Record<string, string>> = {}): Response {
  return new Response(null, { status: 303, headers: { location: to, ...headers } })
}
