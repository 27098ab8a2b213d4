// Fetches the next small files of a chain while the current one is read. A day has up to 17,280
// files, and a bucket takes a round trip for each.

import { buffer } from 'node:stream/consumers'

type Readable = { readonly bytes?: number | undefined; read(): AsyncIterable<Uint8Array> }

/** Together, these limits bound the memory at 16 MiB. */
const FILES_AHEAD = 16
const FILE_BYTES_MAX = 1024 * 1024

/** Yields the files in order. A file of unknown size is read only in its turn. */
export function* readAhead<File extends Readable>(files: readonly File[]): Generator<File> {
  const begun: File[] = []
  for (const file of files) {
    begun.push(file.bytes !== undefined && file.bytes <= FILE_BYTES_MAX ? fetched(file) : file)
    if (begun.length === FILES_AHEAD) yield* begun.splice(0, 1)
  }
  yield* begun
}

function fetched<File extends Readable>(file: File): File {
  const content = buffer(file.read())
  content.catch(() => undefined) // `read` reports it
  async function* read(): AsyncGenerator<Uint8Array> {
    yield await content
  }
  return { ...file, read }
}
