// Files of keys and values as people have them: what `shardctl export` wrote, tables, dumps of etcd and Consul; in the
// encodings and with the separators of those who saved them. What is ambiguous is refused with its place.

import type { Readable } from 'node:stream'
import { TextDecoder } from 'node:util'
import { parse as parseNow } from 'csv-parse/sync'
import { decoded, dumped, ENTRY_CHARS_MAX, ofLines, type Pair } from './import-json.ts'
import { type Row, rowsIn } from './import-rows.ts'
import { UsageError } from './session.ts'

export type FileOptions = {
  /** As TextDecoder names it; default: what the file says, or else UTF-8. */
  readonly encoding?: string
  /** Told what the file has and the keys will lack, or what seems to be missing in it. */
  readonly onNote?: (text: string) => void
}

/** Of a dump, which is one JSON text: larger ones have to be divided. */
const DUMP_CHARS_MAX = 256 * 1024 * 1024
/** A title, a date or an empty row may stand above the names of a table's columns. */
const ROWS_ABOVE = 10
/** A row with the longest key and value in base64 has fewer. */
const PEEK_CHARS = 2 * 1024 * 1024
const PADDED = 'spaces stand beside its separators: they are kept as parts of keys and values'
const SEPARATORS = [',', ';', '\t', '|']

/** Some pairs at a time, to be read before the next are asked for: to wait for each costs more than to read it. */
export async function* pairsIn(
  input: Readable,
  options: FileOptions,
): AsyncGenerator<Iterable<Pair>> {
  const { onNote = () => undefined } = options
  const text = textOf(input, options)
  let head = ''
  let isOver = false
  while (head.length < PEEK_CHARS && !isOver) {
    const { done, value } = await text.next()
    isOver = done === true
    head += value ?? ''
  }
  const all = (async function* () {
    yield head
    if (!isOver) yield* text
  })()
  const start = head.trimStart()
  if (start === '') return
  if (start.startsWith('[') || DUMP.test(start)) {
    yield dumped(await wholeOf(all), onNote)
  } else if (start.startsWith('{')) yield* ofLines(all, onNote)
  else yield* ofTable(columnsIn(head, isOver, onNote), all)
}

/** Throws a UsageError where the bytes are none of that encoding. */
async function* textOf(input: Readable, { encoding }: FileOptions): AsyncGenerator<string> {
  let decoder: TextDecoder | null = null
  let begun = Buffer.alloc(0)
  const decode = (bytes?: Uint8Array): string => {
    try {
      return decoder?.decode(bytes, { stream: bytes !== undefined }) ?? ''
    } catch {
      const name = decoder?.encoding
      throw new UsageError(
        `the file is not in ${name}: name its encoding, such as --encoding windows-1252`,
      )
    }
  }
  for await (const chunk of input) {
    const bytes = Buffer.from(chunk)
    if (decoder !== null) {
      yield decode(bytes)
      continue
    }
    begun = Buffer.concat([begun, bytes])
    if (begun.length < 4) continue
    decoder = decoderFor(encoding ?? encodingIn(begun))
    yield decode(begun)
  }
  if (decoder === null) {
    decoder = decoderFor(encoding ?? encodingIn(begun))
    yield decode(begun)
  }
  yield decode()
}

function decoderFor(encoding: string): TextDecoder {
  try {
    return new TextDecoder(encoding, { fatal: true })
  } catch {
    throw new UsageError(`--encoding: nobody knows "${encoding}"`)
  }
}

/** By its mark; without one, ASCII in UTF-16 has every other byte 0. */
function encodingIn([first, second]: Buffer): string {
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  if (first === 0xfe && second === 0xff) return 'utf-16be'
  if (second === 0) return 'utf-16le'
  return first === 0 ? 'utf-16be' : 'utf-8'
}

/** How what `etcdctl get -w json` prints begins, or any JSON that is laid out. */
const DUMP = /^\{\s*(\r|\n|"(header|kvs|more|count)")/

async function wholeOf(text: AsyncIterable<string>): Promise<string> {
  const parts: string[] = []
  let length = 0
  for await (const part of text) {
    parts.push(part)
    length += part.length
    if (length > DUMP_CHARS_MAX) {
      throw new UsageError(`a dump has at most ${DUMP_CHARS_MAX} characters: export it in parts`)
    }
  }
  return parts.join('')
}

const LOOSE = {
  relax_column_count: true,
  skip_empty_lines: true,
  record_delimiter: ['\r\n', '\n', '\r'],
}

type Columns = {
  readonly separator: string
  readonly key: number
  readonly value: number
  readonly isBase64: boolean
  /** Rows that are no data. */
  readonly above: number
  /** Columns in a row. */
  readonly width: number
}

async function* ofTable(
  columns: Columns,
  text: AsyncIterable<string>,
): AsyncGenerator<Iterable<Pair>> {
  const options = { ...LOOSE, delimiter: columns.separator, max_record_size: ENTRY_CHARS_MAX }
  let number = 0
  function* pairsOf(rows: readonly Row[]): Generator<Pair> {
    for (const row of rows) {
      number += 1
      if (number > columns.above && !row.fields.every(isEmpty)) yield pairOf(row, columns)
    }
  }
  for await (const rows of rowsIn(text, options)) yield pairsOf(rows)
}

function pairOf({ fields, line }: Row, columns: Columns): Pair {
  const { separator, isBase64, width } = columns
  const where = `line ${line}`
  const key = fields[columns.key]
  const value = fields[columns.value]
  if (key === undefined || value === undefined) {
    throw new UsageError(`${where} has ${fields.length} columns, and no key with a value`)
  }
  if (!fields.slice(width).every(isEmpty)) {
    const hint = `a value with ${JSON.stringify(separator)} in it is to stand in quotes`
    throw new UsageError(`${where} has ${fields.length} columns, and not ${width}: ${hint}`)
  }
  return { key, value: isBase64 ? decoded(value, where) : value, where }
}

function isEmpty(field: string): boolean {
  return field.trim() === ''
}

/** By the names of its columns, in whatever order; without names there are to be two of them. */
function columnsIn(head: string, isWhole: boolean, onNote: (text: string) => void): Columns {
  for (const separator of SEPARATORS) {
    const { rows } = rowsAbove(head, isWhole, separator)
    for (const [above, row] of rows.entries()) {
      const names = row.map(name => name.trim().toLowerCase())
      const value = names.findIndex(name => name === 'value' || name === 'base64')
      const key = names.indexOf('key')
      if (key >= 0 && value >= 0) {
        if (row.some(name => name !== name.trim())) onNote(PADDED)
        const isBase64 = names[value] === 'base64'
        return { separator, key, value, isBase64, above: above + 1, width: row.length }
      }
    }
  }
  const plain = SEPARATORS.filter(separator => {
    const { rows, isWrong } = rowsAbove(head, isWhole, separator)
    return !isWrong && rows.length > 0 && rows.every(({ length }) => length === 2)
  })
  const [separator] = plain
  if (separator !== undefined && plain.length === 1) {
    return { separator, key: 0, value: 1, isBase64: false, above: 0, width: 2 }
  }
  throw new UsageError(
    'the file is no table with columns "key" and "value": name them in its first row',
  )
}

/** `isWrong`: what follows them cannot be read. */
type FirstRows = { readonly rows: readonly string[][]; readonly isWrong: boolean }

/** The first ones. A head that is not the whole file may end within a row, which is left out. */
function rowsAbove(head: string, isWhole: boolean, delimiter: string): FirstRows {
  const rows: string[][] = []
  const take = (row: string[]) => {
    rows.push(row)
    return null
  }
  try {
    parseNow(head, { ...LOOSE, delimiter, to: ROWS_ABOVE, on_record: take })
  } catch {
    // The rest is cut off within quotes; or there is a quote where this separator has none.
    return { rows, isWrong: isWhole }
  }
  return { rows: isWhole || rows.length === ROWS_ABOVE ? rows : rows.slice(0, -1), isWrong: false }
}
