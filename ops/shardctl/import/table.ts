// Reads keys and values from CSV and TSV. Every row or column that is not imported gets a note.

import { UsageError } from '../session.ts'
import {
  type Columns,
  isHeader,
  KNOWN_COLUMNS,
  parserOptions,
  type TableOptions,
} from './columns.ts'
import { decodeBase64, excerpt, isBlank, type Pair, readTtlMs } from './fields.ts'
import { type Row, rowsIn } from './rows.ts'

const PADDED = 'spaces next to delimiters are kept as part of keys and values'

export async function* tablePairs(
  columns: Columns,
  text: AsyncIterable<string>,
  options: TableOptions,
): AsyncGenerator<Iterable<Pair>> {
  const { delimiter, headerRow } = columns
  const { notes } = options
  let position = 0
  function* pairsOf(rows: readonly Row[]): Generator<Pair> {
    for (const { fields, line } of rows) {
      position += 1
      const where = `line ${line}`
      if (fields.every(isBlank)) continue
      if (position < headerRow)
        notes.add(`skipped ${excerpt(fields.join(delimiter))} above the header`, where)
      else if (position > headerRow) {
        const pair = pairOf(fields, columns, where)
        if (position === 1 && options.header) {
          notes.add(
            `there is no header with "key" and "value", so ${excerpt(pair.key)} is a key`,
            where,
          )
        }
        noteRow(fields, pair, columns, options)
        yield pair
      }
    }
  }
  const noted = delimiter === '\t' && options.format !== 'csv' ? notingTsv(text, options) : text
  for await (const rows of rowsIn(noted, parserOptions(delimiter, options))) yield pairsOf(rows)
}

function pairOf(fields: readonly string[], { names, delimiter }: Columns, where: string): Pair {
  const field = (name: string): string | undefined =>
    names.includes(name) ? fields[names.indexOf(name)] : undefined
  const [key, text, base64] = [field('key'), field('value'), field('base64')]
  if (key === undefined || (text ?? base64) === undefined) {
    throw new UsageError(`${where} has only ${fields.length} of ${names.length} columns`)
  }
  if (!fields.slice(names.length).every(isBlank)) {
    const hint = `a value that contains ${excerpt(delimiter)} needs CSV quotes`
    throw new UsageError(
      `${where} has ${fields.length} columns instead of ${names.length}: ${hint}`,
    )
  }
  if (text && !isBlank(base64)) throw new UsageError(`${where} has both "value" and "base64"`)
  const value = isBlank(base64) ? (text ?? '') : decodeBase64(base64, where)
  return {
    key,
    value,
    where,
    ttlMs: readTtlMs({ ttl: field('ttl'), ttlMs: field('ttlms') }, where),
  }
}

function noteRow(
  fields: readonly string[],
  pair: Pair,
  { names }: Columns,
  { notes, header }: TableOptions,
): void {
  const { key, value, where } = pair
  if (key !== key.trim() || value[0] === ' ' || value.at(-1) === ' ') notes.add(PADDED, where)
  if (key.startsWith('#'))
    notes.add('a row that starts with # is imported; tables have no comments', where)
  if (header && /key$/i.test(key) && isHeader(fields))
    notes.add('a row that looks like a header is imported', where)
  for (const [index, name] of names.entries()) {
    if (KNOWN_COLUMNS.includes(name) || isBlank(fields[index])) continue
    notes.add(`column ${name === '' ? index + 1 : excerpt(name)} is ignored`, where)
  }
}

/**
 * Notes quotes and backslashes in TSV, whose meaning is ambiguous: spreadsheets quote fields,
 * databases escape them, and scripts do neither.
 */
async function* notingTsv(
  text: AsyncIterable<string>,
  { format, notes }: TableOptions,
): AsyncGenerator<string> {
  const quotes =
    format === 'tsv'
      ? 'quotes around fields are kept; --format csv removes them'
      : 'quotes around fields are removed; --format tsv keeps them'
  let last = '\n'
  for await (const part of text) {
    const joined = last + part
    if (/[\t\r\n]"/.test(joined)) notes.add(quotes)
    if (/\\[tnrN\\]/.test(joined)) notes.add('backslash escapes are kept as they are written')
    last = joined.slice(-1)
    yield part
  }
}
