// Reads keys and values from `shardctl export` files, tables, and dumps of etcd and Consul.
// Everything in a file is imported, rejected with its position, or reported in a note.

import type { Readable } from 'node:stream'
import { UsageError } from '../session.ts'
import { findColumns } from './columns.ts'
import type { FORMATS, Pair } from './fields.ts'
import { jsonPairs } from './json.ts'
import { Notes } from './notes.ts'
import { tablePairs } from './table.ts'
import { notText, textOf } from './text.ts'

export type FileOptions = {
  /** The file's format; by default it is detected from the content. */
  readonly format?: (typeof FORMATS)[number]
  /** The encoding, by its TextDecoder name; by default UTF-8. */
  readonly encoding?: string
  readonly delimiter?: string
  /** If false, every row of a table is data. */
  readonly header?: boolean
  /** Accept an etcd dump in which no key has a value. */
  readonly allowEmptyValues?: boolean
  /** Called for each note when reading ends. */
  readonly onNote?: (text: string) => void
}

/** How much text is read to detect the format: more than the longest row in base64. */
const PEEK_CHARS = 2 * 1024 * 1024
/** What a wrong encoding makes of ASCII or of a byte-order mark, without any invalid byte. */
const GARBLED_START = /^(?:.{0,3}\0|ï»¿|ÿþ|þÿ|\ufffe)/s

/**
 * Yields pairs in batches, since an await costs more than reading a pair. Consume each batch before
 * requesting the next.
 */
export async function* pairsIn(
  input: Readable,
  options: FileOptions,
): AsyncGenerator<Iterable<Pair>> {
  const text = textOf(input, options.encoding)
  const notes = new Notes()
  try {
    const peeked = await peek(text)
    if (GARBLED_START.test(peeked.head)) throw notText(options.encoding)
    if (peeked.head.trim() === '' && peeked.isWhole) notes.add('the file is empty')
    else for await (const pairs of read(peeked, options, notes)) yield notes.inspect(pairs)
  } finally {
    for (const note of notes.texts()) options.onNote?.(note)
    await text.return(undefined)
  }
}

type Peeked = {
  readonly head: string
  readonly isWhole: boolean
  readonly all: AsyncIterable<string>
}

async function peek(text: AsyncGenerator<string>): Promise<Peeked> {
  let head = ''
  let isWhole = false
  while (head.length < PEEK_CHARS && !isWhole) {
    const { done, value } = await text.next()
    isWhole = done === true
    head += value ?? ''
  }
  async function* all(): AsyncGenerator<string> {
    yield head
    yield* text
  }
  return { head, isWhole, all: all() }
}

function read(
  { head, isWhole, all }: Peeked,
  options: FileOptions,
  notes: Notes,
): AsyncIterable<Iterable<Pair>> {
  const { format = null, header = true, allowEmptyValues = false } = options
  const delimiter = options.delimiter?.replace('\\t', '\t') ?? null
  if (delimiter !== null && !/^[^"\r\n]$/.test(delimiter)) {
    throw new UsageError('--delimiter must be one character, other than a quote or a line break')
  }
  const hasTableFlag = delimiter !== null || !header
  if (
    format === 'csv' ||
    format === 'tsv' ||
    (format === null && (hasTableFlag || !/^\s*[[{]/.test(head)))
  ) {
    const table = { format, delimiter, header, notes }
    return tablePairs(findColumns(head, isWhole, table), all, table)
  }
  if (hasTableFlag) throw new UsageError('--delimiter and --no-header apply only to csv and tsv')
  return jsonPairs(head, all, {
    dialect: format === 'jsonl' ? 'json' : format,
    allowEmptyValues,
    notes,
  })
}
