// A Bloom filter of a segment's span ids, which saves the query for nearly all spans that are new.
// A set of the ids would take over 50 bytes of heap for each.

import { crc32 } from 'node:zlib'

/** The filter's size as a share of the segment's. A span of 80 bytes then has 10 bits. */
const SIZE_SHARE = 1 / 64
/** The bits that an id sets. With 10 bits for each, about 1 % of new ids find all of theirs set. */
const BITS_PER_ID = 4
/** An odd multiplier with evenly spread bits: 2^32 divided by the golden ratio. */
const MIXER = 0x9e3779b1

export class SpanIdFilter {
  private readonly bits: Uint8Array

  constructor(segmentBytes: number, spanIds: Iterable<string> = []) {
    this.bits = new Uint8Array(Math.ceil(segmentBytes * SIZE_SHARE))
    for (const spanId of spanIds) this.add(spanId)
  }

  add(spanId: string): void {
    for (const bit of this.bitsOf(spanId))
      this.bits[bit >>> 3] = (this.bits[bit >>> 3] ?? 0) | (1 << (bit & 7))
  }

  /** True for every id that was added, and for a few others. */
  mayHave(spanId: string): boolean {
    return this.bitsOf(spanId).every(bit => ((this.bits[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0)
  }

  /** Ids are hashed, since a foreign sender's need not be random. */
  private bitsOf(spanId: string): readonly number[] {
    const bits: number[] = []
    for (let hash = crc32(spanId); bits.length < BITS_PER_ID;) {
      hash = Math.imul(hash ^ (hash >>> 15), MIXER)
      bits.push((hash >>> 1) % (8 * this.bits.length))
    }
    return bits
  }
}
