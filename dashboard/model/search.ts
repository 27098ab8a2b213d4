// Parses the filters of an archive search from a page's URL.

import { wholeParam } from './params.ts'
import { ARCHIVED_RANGE, rangeOf } from './time-range.ts'

export type SearchFields = {
  readonly gid?: number | undefined
  readonly shard?: number | undefined
  readonly config?: number | undefined
  readonly name?: string | undefined
  readonly origin?: string | undefined
  readonly outcome?: string | undefined
  readonly minMicros?: number | undefined
  readonly from?: string | undefined
  readonly to?: string | undefined
  readonly order?: 'newest' | 'slowest' | undefined
  readonly before?: string | undefined
}

const TEXT_MAX = 200

/** Parses the filters. Invalid fields are dropped; `ignoredOf` lists them. */
export function searchOf(query: URLSearchParams, now: number): SearchFields {
  const { fields } = rangeOf(query, now, ARCHIVED_RANGE)
  const end = (name: 'from' | 'to'): string | undefined =>
    fields[name] === query.get(name)?.trim() ? fields[name] || undefined : undefined
  const text = (name: string): string | undefined => {
    const value = query.get(name)?.trim() ?? ''
    return value === '' || value.length > TEXT_MAX ? undefined : value
  }
  const number = (name: string): number | undefined => {
    return wholeParam(query.get(name), 0, Number.MAX_SAFE_INTEGER) ?? undefined
  }
  const ms = Number(query.get('minMs') ?? '')
  return {
    gid: number('gid'),
    shard: number('shard'),
    config: number('config'),
    name: text('name'),
    origin: text('origin'),
    outcome: text('outcome'),
    minMicros: ms > 0 && Number.isFinite(ms) ? Math.round(ms * 1000) : undefined,
    from: end('from'),
    to: end('to'),
    order: query.get('order') === 'slowest' ? 'slowest' : undefined,
    before: text('before'),
  }
}

const NUMBERS = { gid: 'group', shard: 'shard', config: 'configuration' } as const

/** Messages for the invalid filters, so that users do not assume that they were applied. */
export function ignoredOf(query: URLSearchParams, now: number): readonly string[] {
  const fields = searchOf(query, now)
  const typed = (name: string) => (query.get(name) ?? '').trim()
  const numbers = (['gid', 'shard', 'config'] as const)
    .filter(name => typed(name) !== '' && fields[name] === undefined)
    .map(name => `${NUMBERS[name]} “${typed(name).slice(0, 40)}”: expected an integer`)
  const times = rangeOf(query, now, ARCHIVED_RANGE).ignored
  const minMs = typed('minMs')
  const isNumber = minMs === '' || Number(minMs) >= 0
  const text = `min. duration “${minMs.slice(0, 40)}”: expected a number of milliseconds`
  return [...numbers, ...times, ...(isNumber ? [] : [text])]
}

/** A link to the same search, continuing at the cursor `before`. */
export function pageLink(path: string, fields: SearchFields, before: string): string {
  const query = new URLSearchParams()
  for (const [name, value] of Object.entries({ ...fields, before })) {
    if (value === undefined) continue
    if (name === 'minMicros') query.set('minMs', String(Number(value) / 1000))
    else query.set(name, String(value))
  }
  return `${path}?${query}`
}
