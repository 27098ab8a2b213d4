// Splits the body of a gRPC request into its messages. Each has a prefix: one byte that says whether
// it is compressed, and its length in four.

import { gunzipSync, inflateSync } from 'node:zlib'
import { KEYSPACE_REQUEST_BYTES_MAX } from '../../base/limits.ts'
import { EtcdError } from '../errors.ts'

export const PREFIX_BYTES = 5
/** As in etcd, a request somewhat beyond the limit is still read, so that it gets etcd's own error. */
export const MESSAGE_BYTES_MAX = KEYSPACE_REQUEST_BYTES_MAX + 512 * 1024

/** By `grpc-encoding`. They run in this thread, so only one message expands at a time. */
const DECOMPRESSORS = new Map([
  ['gzip', gunzipSync],
  ['deflate', inflateSync],
])
export const ENCODINGS = ['identity', ...DECOMPRESSORS.keys()].join()

export class GrpcSplitter {
  /** The size of the message that is still incomplete, with its prefix. */
  pendingBytes = 0
  private pending: Buffer[] = []
  /** The size at which `pending` is worth joining: that of a prefix, or of the whole message. */
  private neededBytes = PREFIX_BYTES
  private readonly encoding: string

  constructor(encoding = 'identity') {
    this.encoding = encoding
  }

  /** Passes on each message that the chunk completes. Throws an EtcdError at one that it refuses. */
  push(chunk: Buffer, receiver: { onMessage(message: Buffer, isCompressed: boolean): void }): void {
    let bytes = chunk
    if (this.pendingBytes > 0) {
      this.pending.push(chunk)
      this.pendingBytes += chunk.length
      if (this.pendingBytes < this.neededBytes) return
      bytes = Buffer.concat(this.pending)
      this.pending = []
    }
    for (let start = 0; ; start += this.neededBytes) {
      this.pendingBytes = bytes.length - start
      this.neededBytes = PREFIX_BYTES
      if (this.pendingBytes >= PREFIX_BYTES) this.neededBytes += lengthAt(bytes, start)
      if (this.pendingBytes < this.neededBytes) {
        if (this.pendingBytes > 0) this.pending.push(bytes.subarray(start))
        return
      }
      const message = bytes.subarray(start + PREFIX_BYTES, start + this.neededBytes)
      receiver.onMessage(message, bytes[start] !== 0)
    }
  }

  /** Lets go of the incomplete message. Nothing may be pushed afterwards. */
  drop(): void {
    this.pending = []
  }

  decompressed(message: Buffer): Buffer {
    const decompress = DECOMPRESSORS.get(this.encoding)
    if (decompress === undefined) {
      const code = this.encoding === 'identity' ? 'internal' : 'unimplemented'
      throw new EtcdError(code, 'grpc: a compressed message needs the encoding gzip or deflate')
    }
    try {
      return decompress(message, { maxOutputLength: MESSAGE_BYTES_MAX })
    } catch (error) {
      if (!(error instanceof RangeError))
        throw new EtcdError('internal', 'grpc: failed to decompress the received message')
      const text = `grpc: received message after decompression larger than max (${MESSAGE_BYTES_MAX})`
      throw new EtcdError('resourceExhausted', text)
    }
  }
}

function lengthAt(bytes: Buffer, start: number): number {
  const length = bytes.readUInt32BE(start + 1)
  if (length <= MESSAGE_BYTES_MAX) return length
  const text = `grpc: received message larger than max (${length} vs. ${MESSAGE_BYTES_MAX})`
  throw new EtcdError('resourceExhausted', text)
}
