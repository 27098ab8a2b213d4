// Finds the entries in a JSON file: one per line, in an array, in an etcd response, or in a
// sequence of those.

import { isRecord } from '../../../server/base/json.ts'
import { UsageError } from '../session.ts'
import { type Dialect, dialectOf, type JsonEntry, pairOf } from './entries.ts'
import { ENTRY_CHARS_MAX, type Pair } from './fields.ts'
import { elementsOf, membersOf, parseJson, valuesIn } from './json-source.ts'
import type { Notes } from './notes.ts'

export type JsonOptions = {
  /** The kind of dump (plain JSON, etcd or Consul); null to detect it for each entry. */
  readonly dialect: Dialect | null
  readonly allowEmptyValues: boolean
  readonly notes: Notes
}

/** The size limit of a dump, because every format but JSON lines is read into memory whole. */
const DUMP_CHARS_MAX = 256 * 1024 * 1024
/** An etcd dump that starts with this many keys without a value is taken to have none. */
const VALUELESS_MAX = 1_000_000
const LINE_END = /\r\n|\n|\r/
/** Matches the start of an array, an etcd response, or an object that spans several lines. */
const DUMP = /^\s*(\[|\{\s*([\r\n]|"(header|kvs|more|count)")|\{.*,[ \t]*[\r\n])/

/** Yields the pairs of a JSON file in batches. `head` is the beginning of `text`. */
export async function* jsonPairs(
  head: string,
  text: AsyncIterable<string>,
  options: JsonOptions,
): AsyncGenerator<Iterable<Pair>> {
  const reader = new JsonReader(options)
  if (DUMP.test(head)) yield reader.documents(await wholeOf(text))
  else yield* lineByLine(text, reader)
  reader.finish()
}

async function wholeOf(text: AsyncIterable<string>): Promise<string> {
  let whole = ''
  for await (const part of text) {
    whole += part
    if (whole.length > DUMP_CHARS_MAX) {
      throw new UsageError(
        `a dump is limited to ${DUMP_CHARS_MAX} characters: convert it to lines with jq -c`,
      )
    }
  }
  return whole
}

async function* lineByLine(
  text: AsyncIterable<string>,
  reader: JsonReader,
): AsyncGenerator<Iterable<Pair>> {
  let rest = ''
  for await (const part of text) {
    const text = rest + part
    // The LF of a CRLF may come with the next part.
    const whole = text.endsWith('\r') ? text.slice(0, -1) : text
    const lines = whole.split(LINE_END)
    rest = (lines.pop() ?? '') + text.slice(whole.length)
    yield reader.lines(lines)
    if (rest.length > ENTRY_CHARS_MAX) {
      throw new UsageError(`line ${reader.line} has more than ${ENTRY_CHARS_MAX} characters`)
    }
  }
  yield reader.lines([rest])
}

class JsonReader {
  line = 1
  private readonly options: JsonOptions
  private elements = 0
  private previous: Dialect | null = null
  /** The last entry came from `GET /v1/keys`, whose end marker has yet to follow. */
  private isInList = false
  /**
   * The entries held back until one shows that an etcd dump has values; null after that. etcd omits
   * empty values, so one entry cannot tell whether the dump was made with --keys-only.
   */
  private valueless: Pair[] | null

  constructor(options: JsonOptions) {
    this.options = options
    this.valueless = options.allowEmptyValues ? null : []
  }

  *lines(lines: readonly string[]): Generator<Pair> {
    for (const line of lines) {
      const source = line.trim()
      if (source !== '') yield* this.document(source, `line ${this.line}`)
      this.line += 1
    }
  }

  *documents(text: string): Generator<Pair> {
    let counted = 0
    for (const { source, offset } of valuesIn(text)) {
      this.line += text.slice(counted, offset).split(LINE_END).length - 1
      counted = offset
      yield* this.document(source, `the document at line ${this.line}`)
    }
  }

  finish(): void {
    if (this.valueless !== null && this.valueless.length > 0) throw keysOnly()
    if (this.isInList)
      this.options.notes.add('the list may be cut off: GET /v1/keys ends with {"next":null}')
  }

  private document(source: string, where: string): Iterable<Pair> {
    const fields = parseJson(source, where)
    this.isInList = false
    if (Array.isArray(fields)) return this.array(fields, source, null)
    if (!isRecord(fields)) throw new UsageError(`${where} is not an object with "key" and "value"`)
    if (fields.next === null && Object.keys(fields).length === 1) return []
    const entry = { fields, source, where }
    if (!('key' in fields) && ('kvs' in fields || 'header' in fields))
      return this.etcdResponse(entry)
    const dialect = dialectOf(fields)
    this.isInList = dialect === 'json' && 'version' in fields
    return this.entry(entry, dialect)
  }

  private etcdResponse({ fields, source, where }: JsonEntry): Iterable<Pair> {
    const { kvs = [], header: _, more, count, ...others } = fields
    const { notes } = this.options
    if (!Array.isArray(kvs)) throw new UsageError(`${where}: "kvs" must be an array`)
    for (const name of Object.keys(others)) notes.add(`the member "${name}" is ignored`, where)
    if (more === true || Number(count) > kvs.length) {
      notes.add(
        'etcd has more keys than this dump: it was filtered, or made with --limit or --count-only',
      )
    }
    return this.array(kvs, membersOf(source, where).get('kvs') ?? '[]', 'etcd')
  }

  private *array(
    elements: readonly unknown[],
    array: string,
    dialect: Dialect | null,
  ): Generator<Pair> {
    let index = 0
    for (const source of elementsOf(array)) {
      const fields = elements[index++]
      const where = `entry ${++this.elements}`
      if (!isRecord(fields))
        throw new UsageError(`${where} is not an object with "key" and "value"`)
      yield* this.entry({ fields, source, where }, dialect ?? dialectOf(fields))
    }
  }

  private entry(entry: JsonEntry, detected: Dialect): readonly Pair[] {
    const { valueless, options } = this
    const dialect = options.dialect ?? detected
    const pair = this.read(entry, dialect)
    if (valueless === null) return [pair]
    if (valueless.push(pair) > VALUELESS_MAX) throw keysOnly()
    if (dialect === 'etcd' && typeof entry.fields.value !== 'string') return []
    this.valueless = null
    return valueless
  }

  /**
   * Converts an entry, and notes a change of dialect: an entry added to a dump by hand may lack the
   * members that mark it as encoded.
   */
  private read(entry: JsonEntry, dialect: Dialect): Pair {
    const { notes } = this.options
    if (this.previous !== null && this.previous !== dialect) {
      notes.add(
        `the format changes from ${this.previous} to ${dialect}; --format sets one for all`,
        entry.where,
      )
    }
    this.previous = dialect
    return pairOf(entry, dialect, this.options.dialect === null, notes)
  }
}

function keysOnly(): UsageError {
  const hint = 'if all values really are empty, use --allow-empty-values'
  return new UsageError(`the etcd dump has no values, as if made with --keys-only (${hint})`)
}
