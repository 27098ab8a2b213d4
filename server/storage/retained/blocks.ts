// The byte format of the retained log. A file is a sequence of blocks, each with the values of
// consecutive slots. Numbers are little-endian; sizes are in bytes.
//
//   block  crc 4 | size 4 | first slot 6 | count 2 | count × length 4 | values
//
// `crc` covers the rest of the block, and `size` is that of the whole block.

import { open } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import type { Slot } from '../../base/contract.ts'

export type Block = {
  readonly first: Slot
  readonly values: readonly Uint8Array[]
  /** The offset after the block. */
  readonly end: number
}

/** A block ends with the value that reaches either limit. */
export const BLOCK_BYTES = 256 * 1024
const BLOCK_SLOTS = 512
const HEAD_BYTES = 16
export const LENGTH_BYTES = 4
/** One read usually covers a whole chunk for a peer. */
const READ_BYTES = 5 * BLOCK_BYTES

/** Encodes the values of the slots from `first` on, without copying them. */
export function encodeBlocks(first: Slot, values: readonly Uint8Array[]): Uint8Array[] {
  const parts: Uint8Array[] = []
  let start = 0
  let bytes = 0
  values.forEach((value, index) => {
    const end = index + 1
    bytes += value.length
    if (end < values.length && bytes < BLOCK_BYTES && end - start < BLOCK_SLOTS) return
    parts.push(...encodeBlock(first + start, values.slice(start, end), bytes))
    start = end
    bytes = 0
  })
  return parts
}

function encodeBlock(first: Slot, values: readonly Uint8Array[], bytes: number): Uint8Array[] {
  const head = Buffer.allocUnsafe(HEAD_BYTES + LENGTH_BYTES * values.length)
  head.writeUInt32LE(head.length + bytes, 4)
  head.writeUIntLE(first, 8, 6)
  head.writeUInt16LE(values.length, 14)
  for (const [index, { length }] of values.entries())
    head.writeUInt32LE(length, HEAD_BYTES + LENGTH_BYTES * index)
  // zlib may restart the checksum at an empty buffer, such as a noop.
  const filled = values.filter(value => value.length > 0)
  head.writeUInt32LE(filled.reduce((crc, value) => crc32(value, crc), crc32(head.subarray(4))))
  return [head, ...filled]
}

/** Yields the blocks from `offset` on, up to the file's end or its first invalid block. */
export async function* readBlocks(path: string, offset: number): AsyncGenerator<Block> {
  const file = await open(path, 'r')
  try {
    const { size } = await file.stat()
    let rest: Buffer = Buffer.alloc(0)
    for (let at = offset; ;) {
      const needed = rest.length < HEAD_BYTES ? HEAD_BYTES : rest.readUInt32LE(4)
      if (needed < HEAD_BYTES || at + needed > size) return
      if (rest.length < needed) {
        rest = Buffer.allocUnsafe(Math.min(size - at, Math.max(needed, READ_BYTES)))
        if ((await file.read(rest, 0, rest.length, at)).bytesRead < rest.length) return
        continue
      }
      if (rest.readUInt32LE(0) !== crc32(rest.subarray(4, needed))) return
      at += needed
      yield { first: rest.readUIntLE(8, 6), values: valuesOf(rest), end: at }
      rest = rest.subarray(needed)
    }
  } finally {
    await file.close()
  }
}

function valuesOf(block: Buffer): Uint8Array[] {
  const count = block.readUInt16LE(14)
  let end = HEAD_BYTES + LENGTH_BYTES * count
  return Array.from({ length: count }, (_, index) => {
    const start = end
    end += block.readUInt32LE(HEAD_BYTES + LENGTH_BYTES * index)
    return block.subarray(start, end)
  })
}
