// The storage format of spans: deflated blocks of up to 256. Strings are indexes into the block's
// table, times are deltas, and integers are varints, so the span of a Paxos instance takes about
// 100 bytes. The ids, which do not compress, precede the deflated part, so a span can be found
// without inflating. An author is the process that wrote a span.
//
//   block  = count, count × (trace id 16, span id 8), deflated(strings, authors, lengths, spans)
//   varint = 7 bits per byte, lowest first, the high bit set on all bytes but the last

import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { AttributeValue } from '../../server/telemetry/otlp/archive-responses.ts'
import type {
  AttributeList,
  Author,
  OtlpEvent,
  OtlpLink,
  OtlpSpan,
} from '../../server/telemetry/otlp/otlp-span.ts'
import { ByteReader, ByteWriter } from './byte-stream.ts'

export const BLOCK_SPANS_MAX = 256
const ID_BYTES = 24
/**
 * The limit on a block's inflated size. A block of the largest accepted spans fits, so a larger one
 * means that the file was altered.
 */
const BLOCK_BYTES_MAX = 512 * 1024 * 1024
/** Deflate level 1 achieves most of the compression in a fifth of the default's time. */
const LEVEL = 1

/** The type tag of an attribute value, stored in the low 3 bits of its first varint. */
const VALUE = { text: 0, natural: 1, negative: 2, double: 3, yes: 4, no: 5, array: 6 } as const

export class BlockEncoder {
  private readonly spans = new ByteWriter()
  private readonly head = new ByteWriter()
  private readonly ids = new ByteWriter()
  private readonly texts = new Map<string, number>()
  private readonly authors = new Map<Author, number>()

  encode(spans: readonly OtlpSpan[]): Buffer {
    const { ids, head, texts, authors } = this
    for (const part of [ids, head, this.spans]) part.clear()
    texts.clear()
    authors.clear()
    ids.number(spans.length)
    const lengths: number[] = []
    let previous = 0
    for (const span of spans) {
      ids.hex(span.traceId)
      ids.hex(span.spanId)
      const start = this.spans.length
      this.writeSpan(span, previous)
      previous = span.startMicros
      lengths.push(this.spans.length - start)
    }
    const written = [...authors.keys()].map(author => this.authorFields(author))
    head.number(texts.size)
    for (const text of texts.keys()) head.text(text)
    head.number(written.length)
    for (const fields of written) for (const field of fields) head.number(field)
    for (const length of lengths) head.number(length)
    const packed = deflateRawSync(Buffer.concat([head.bytes(), this.spans.bytes()]), {
      level: LEVEL,
    })
    return Buffer.concat([ids.bytes(), packed])
  }

  private authorFields({ node, service, namespace, gid, replica }: Author): readonly number[] {
    const texts = [node, service, namespace].map(text => this.textNumber(text))
    return [...texts, gid === null ? 0 : gid + 1, replica === null ? 0 : replica + 1]
  }

  private writeSpan(span: OtlpSpan, previousMicros: number): void {
    const { spans, authors } = this
    let author = authors.get(span.author)
    if (author === undefined) {
      author = authors.size
      authors.set(span.author, author)
    }
    spans.number(this.textNumber(span.name))
    spans.number(author)
    spans.number(span.kind + 8 * span.status)
    spans.signed(span.startMicros - previousMicros)
    spans.number(span.durationMicros)
    spans.number(this.textNumber(span.parentSpanId))
    spans.number(this.textNumber(span.statusMessage))
    this.writeAttributes(span.attributes)
    spans.number(span.events.length)
    let at = span.startMicros
    for (const event of span.events) {
      spans.number(this.textNumber(event.name))
      spans.signed(event.atMicros - at)
      at = event.atMicros
      this.writeAttributes(event.attributes)
    }
    spans.number(span.links.length)
    for (const { traceId, spanId } of span.links) {
      spans.hex(traceId)
      spans.hex(spanId)
    }
  }

  private writeAttributes(list: AttributeList): void {
    this.spans.number(list.length / 2)
    for (let at = 0; at < list.length; at += 2) {
      this.spans.number(this.textNumber(String(list[at])))
      this.writeValue(list[at + 1] ?? '')
    }
  }

  private writeValue(value: AttributeValue): void {
    const { spans } = this
    if (typeof value === 'string') spans.number(this.textNumber(value) * 8 + VALUE.text)
    else if (typeof value === 'boolean') spans.number(value ? VALUE.yes : VALUE.no)
    else if (typeof value === 'number') this.writeNumber(value)
    else {
      spans.number(value.length * 8 + VALUE.array)
      for (const item of value) this.writeValue(item)
    }
  }

  private writeNumber(value: number): void {
    const { spans } = this
    const isShort = Number.isInteger(value) && Math.abs(value) < 2 ** 49 && !Object.is(value, -0)
    if (!isShort) {
      spans.number(VALUE.double)
      spans.double(value)
    } else if (value >= 0) spans.number(value * 8 + VALUE.natural)
    else spans.number(-value * 8 + VALUE.negative)
  }

  private textNumber(text: string): number {
    const known = this.texts.get(text)
    if (known !== undefined) return known
    const number = this.texts.size
    this.texts.set(text, number)
    return number
  }
}

/** The bytes are not a valid block: the file was truncated or altered. */
export class DamagedBlock extends Error {
  override readonly name = 'DamagedBlock'
}

/** Decodes a block's spans on demand. Throws DamagedBlock if the data is too short for its ids. */
export class Block {
  readonly count: number
  private readonly data: Buffer
  private readonly idsAt: number
  private inflated: Inflated | null = null

  constructor(data: Buffer) {
    const reader = new ByteReader(data)
    // An unterminated varint gives an infinite count, which fails the check below.
    this.count = data.some(byte => byte < 0x80) ? reader.number() : Number.POSITIVE_INFINITY
    this.idsAt = reader.at
    this.data = data
    if (this.idsAt + this.count * ID_BYTES > data.length) {
      throw new DamagedBlock(`a block of ${data.length} bytes says it has ${this.count} spans`)
    }
  }

  traceId(index: number): string {
    const at = this.idsAt + index * ID_BYTES
    return this.data.toString('hex', at, at + 16)
  }

  spanId(index: number): string {
    const at = this.idsAt + index * ID_BYTES + 16
    return this.data.toString('hex', at, at + 8)
  }

  /** Decodes all spans, or throws DamagedBlock. */
  spans(): readonly OtlpSpan[] {
    try {
      return Array.from({ length: this.count }, (_, index) => this.span(index))
    } catch (cause) {
      throw new DamagedBlock('a block cannot be decoded', { cause })
    }
  }

  span(index: number): OtlpSpan {
    this.inflated ??= inflate(this.data.subarray(this.idsAt + this.count * ID_BYTES), this.count)
    const { reader, texts, authors, offsets, starts } = this.inflated
    const text = (): string => texts[reader.number()] ?? ''
    reader.at = offsets[index] ?? 0
    const name = text()
    const author = authors[reader.number()] ?? NO_AUTHOR
    const kindAndStatus = reader.number()
    reader.signed() // skip the start delta, which `starts` has already summed
    const startMicros = starts[index] ?? 0
    const durationMicros = reader.number()
    return {
      traceId: this.traceId(index),
      spanId: this.spanId(index),
      name,
      author,
      startMicros,
      durationMicros,
      kind: kindAndStatus % 8,
      status: Math.floor(kindAndStatus / 8),
      parentSpanId: text(),
      statusMessage: text(),
      attributes: readAttributes(reader, texts),
      events: readEvents(reader, texts, startMicros),
      links: readLinks(reader),
    }
  }
}

type Inflated = {
  readonly reader: ByteReader
  readonly texts: readonly string[]
  readonly authors: readonly Author[]
  /** Where each span begins in the inflated bytes. */
  readonly offsets: readonly number[]
  /** Each span's start time, in µs since 1970. */
  readonly starts: readonly number[]
}

const NO_AUTHOR: Author = { node: '', service: '', namespace: '', gid: null, replica: null }

function inflate(packed: Buffer, count: number): Inflated {
  const reader = new ByteReader(inflateRawSync(packed, { maxOutputLength: BLOCK_BYTES_MAX }))
  const texts = repeat(reader.number(), () => reader.text())
  const text = (): string => texts[reader.number()] ?? ''
  const authors = repeat(reader.number(), () => {
    const [node, service, namespace] = [text(), text(), text()]
    const [gid, replica] = [reader.number(), reader.number()]
    const decodeId = (number: number): number | null => (number === 0 ? null : number - 1)
    return { node, service, namespace, gid: decodeId(gid), replica: decodeId(replica) }
  })
  const lengths = repeat(count, () => reader.number())
  let offset = reader.at
  let start = 0
  const starts: number[] = []
  const offsets = lengths.map(length => {
    reader.at = offset
    for (let field = 0; field < 3; field++) reader.number()
    start += reader.signed()
    starts.push(start)
    offset += length
    return offset - length
  })
  return { reader, texts, authors, offsets, starts }
}

function readEvents(
  reader: ByteReader,
  texts: readonly string[],
  startMicros: number,
): readonly OtlpEvent[] {
  let atMicros = startMicros
  return repeat(reader.number(), () => {
    const name = texts[reader.number()] ?? ''
    atMicros += reader.signed()
    return { name, atMicros, attributes: readAttributes(reader, texts) }
  })
}

function readLinks(reader: ByteReader): readonly OtlpLink[] {
  return repeat(reader.number(), () => ({ traceId: reader.hex(16), spanId: reader.hex(8) }))
}

function readAttributes(reader: ByteReader, texts: readonly string[]): AttributeList {
  const list: AttributeValue[] = []
  const pairs = reader.number()
  for (let pair = 0; pair < pairs; pair++) {
    list.push(texts[reader.number()] ?? '', readValue(reader, texts))
  }
  return list
}

function readValue(reader: ByteReader, texts: readonly string[]): AttributeValue {
  const tag = reader.number()
  if (tag % 8 !== VALUE.array) return readScalar(reader, texts, tag)
  return repeat(Math.floor(tag / 8), () => readScalar(reader, texts, reader.number()))
}

function readScalar(reader: ByteReader, texts: readonly string[], tag: number) {
  const rest = Math.floor(tag / 8)
  switch (tag % 8) {
    case VALUE.text:
      return texts[rest] ?? ''
    case VALUE.natural:
      return rest
    case VALUE.negative:
      return -rest
    case VALUE.double:
      return reader.double()
    case VALUE.yes:
      return true
    case VALUE.no:
      return false
    default:
      throw new Error(`a block of the archive has a value of an unknown kind`)
  }
}

function repeat<T>(count: number, make: () => T): T[] {
  const items: T[] = []
  for (let index = 0; index < count; index++) items.push(make())
  return items
}
