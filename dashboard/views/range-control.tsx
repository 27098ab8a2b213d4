// The control of the time range, which the frame shows on every page that has one.

import { timeOf } from '../../ops/archive/times.ts'
import { ANY_TIME, fieldsOf, isAge, type RangeUse, type TimeRange } from '../model/time-range.ts'
import { type TimeZone, UTC, zoneNamed } from '../model/time-zone.ts'
import { time } from './format.ts'
import { type Html, visible } from './html.ts'
import { localText } from './local-times.ts'
import { Time } from './times.tsx'

const PRESETS = [
  ['15m', '15 min'],
  ['1h', '1 hour'],
  ['6h', '6 hours'],
  ['24h', '24 hours'],
  ['7d', '7 days'],
] as const

/** A new range replaces these parameters, and so starts at the first page of a list. */
const REPLACED = ['from', 'to', 'before', 'skip']

export type RangeControlProps = {
  readonly path: string
  readonly query: URLSearchParams
  /** The query as it was sent, before its times were converted to UTC. */
  readonly sent: URLSearchParams
  readonly range: TimeRange
  readonly use: RangeUse
  readonly zone: TimeZone
}

export function RangeControl(props: RangeControlProps) {
  const { path, query, range, use } = props
  const { from, to, fields } = range
  const kept = [...query].filter(([name]) => !REPLACED.includes(name))
  const href = (wanted: Readonly<Record<string, string>>): string =>
    `${path}?${new URLSearchParams([...kept, ...Object.entries(wanted)])}`
  const shifted = (ms: number): string => href(fieldsOf({ from: from + ms, to: to + ms }))
  const isBounded = Number.isFinite(use.lengthMsMax)
  const presets = isBounded ? PRESETS : [...PRESETS, [ANY_TIME, 'All'] as const]
  const start = isBounded && fields.from === ANY_TIME ? '7d' : fields.from
  const current = presets.find(([age]) => age === start && fields.to === '')
  return (
    <nav class="range" aria-label="Time range">
      {presets.map(preset => (
        <a href={href({ from: preset[0] })} aria-current={preset === current ? 'true' : undefined}>
          {preset[1]}
        </a>
      ))}
      <details open={range.ignored.length > 0}>
        <summary aria-current={current === undefined ? 'true' : undefined}>
          {current === undefined ? <RangeText {...range} /> : 'Other'}
        </summary>
        <RangeForm {...props} kept={kept} />
      </details>
      <Step label="Earlier" arrow="←" href={from > to - from ? shifted((from - to) / 2) : null} />
      <Step
        label="Later"
        arrow="→"
        href={from > 0 && fields.to ? shifted((to - from) / 2) : null}
      />
    </nav>
  )
}

/** Hidden fields by which another form of the page keeps the range of the page's query. */
export function KeptRange({ query }: { readonly query: URLSearchParams }) {
  return <Hidden fields={[...query].filter(([name]) => name === 'from' || name === 'to')} />
}

type Fields = readonly (readonly [name: string, value: string])[]

function Hidden({ fields }: { readonly fields: Fields }) {
  return (
    <>
      {fields.map(([name, value]) => (
        <input type="hidden" name={name} value={value} />
      ))}
    </>
  )
}

/** A step that is not possible keeps its place, so that the control is the same on every page. */
function Step(props: {
  readonly label: string
  readonly arrow: string
  readonly href: string | null
}) {
  const { label, arrow, href } = props
  if (href === null) return <span aria-hidden="true">{arrow}</span>
  return (
    <a href={href} aria-label={label} title={label}>
      {arrow}
    </a>
  )
}

/** The range as the end of a sentence, such as that of an empty list. */
export function RangeWords({ range: { from, to, fields } }: { readonly range: TimeRange }) {
  const at = (ms: number): Html => <Time ms={ms} text={time(ms).slice(5)} />
  if (fields.to !== '')
    return from === 0 ? (
      <>until {at(to)}</>
    ) : (
      <>
        from {at(from)} to {at(to)}
      </>
    )
  if (from === 0) return <>in the whole archive</>
  // An age that reaches beyond the page's greatest range is not the range.
  const isWhole = isAge(fields.from) && timeOf(fields.from, 1000 * to) === 1000 * from
  return isWhole ? <>in the last {fields.from}</> : <>since {at(from)}</>
}

function RangeText({ from, to, fields }: TimeRange) {
  if (fields.to === '' && isAge(fields.from)) return <>{`Last ${fields.from}`}</>
  const text = (ms: number): string => time(ms).slice(5, to - from < 600_000 ? 19 : 16)
  return (
    <>
      {from === 0 ? 'Start' : <Time ms={from} text={text(from)} />}
      {' – '}
      {fields.to === '' ? 'now' : <Time ms={to} text={text(to)} />}
    </>
  )
}

function RangeForm(props: RangeControlProps & { readonly kept: Fields }) {
  const { path, range, sent, kept } = props
  const isRefused = range.ignored.length > 0
  // Refused times stay as they were sent, and so in the zone in which they were meant.
  const zone = isRefused ? (zoneNamed(sent.get('zone')) ?? UTC) : props.zone
  const typed = (end: 'from' | 'to'): string => {
    if (isRefused) return sent.get(end) ?? ''
    const field = range.fields[end]
    if (field === '' || field === ANY_TIME) return ''
    return isAge(field) ? field : localText(time(range[end]), range[end], zone)
  }
  return (
    <form class="stack panel" method="get" action={path}>
      <Hidden fields={[...kept, ['zone', zone.name]]} />
      {isRefused && (
        <p class="bad" role="alert">
          {visible(`Not applied: ${range.ignored.join('; ')}.`)}
        </p>
      )}
      <label>
        From
        <input name="from" value={typed('from')} autocomplete="off" />
      </label>
      <label>
        To
        <input name="to" value={typed('to')} placeholder="now" autocomplete="off" />
      </label>
      <p class="dim">{`An age such as 30m, or a time in ${zone.name} such as 14:30 or 2026-11-25 14:30.`}</p>
      <button class="primary" type="submit">
        Show
      </button>
    </form>
  )
}
