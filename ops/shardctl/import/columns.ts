// Works out a table's delimiter and columns from its first rows.

import { type Options, parse } from 'csv-parse/sync'
import { UsageError } from '../session.ts'
import { ENTRY_CHARS_MAX, excerpt, isBlank } from './fields.ts'
import type { Notes } from './notes.ts'

export type TableOptions = {
  /** The table's format; null to detect it. `tsv` has no quoting. */
  readonly format: 'csv' | 'tsv' | null
  readonly delimiter: string | null
  /** Whether to look for a header. If false, even a row that looks like a header is data. */
  readonly header: boolean
  readonly notes: Notes
}

export type Columns = {
  readonly delimiter: string
  /** The column names, normalized by `columnName`. */
  readonly names: readonly string[]
  /** The header's position among the rows, from 1; 0 without one. */
  readonly headerRow: number
}

/** The last row that may be the header; a title or a date may precede it. */
const HEADER_ROW_MAX = 10
const DELIMITERS = [',', ';', '\t', '|']
export const KNOWN_COLUMNS = ['key', 'value', 'base64', 'ttl', 'ttlms']

export function columnName(field: string): string {
  const name = field.trim().toLowerCase()
  return name === 'ttl_ms' ? 'ttlms' : name
}

export function isHeader(row: readonly string[]): boolean {
  const names = row.map(columnName)
  return names.includes('key') && (names.includes('value') || names.includes('base64'))
}

export function parserOptions(delimiter: string, { format }: TableOptions): Options {
  return {
    delimiter,
    quote: format === 'tsv' ? false : '"',
    // Most programs that write tabs leave the quotes inside a value alone.
    relax_quotes: delimiter === '\t',
    relax_column_count: true,
    skip_empty_lines: true,
    record_delimiter: ['\r\n', '\n', '\r'],
    max_record_size: ENTRY_CHARS_MAX,
  }
}

/**
 * Detects the delimiter and the columns from `head`, the start of the file, or all of it if
 * `isWhole`. Without a header, a table must have two columns.
 */
export function findColumns(head: string, isWhole: boolean, options: TableOptions): Columns {
  const given = options.delimiter ?? (options.format === 'tsv' ? '\t' : null)
  const readings = (given === null ? DELIMITERS : [given]).map(delimiter => {
    return { delimiter, ...firstRows(head, isWhole, parserOptions(delimiter, options)) }
  })
  for (const { delimiter, rows } of options.header ? readings : []) {
    const header = rows.find(isHeader)
    if (header !== undefined)
      return { delimiter, names: namesOf(header), headerRow: rows.indexOf(header) + 1 }
  }
  const fitting = readings.filter(({ rows, isBroken }) => {
    const filled = rows.filter(row => !row.every(isBlank))
    return !isBroken && filled.length > 0 && filled.every(row => row.length === 2)
  })
  if (fitting.length > 1) {
    const choices = fitting.map(({ delimiter }) => excerpt(delimiter)).join(' or ')
    throw new UsageError(`the delimiter may be ${choices}: choose with --delimiter or --format tsv`)
  }
  const delimiter = fitting[0]?.delimiter ?? given
  if (delimiter !== null) return { delimiter, names: ['key', 'value'], headerRow: 0 }
  throw new UsageError(
    `the file starts with ${excerpt(/.+/.exec(head)?.[0])} and is neither JSON nor a table of two columns: add a header row with "key" and "value", or give --delimiter to see which line is wrong`,
  )
}

function namesOf(header: readonly string[]): readonly string[] {
  const names = header.map(columnName)
  const repeated = KNOWN_COLUMNS.find(name => names.indexOf(name) !== names.lastIndexOf(name))
  if (repeated !== undefined) throw new UsageError(`the header has the column "${repeated}" twice`)
  return names
}

/** The first rows of a table. `isBroken` means that the text after them cannot be parsed. */
type FirstRows = { readonly rows: readonly string[][]; readonly isBroken: boolean }

/**
 * Parses the first rows. A `head` that is not the whole file may end within a row, which is left
 * out.
 */
function firstRows(head: string, isWhole: boolean, options: Options): FirstRows {
  const rows: string[][] = []
  const take = (row: string[]): null => {
    rows.push(row)
    return null
  }
  try {
    parse(head, { ...options, to: HEADER_ROW_MAX, on_record: take })
  } catch {
    // The head ends within quotes, or has a quote where this delimiter allows none.
    return { rows, isBroken: isWhole }
  }
  return {
    rows: isWhole || rows.length === HEADER_ROW_MAX ? rows : rows.slice(0, -1),
    isBroken: false,
  }
}
