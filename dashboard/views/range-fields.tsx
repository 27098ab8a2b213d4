// Form fields for a time range, and links to common ranges.

import { fieldsOf, type LinkFields, linkTo, type TimeRange } from '../model/time-range.ts'

const PRESETS = [
  ['15m', '15 min'],
  ['1h', '1 hour'],
  ['6h', '6 hours'],
  ['24h', '24 hours'],
  ['7d', '7 days'],
] as const

export function RangeFields({ range }: { readonly range: TimeRange }) {
  return (
    <>
      <label>
        From (1h, or UTC)
        <input name="from" size={17} value={range.fields.from} />
      </label>
      <label>
        To
        <input name="to" size={17} value={range.fields.to} placeholder="now" />
      </label>
    </>
  )
}

type LinksProps = {
  readonly path: string
  readonly range: TimeRange
  /** The page's other filters, which the links preserve. */
  readonly kept?: LinkFields
}

export function RangeLinks({ path, range, kept = {} }: LinksProps) {
  const { from, to, fields } = range
  const shifted = (ms: number): string =>
    linkTo(path, { ...kept, ...fieldsOf({ from: from + ms, to: to + ms }) })
  return (
    <nav class="ranges" aria-label="Time range">
      {PRESETS.map(([age, text]) => (
        <a
          href={linkTo(path, { ...kept, from: age })}
          aria-current={fields.from === age && fields.to === '' ? 'true' : undefined}
        >
          {text}
        </a>
      ))}
      <a href={shifted((from - to) / 2)}>← Earlier</a>
      {fields.to === '' ? null : <a href={shifted((to - from) / 2)}>Later →</a>}
    </nav>
  )
}
