// Turns the content of a frame into its payload, a Brotli stream, and back. Content that does not
// compress is wrapped as one uncompressed meta-block (RFC 7932, section 9.2). Every Brotli decoder
// reads that form, and this file handles it without a copy.

import { promisify } from 'node:util'
import { brotliCompress, brotliDecompressSync, constants } from 'node:zlib'
import { PAYLOAD_BYTES_MAX } from './frames.ts'

/** The output of a usual block fits into one chunk, which takes one call of the thread pool. */
const CHUNK_BYTES = 320 * 1024
/** A low quality keeps compression from limiting the speed of a backup. */
const PARAMS = { [constants.BROTLI_PARAM_QUALITY]: 1 }
/** A block that keeps more than this share of its size counts as incompressible. */
const KEPT_SHARE_MAX = 0.97
/** The most blocks in a row that are wrapped without an attempt to compress them. */
export const SKIPPED_MAX = 8
const HEAD_BYTES = 4
/** An empty last meta-block. */
const END = Buffer.of(0b11)

const compress = promisify(brotliCompress)

export class Compressor {
  /** The blocks to wrap before the next attempt, and after it if that fails too. */
  private skips = 0
  private nextSkips = 0

  /** The payload in pieces. Calls must not overlap. */
  async payloadOf(content: Uint8Array): Promise<readonly Uint8Array[]> {
    const head = wrappingOf(content.length)
    if (head !== null && this.skips > 0) {
      this.skips -= 1
      return [head, content, END]
    }
    const chunkSize = Math.min(CHUNK_BYTES, content.length + 1024)
    const payload = await compress(content, { chunkSize, params: PARAMS })
    if (head === null || payload.length <= KEPT_SHARE_MAX * content.length) {
      this.nextSkips = 0
      return [payload]
    }
    this.skips = this.nextSkips
    this.nextSkips = Math.min(SKIPPED_MAX, this.nextSkips + 1)
    return [head, content, END]
  }
}

/** The content of a payload, perhaps as a view of it. Throws if it is no Brotli stream. */
export function decompressed(payload: Buffer): Buffer {
  const head = wrappingOf(payload.length - HEAD_BYTES - END.length)
  if (head?.equals(payload.subarray(0, HEAD_BYTES)) && payload.at(-1) === END[0])
    return payload.subarray(HEAD_BYTES, -END.length)
  return brotliDecompressSync(payload, {
    chunkSize: CHUNK_BYTES,
    maxOutputLength: PAYLOAD_BYTES_MAX,
  })
}

/**
 * The bytes before uncompressed content; null unless its length takes 5 or 6 nibbles. From the
 * lowest bit: 0 (the window), 0 (not last), the nibbles − 4, the length − 1, 1 (uncompressed).
 */
function wrappingOf(length: number): Buffer | null {
  if (length <= 2 ** 16 || length > 2 ** 24) return null
  const nibbles = length > 2 ** 20 ? 6 : 5
  const head = Buffer.alloc(HEAD_BYTES)
  head.writeUInt32LE(((nibbles - 4) << 2) | ((length - 1) << 4) | (1 << (4 + 4 * nibbles)))
  return head
}
