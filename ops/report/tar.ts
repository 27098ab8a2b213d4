// Streams files into a .tar.gz in the POSIX ustar format: regular files with short ASCII names
// only.

import { createReadStream, createWriteStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'

const BLOCK_BYTES = 512
const NAME_LENGTH_MAX = 100
/** The largest size that fits the header's eleven octal digits. */
const FILE_BYTES_MAX = 8 ** 11 - 1
const OFFSET = {
  mode: 100,
  uid: 108,
  gid: 116,
  size: 124,
  mtime: 136,
  checksum: 148,
  type: 156,
  magic: 257,
}

/** Writes the .tar.gz to `target`. `files` maps each name in it to a path on disk. */
export function writeTarGz(target: string, files: ReadonlyMap<string, string>): Promise<void> {
  return pipeline(blocks(files), createGzip(), createWriteStream(target))
}

async function* blocks(files: ReadonlyMap<string, string>): AsyncGenerator<Buffer> {
  for (const [name, path] of files) {
    const { size, mtime } = await stat(path)
    yield header(name, size, mtime)
    yield* createReadStream(path)
    yield Buffer.alloc((BLOCK_BYTES - (size % BLOCK_BYTES)) % BLOCK_BYTES)
  }
  yield Buffer.alloc(2 * BLOCK_BYTES)
}

function header(name: string, size: number, modified: Date): Buffer {
  if (name.length > NAME_LENGTH_MAX || size > FILE_BYTES_MAX) {
    throw new Error(`${name} does not fit into a tar header`)
  }
  const block = Buffer.alloc(BLOCK_BYTES)
  const octal = (field: keyof typeof OFFSET, value: number, digits: number): void => {
    block.write(`${value.toString(8).padStart(digits, '0')}\0`, OFFSET[field])
  }
  block.write(name)
  octal('mode', 0o644, 7)
  octal('uid', 0, 7)
  octal('gid', 0, 7)
  octal('size', size, 11)
  octal('mtime', Math.floor(modified.getTime() / 1000), 11)
  block.write('0', OFFSET.type)
  block.write('ustar\u000000', OFFSET.magic)
  // The checksum counts its own field as spaces.
  block.fill(' ', OFFSET.checksum, OFFSET.type)
  const sum = block.reduce((total, byte) => total + byte, 0)
  octal('checksum', sum, 6)
  return block
}
