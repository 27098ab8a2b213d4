// Checksums of log records. Format 2 uses CRC-32, which Node computes natively in a quarter of the
// time of the fastest CRC-32C in JavaScript. CRC-32C remains for reading logs of format 1.

import { crc32 } from 'node:zlib'

/** The unsigned checksum of `bytes[from, to)`, continuing from the checksum `seed`. */
export type Checksum = (bytes: Buffer, seed: number, from: number, to: number) => number

/** CRC-32 (ISO 3309). */
export const checksum: Checksum = (bytes, seed, from, to) => crc32(bytes.subarray(from, to), seed)

/** CRC-32C (Castagnoli, RFC 3720 B.4). */
export const oldChecksum: Checksum = (bytes, seed, from, to) => {
  let crc = ~seed
  for (let at = from; at < to; at++) {
    crc = (crc >>> 8) ^ (CASTAGNOLI[(crc ^ (bytes[at] ?? 0)) & 255] ?? 0)
  }
  return ~crc >>> 0
}

const CASTAGNOLI = Int32Array.from({ length: 256 }, (_, value) => {
  let crc = value
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1
  return crc
})
