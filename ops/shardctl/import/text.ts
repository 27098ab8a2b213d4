// Decodes an input file as UTF-8, or in a named encoding. Invalid bytes are an error, never replaced.

import { TextDecoder } from 'node:util'
import { beginsAsBolt } from '../../../server/etcd/snapshot/format.ts'
import { UsageError } from '../session.ts'

/** Drops a byte-order mark. */
export async function* textOf(
  input: AsyncIterable<Uint8Array | string>,
  encoding = 'utf-8',
): AsyncGenerator<string> {
  let decoder: TextDecoder | undefined
  for await (const chunk of input) {
    if (decoder === undefined && beginsAsBolt(Buffer.from(chunk)))
      throw new UsageError("the file is etcd's snapshot: use shardctl keyspace import NAME --from")
    // Not before the loop, which is what handles an error of the stream.
    decoder ??= decoderOf(encoding)
    yield decode(decoder, Buffer.from(chunk))
  }
  yield decode(decoder ?? decoderOf(encoding))
}

export function notText(encoding = 'utf-8'): UsageError {
  return new UsageError(
    `the file is not ${encoding} text: name its encoding, such as --encoding utf-16 or --encoding windows-1252; unpack a compressed file, and save a workbook as CSV`,
  )
}

function decoderOf(encoding: string): TextDecoder {
  try {
    return new TextDecoder(encoding, { fatal: true })
  } catch {
    throw new UsageError(`--encoding: unknown encoding "${encoding}"`)
  }
}

/** Without `bytes`, flushes the decoder at the end of the text. */
function decode(decoder: TextDecoder, bytes?: Buffer): string {
  try {
    return decoder.decode(bytes, { stream: bytes !== undefined })
  } catch {
    throw notText(decoder.encoding)
  }
}
