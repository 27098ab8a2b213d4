// The keyed hash under which a key appears in the history: 48 bits of HalfSipHash-2-4. Every
// replica hashes every write, for which the HMAC of request spans is too slow.

import { createHmac } from 'node:crypto'
import { type ByteString, wordsOf } from '../../base/bytes.ts'

export const HASH_BYTES = 6

export class KeyHasher {
  /** Identifies the secret without revealing it. Hashes under different secrets are unrelated. */
  readonly secretId: number
  private readonly k0: number
  private readonly k1: number

  /** With the identity in the secret, a new cluster does not inherit the history of an old one. */
  static of(peerToken: string, identity: string): KeyHasher {
    const hmac = createHmac('sha256', peerToken).update(`shardglass: key history of ${identity}`)
    return new KeyHasher(hmac.digest())
  }

  /** `secret` has the 8 bytes of the hash's key, then the 4 of its id. */
  constructor(secret: Buffer) {
    this.k0 = secret.readInt32LE(0)
    this.k1 = secret.readInt32LE(4)
    this.secretId = secret.readUInt32LE(8)
  }

  hex(key: ByteString): string {
    const bytes = new ArrayBuffer(HASH_BYTES)
    this.write(key, new DataView(bytes), 0)
    return Buffer.from(bytes).toString('hex')
  }

  /** Writes the hash at `at`. One loop absorbs the words and then squeezes two, without allocating. */
  write(key: ByteString, into: DataView, at: number): void {
    let v0 = this.k0
    let v1 = this.k1 ^ 0xee
    let v2 = this.k0 ^ 0x6c796765
    let v3 = this.k1 ^ 0x74656462
    const words = (key.length >> 2) + 1
    const input = wordsOf(key)
    // The last word is padded, and ends with the key's length.
    input.setUint8(4 * words - 1, key.length)
    for (let step = 0; step < words + 2; step++) {
      const word = step < words ? input.getInt32(4 * step, true) : 0
      v3 ^= word
      if (step === words) v2 ^= 0xee
      if (step > words) v1 ^= 0xdd
      for (let rounds = step < words ? 2 : 4; rounds > 0; rounds--) {
        v0 = (v0 + v1) | 0
        v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
        v2 = (v2 + v3) | 0
        v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
        v0 = (((v0 << 16) | (v0 >>> 16)) + v3) | 0
        v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
        v2 = (v2 + v1) | 0
        v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
        v2 = (v2 << 16) | (v2 >>> 16)
      }
      v0 ^= word
      if (step === words) into.setInt32(at, v1 ^ v3, true)
    }
    into.setInt16(at + 4, v1 ^ v3, true)
  }
}
