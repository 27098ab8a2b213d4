// Decodes an input file as UTF-8 or UTF-16, detected from its first bytes, or in a named encoding.
// Invalid bytes are an error, never replaced.

import { TextDecoder } from 'node:util'
import { UsageError } from '../session.ts'

/** First bytes in hex → what such a file is. */
const NOT_TEXT: readonly (readonly [RegExp, string])[] = [
  [/^(1f8b|28b52ffd|fd377a58)/, 'compressed: unpack it first'],
  [/^(504b0304|d0cf11e0)/, 'a workbook or a ZIP archive: save it as CSV'],
  [/^(fffe0000|0000feff)/, 'UTF-32: convert it to UTF-8'],
  [/^00000000/, "binary; in place of an etcd snapshot, use etcdctl get '' --prefix -w json"],
]
const BYTE_ORDER_MARKS = { 'utf-8': 'efbbbf', 'utf-16le': 'fffe', 'utf-16be': 'feff' }
const START_BYTES = 4

export async function* textOf(
  input: AsyncIterable<Uint8Array | string>,
  encoding?: string,
): AsyncGenerator<string> {
  let decoder: TextDecoder | null = null
  let pending = Buffer.alloc(0)
  for await (const chunk of input) {
    pending = Buffer.concat([pending, typeof chunk === 'string' ? Buffer.from(chunk) : chunk])
    if (pending.length < START_BYTES) continue
    decoder ??= decoderFor(pending, encoding)
    yield decode(decoder, pending)
    pending = Buffer.alloc(0)
  }
  decoder ??= decoderFor(pending, encoding)
  yield decode(decoder, pending) + decode(decoder)
}

/** Without `bytes`, flushes the decoder at the end of the text. */
function decode(decoder: TextDecoder, bytes?: Buffer): string {
  try {
    return decoder.decode(bytes, { stream: bytes !== undefined })
  } catch {
    throw new UsageError(
      `the file is not in ${decoder.encoding}: name its encoding, such as --encoding windows-1252`,
    )
  }
}

/** Chooses the decoder from `start`, the first bytes of the file. Throws if it is not text. */
export function decoderFor(start: Buffer, encoding?: string): TextDecoder {
  const hex = start.toString('hex', 0, START_BYTES)
  for (const [pattern, what] of NOT_TEXT)
    if (pattern.test(hex)) throw new UsageError(`the file is ${what}`)
  const [marked] = Object.entries(BYTE_ORDER_MARKS).find(([, mark]) => hex.startsWith(mark)) ?? []
  const decoder = namedDecoder(encoding ?? marked ?? unmarkedEncoding(start))
  if (marked === undefined || marked === decoder.encoding) return decoder
  throw new UsageError(`the file's byte order mark says ${marked}: leave out --encoding`)
}

function namedDecoder(encoding: string): TextDecoder {
  try {
    return new TextDecoder(encoding, { fatal: true })
  } catch {
    throw new UsageError(`--encoding: unknown encoding "${encoding}"`)
  }
}

/** Guesses the encoding of a file without a byte order mark. ASCII in UTF-16 has zero bytes. */
function unmarkedEncoding([first, second]: Buffer): string {
  if (second === 0) return 'utf-16le'
  return first === 0 ? 'utf-16be' : 'utf-8'
}
