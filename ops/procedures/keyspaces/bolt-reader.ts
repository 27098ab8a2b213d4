// Reads a bbolt database (server/etcd/snapshot/format.ts), and trusts none of it. A walk reads no more
// pages than the file has, so neither a cycle nor a wrong size costs more than the file.

import {
  BUCKET_BYTES,
  beginsAsBolt,
  ELEMENT_BYTES,
  FORMAT_VERSION,
  HEADER_BYTES,
  IS_BUCKET,
  META,
  metaChecksum,
  PAGE_TYPES,
} from '../../../server/etcd/snapshot/format.ts'

export type Bytes = { readonly size: number; read(offset: number, length: number): Buffer }
/** `offset` is that of the value in the file. */
export type BoltEntry = {
  readonly key: Buffer
  readonly value: Buffer
  readonly offset: number
  readonly isBucket: boolean
}

type Node = { readonly bytes: Buffer; readonly offset: number }
/** One pass over a tree, and the last key that it has found. */
type Walk = { pagesLeft: number; last: Buffer | null }

/** Its message goes on after the file's name. */
export class BadFile extends Error {
  override readonly name = 'BadFile'
}

const PAGE_BYTES_MIN = 512
const DEPTH_MAX = 64

export class BoltReader {
  readonly pageBytes: number
  readonly pages: number
  private readonly file: Bytes
  private readonly root: number

  constructor(file: Bytes) {
    this.file = file
    const first = this.readMeta(0)
    this.pageBytes = first.readUInt32LE(META.pageBytes)
    if (this.pageBytes < PAGE_BYTES_MIN) throw damaged('its page size is impossible')
    const second = this.readMeta(this.pageBytes)
    const isNewer = numberAt(second, META.transaction) > numberAt(first, META.transaction)
    const meta = isNewer ? second : first
    this.pages = numberAt(meta, META.pages)
    this.root = numberAt(meta, META.root)
    if (file.size < this.pages * this.pageBytes)
      throw truncated(`it has ${file.size} of ${this.pages * this.pageBytes} bytes`)
  }

  /** The bucket's entries in the order of their keys; null if there is no such bucket. */
  bucket(name: string): Iterable<BoltEntry> | null {
    const wanted = Buffer.from(name)
    const found = this.tree(this.root).find(({ key }) => key.equals(wanted))
    if (found === undefined) return null
    const { value, offset, isBucket } = found
    if (!isBucket || value.length < BUCKET_BYTES) throw damaged(`${name} is no bucket`)
    const root = numberAt(value, 0)
    if (root !== 0) return this.tree(root)
    const inline = { bytes: value.subarray(BUCKET_BYTES), offset: offset + BUCKET_BYTES }
    return this.entries(inline, { pagesLeft: 0, last: null }, 0)
  }

  private readMeta(offset: number): Buffer {
    const { file } = this
    if (file.size < offset + META.end) throw truncated('it ends within its first pages')
    const page = file.read(offset, META.end)
    if (!beginsAsBolt(page) || page.readBigUInt64LE(META.checksum) !== metaChecksum(page))
      throw damaged('a meta page does not match its checksum')
    const version = page.readUInt32LE(META.version)
    if (version === FORMAT_VERSION) return page
    throw new BadFile(`has bbolt's format ${version}, and only ${FORMAT_VERSION} is known`)
  }

  private *tree(root: number): Generator<BoltEntry> {
    const walk = { pagesLeft: this.pages, last: null }
    yield* this.entries(this.readNode(root, walk), walk, 0)
  }

  private readNode(id: number, walk: Walk): Node {
    const { file, pageBytes, pages } = this
    if (id >= pages) throw damaged(`it names page ${id} of ${pages}`)
    const offset = id * pageBytes
    const first = file.read(offset, pageBytes)
    const count = 1 + first.readUInt32LE(12)
    if (numberAt(first, 0) !== id || id + count > pages) throw damaged(`page ${id} is invalid`)
    walk.pagesLeft -= count
    if (walk.pagesLeft < 0) throw damaged('its pages form no tree')
    return { bytes: count === 1 ? first : file.read(offset, count * pageBytes), offset }
  }

  private *entries({ bytes, offset }: Node, walk: Walk, depth: number): Generator<BoltEntry> {
    const invalid = (): BadFile => damaged(`page ${Math.floor(offset / this.pageBytes)} is invalid`)
    if (bytes.length < HEADER_BYTES || depth === DEPTH_MAX) throw invalid()
    const type = bytes.readUInt16LE(8)
    const elementsEnd = HEADER_BYTES + ELEMENT_BYTES * bytes.readUInt16LE(10)
    const isLeaf = type === PAGE_TYPES.leaf
    if ((!isLeaf && type !== PAGE_TYPES.branch) || elementsEnd > bytes.length) throw invalid()
    // bbolt leaves no gap before or between the keys, so a wrong count or size shows.
    let end = elementsEnd
    for (let at = HEADER_BYTES; at < elementsEnd; at += ELEMENT_BYTES) {
      const fields = isLeaf ? at + 4 : at
      if (at + bytes.readUInt32LE(fields) !== end) throw invalid()
      const keyAt = end
      const valueAt = keyAt + bytes.readUInt32LE(fields + 4)
      end = valueAt + (isLeaf ? bytes.readUInt32LE(at + 12) : 0)
      if (end > bytes.length) throw invalid()
      const key = bytes.subarray(keyAt, valueAt)
      if (walk.last !== null && key.compare(walk.last) <= 0) throw invalid()
      if (!isLeaf) {
        yield* this.entries(this.readNode(numberAt(bytes, at + 8), walk), walk, depth + 1)
        continue
      }
      walk.last = key
      const isBucket = (bytes.readUInt32LE(at) & IS_BUCKET) !== 0
      yield { key, value: bytes.subarray(valueAt, end), offset: offset + valueAt, isBucket }
    }
    if (end === HEADER_BYTES && (depth > 0 || !isLeaf)) throw invalid()
  }
}

export function damaged(cause: string): BadFile {
  return new BadFile(`is damaged: ${cause}`)
}

export function truncated(sign: string): BadFile {
  return new BadFile(`is truncated: ${sign}`)
}

function numberAt(bytes: Buffer, offset: number): number {
  return Number(bytes.readBigUInt64LE(offset))
}
