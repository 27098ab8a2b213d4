// Writes a bbolt database (format.ts) from front to back, from keys that arrive in their order. Each
// node follows its children, so only one node of each level is in memory.

import {
  BUCKET_BYTES,
  ELEMENT_BYTES,
  FORMAT_VERSION,
  HEADER_BYTES,
  IS_BUCKET,
  MAGIC,
  META,
  metaChecksum,
  PAGE_TYPES,
} from './format.ts'

type Item = { readonly key: Uint8Array; readonly value: Uint8Array }
type Child = { readonly key: Uint8Array; readonly page: number }

/** What the meta pages state. It is known only once all else is written. */
export type Layout = { readonly root: number; readonly pages: number }
export type NodeSizes = { readonly leafBytes: number; readonly children: number }

export const PAGE_BYTES = 4096
const META_PAGES = 2
/** A leaf of several pages wastes little of its last one. bbolt splits it at its first change. */
const NODE_SIZES: NodeSizes = { leafBytes: 64 * 1024, children: 96 }
/** bbolt panics at a deletion below a branch that has fewer. */
const CHILDREN_MIN = 2
/** bbolt then finds the free pages itself, as it does for etcd's own files. */
const NO_FREELIST = 2n ** 64n - 1n
const NOTHING = new Uint8Array(0)

export class BoltWriter {
  /** Null only counts the pages. */
  private readonly onPages: ((pages: Buffer) => void) | null
  private readonly sizes: NodeSizes
  private readonly buckets: Item[] = []
  private pages = META_PAGES
  private leaf: Item[] = []
  private leafBytes = 0
  /** The nodes of each level that have no parent yet, from the leaves up. */
  private levels: Child[][] = []

  constructor(onPages: BoltWriter['onPages'], sizes = NODE_SIZES) {
    this.onPages = onPages
    this.sizes = sizes
  }

  add(key: Uint8Array, value: Uint8Array): void {
    this.leaf.push({ key, value })
    this.leafBytes += ELEMENT_BYTES + key.length + value.length
    if (this.leafBytes >= this.sizes.leafBytes) this.endLeaf()
  }

  /** Makes a bucket of what was added since the last one. */
  endBucket(name: string): void {
    if (this.leaf.length > 0 || this.levels.length === 0) this.endLeaf()
    for (const [level, orphans] of this.levels.entries())
      if (orphans.length >= CHILDREN_MIN) this.addNode(level + 1, this.writeNode(orphans))
    const value = Buffer.alloc(BUCKET_BYTES)
    value.writeBigUInt64LE(BigInt(this.levels.at(-1)?.[0]?.page ?? 0))
    this.buckets.push({ key: Buffer.from(name), value })
    this.levels = []
  }

  end(): Layout {
    const buckets = this.buckets.toSorted((one, other) => Buffer.compare(one.key, other.key))
    return { root: this.writeNode(buckets, IS_BUCKET).page, pages: this.pages }
  }

  private endLeaf(): void {
    this.addNode(0, this.writeNode(this.leaf))
    this.leaf = []
    this.leafBytes = 0
  }

  private addNode(level: number, node: Child): void {
    const { children } = this.sizes
    const orphans = this.levels[level] ?? []
    this.levels[level] = orphans
    if (orphans.push(node) === children + CHILDREN_MIN)
      this.addNode(level + 1, this.writeNode(orphans.splice(0, children)))
  }

  private writeNode(elements: readonly (Item | Child)[], flags = 0): Child {
    let bytes = HEADER_BYTES
    for (const one of elements)
      bytes += ELEMENT_BYTES + one.key.length + ('value' in one ? one.value.length : 0)
    const page = this.pages
    const count = Math.ceil(bytes / PAGE_BYTES)
    this.pages += count
    this.onPages?.(encodeNode(elements, { page, count, flags }))
    return { key: elements[0]?.key ?? NOTHING, page }
  }
}

export function metaPages({ root, pages }: Layout): Buffer {
  const both = Buffer.alloc(META_PAGES * PAGE_BYTES)
  for (let id = 0; id < META_PAGES; id++) {
    const page = both.subarray(id * PAGE_BYTES)
    page.writeBigUInt64LE(BigInt(id))
    page.writeUInt16LE(PAGE_TYPES.meta, 8)
    page.writeUInt32LE(MAGIC, META.magic)
    page.writeUInt32LE(FORMAT_VERSION, META.version)
    page.writeUInt32LE(PAGE_BYTES, META.pageBytes)
    page.writeBigUInt64LE(BigInt(root), META.root)
    page.writeBigUInt64LE(NO_FREELIST, META.freelist)
    page.writeBigUInt64LE(BigInt(pages), META.pages)
    page.writeBigUInt64LE(BigInt(id), META.transaction)
    page.writeBigUInt64LE(metaChecksum(page), META.checksum)
  }
  return both
}

function encodeNode(
  elements: readonly (Item | Child)[],
  { page, count, flags }: Readonly<Record<'page' | 'count' | 'flags', number>>,
): Buffer {
  const node = Buffer.alloc(count * PAGE_BYTES)
  node.writeBigUInt64LE(BigInt(page))
  node.writeUInt16LE(elements.some(one => 'page' in one) ? PAGE_TYPES.branch : PAGE_TYPES.leaf, 8)
  node.writeUInt16LE(elements.length, 10)
  node.writeUInt32LE(count - 1, 12)
  let at = HEADER_BYTES
  let end = at + ELEMENT_BYTES * elements.length
  for (const one of elements) {
    const offset = end - at
    const { key } = one
    node.set(key, end)
    end += key.length
    if ('page' in one) {
      for (const field of [offset, key.length]) at = node.writeUInt32LE(field, at)
      at = node.writeBigUInt64LE(BigInt(one.page), at)
      continue
    }
    for (const field of [flags, offset, key.length, one.value.length])
      at = node.writeUInt32LE(field, at)
    node.set(one.value, end)
    end += one.value.length
  }
  return node
}
