// Encodes the rows that one command writes. Once they are many, they share buffers: a Buffer for each
// would cost a copy, and its object would outlive several garbage collections until the flush.

import { ByteWriter, type Slice, SPARE_BYTES } from '../../base/bytes.ts'
import { encode, type Form } from './form.ts'

/** A shared buffer is as large as the small rows before it, up to this size. */
const SHARED_BYTES_MAX = 64 * 1024

export class Packer {
  private writer: ByteWriter | null = null
  /** The bytes that are left in the writer's buffer. */
  private free = 0
  /** The size of the small rows so far. */
  private packed = 0

  /** `size` should be no less than the encoding's. */
  pack<T>(form: Form<T>, value: T, size: number): Slice {
    if (size > SPARE_BYTES) return wholeOf(encode(form, value, size))
    if (size > this.free && this.packed > SPARE_BYTES) {
      this.free = Math.min(this.packed, SHARED_BYTES_MAX)
      this.writer = new ByteWriter(this.free)
    }
    const { writer } = this
    if (writer === null) return this.counted(wholeOf(encode(form, value)))
    const start = writer.size
    form.write(writer, value)
    return this.counted(writer.sliceFrom(start))
  }

  private counted(row: Slice): Slice {
    this.packed += row.end - row.start
    this.free -= row.end - row.start
    return row
  }
}

export function wholeOf(source: Uint8Array): Slice {
  return { source, start: 0, end: source.length }
}
