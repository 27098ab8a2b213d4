// Room for a round, made before LMDB writes. A write of LMDB that the disk refuses overruns a buffer of
// the package (mdb.c prints its message into 100 bytes) and ends the process sooner or later; so the
// file is lengthened here first, by zeros, far enough for any page that the round can need. LMDB uses
// pages beyond its last one whatever is in them.

import fs from 'node:fs'
import { assert } from '../../base/assert.ts'
import { isOutOfRoom } from '../log/files.ts'
import type { Changes } from './change.ts'
import type { FileHead, LmdbFile, Tree } from './file.ts'

/** What changes, as far as it takes room. */
type Extent = {
  readonly count: number
  /** Of keys and values that share pages, with what LMDB keeps beside them. */
  readonly sharedBytes: number
  /** Pages of values that have their own. */
  readonly ownPages: number
}

const STATS = {
  entries: 'entryCount',
  branchPages: 'treeBranchPageCount',
  leafPages: 'treeLeafPageCount',
  ownPages: 'overflowPages',
  lastPage: 'lastPageNumber',
  pageBytes: 'pageSize',
}
/** An entry of more than about half a page has its value in pages of its own: both count near there. */
const SHARED_PAGE_MAX = 0.54
const OWN_PAGE_MIN = 0.43
const ENTRY_BYTES = 24
/** Page numbers in one page of LMDB's list of free pages, fewer than there can be in the smallest. */
const FREED_PER_PAGE = 400
const SPARE_PAGES = 16
const HEAD_PAGES = 2
const PAGE_HEAD_BYTES = 32
/** From a tree's root to a leaf. */
const DEPTH_MAX = 32
const ZEROS = Buffer.alloc(1024 * 1024)
/**
 * The first large round of a file needs a dozen times its size. Left to its commit, these zeros would stand before
 * the log's next sync all at once. More than a portion of a snapshot needs, whose zeros never reach the disk.
 */
const UNSYNCED_BYTES = 3 * 1024 * 1024

function extentOf(round: readonly Changes[], pageBytes: number): Extent {
  let count = 0
  let sharedBytes = 0
  let ownPages = 0
  for (const { keys, lengthAt } of round) {
    count += keys.length
    for (let index = 0; index < keys.length; index++) {
      const length = lengthAt(index)
      const entry = ENTRY_BYTES + (keys[index]?.length ?? 0) + length
      sharedBytes += sharedBytesOf(entry, length, pageBytes)
      ownPages += ownPagesOf(entry, length, pageBytes)
    }
  }
  return { count, sharedBytes, ownPages }
}

function sharedBytesOf(entry: number, value: number, pageBytes: number): number {
  return entry > SHARED_PAGE_MAX * pageBytes ? entry - value : entry
}

function ownPagesOf(entry: number, value: number, pageBytes: number): number {
  return entry > OWN_PAGE_MIN * pageBytes ? Math.ceil((value + ENTRY_BYTES) / pageBytes) : 0
}

/** The new pages of changes that are appended (append.ts). */
function appendedPages({ keys, lengthAt }: Changes, pageBytes: number): number {
  let leaves = 0
  let ownPages = 0
  let left = 0
  let longest = 0
  for (const [index, key] of keys.entries()) {
    const length = lengthAt(index)
    const entry = ENTRY_BYTES + key.length + length
    const shared = sharedBytesOf(entry, length, pageBytes)
    if (shared > left) {
      leaves += 1
      left = pageBytes - PAGE_HEAD_BYTES
    }
    left -= shared
    ownPages += ownPagesOf(entry, length, pageBytes)
    longest = Math.max(longest, key.length)
  }
  // Each leaf has a key in a branch, which may be half full, and all levels above have no more than that one.
  const branches = Math.ceil((4 * leaves * (ENTRY_BYTES + longest)) / pageBytes)
  return leaves + branches + ownPages
}

/** An open data file that can be lengthened. */
export class FileRoom {
  private readonly file: LmdbFile
  private readonly fd: number

  constructor(file: LmdbFile, path: string) {
    this.file = file
    this.fd = fs.openSync(path, 'r+')
  }

  /** Whether these changes, as one transaction, find room; if not, nothing is taken. */
  has(round: readonly Changes[], marginBytes = 0): boolean {
    const { lastPage, treePages, pageBytes } = pagesOf(this.file)
    const changes = extentOf(round, pageBytes)
    // A page is copied when an entry in it changes, and may be split in two halves.
    const split = Math.ceil((2 * changes.sharedBytes) / pageBytes)
    const copied = Math.min(2 * changes.count, treePages)
    const freed = (copied + changes.ownPages + lastPage) / FREED_PER_PAGE
    const pages = copied + 2 * split + changes.ownPages + Math.ceil(freed) + SPARE_PAGES
    return this.lengthenTo((lastPage + 1 + pages) * pageBytes + marginBytes)
  }

  /** The same for changes that are appended. Zeros that they leave over reach the disk, to be written once more. */
  hasBehindAll(changes: Changes): boolean {
    const { lastPage, treePages, ownPages, pageBytes } = pagesOf(this.file)
    const free = (lastPage - treePages - ownPages) / FREED_PER_PAGE
    const pages = appendedPages(changes, pageBytes) + DEPTH_MAX + Math.ceil(free) + SPARE_PAGES
    return this.lengthenTo((lastPage + 1 + pages) * pageBytes)
  }

  /** Leaves this many bytes behind the last page, or as many as the disk has. No other program can take them. */
  setTail(bytes: number): void {
    const { lastPage, pageBytes } = pagesOf(this.file)
    const wanted = withFreeList((lastPage + 1) * pageBytes) + bytes
    let { size } = fs.fstatSync(this.fd)
    if (size > wanted) fs.ftruncateSync(this.fd, wanted)
    while (size < wanted && this.lengthenTo(size + ZEROS.length)) size += ZEROS.length
  }

  /** For image.ts. */
  head(): FileHead {
    const { lastPage, pageBytes } = pagesOf(this.file)
    const head = new Uint8Array(HEAD_PAGES * pageBytes)
    const read = fs.readSync(this.fd, head, 0, head.length, 0)
    assert(read === head.length, 'a file has its head')
    return { head, bytes: Math.min((lastPage + 1) * pageBytes, fs.fstatSync(this.fd).size) }
  }

  close(): void {
    fs.closeSync(this.fd)
  }

  private lengthenTo(bytes: number): boolean {
    const { size } = fs.fstatSync(this.fd)
    try {
      for (let at = size, synced = size; at < bytes; ) {
        if (at - synced >= UNSYNCED_BYTES) {
          fs.fdatasyncSync(this.fd)
          synced = at
        }
        at += fs.writeSync(this.fd, ZEROS, 0, Math.min(ZEROS.length, bytes - at), at)
      }
      return true
    } catch (error) {
      if (!isOutOfRoom(error)) throw error
      fs.ftruncateSync(this.fd, size) // others may make better use of it
      return false
    }
  }
}

/**
 * The last page of the file that was ever used, and how many pages trees have, and their values. They are
 * as large as those of the machine that made the file.
 */
export function pagesOf({ root, meta, states, runs }: LmdbFile): {
  readonly lastPage: number
  readonly treePages: number
  readonly ownPages: number
  readonly pageBytes: number
} {
  const stats = [root, meta, ...states, ...runs].map(statsOf)
  const treePages = stats.reduce((sum, tree) => sum + tree.branchPages + tree.leafPages, 0)
  const ownPages = stats.reduce((sum, tree) => sum + tree.ownPages, 0)
  const { lastPage = 0, pageBytes = 0 } = stats[0] ?? {}
  return { lastPage, treePages, ownPages, pageBytes }
}

/** Where a store's bytes are. */
export type StoreSpace = {
  /** Up to the last page that was ever used, and those of them that are in use now. */
  readonly fileBytes: number
  readonly usedBytes: number
  /** Allocated behind the last page, and available to flushes. */
  readonly tailBytes: number
  /** Changes that are not in the tree yet: in runs, and in memory. */
  readonly runBytes: number
  readonly layerBytes: number
}

export function spaceOf(file: LmdbFile, path: string): Omit<StoreSpace, 'layerBytes'> {
  const { lastPage, treePages, ownPages, pageBytes } = pagesOf(file)
  const fileBytes = (lastPage + 1) * pageBytes
  const runPages = file.runs
    .map(statsOf)
    .reduce((sum, run) => sum + run.leafPages + run.ownPages, 0)
  return {
    fileBytes,
    usedBytes: (treePages + ownPages) * pageBytes,
    tailBytes: Math.max(0, fs.statSync(path).size - withFreeList(fileBytes)),
    runBytes: runPages * pageBytes,
  }
}

/** Every commit reserves space to rewrite the whole list of free pages. */
function withFreeList(fileBytes: number): number {
  return fileBytes + Math.ceil(fileBytes / FREED_PER_PAGE)
}

/** Of one tree of the file; `lastPage` is the file's. */
export function statsOf(tree: Pick<Tree, 'getStats'>): Record<keyof typeof STATS, number> {
  const stats: Readonly<Record<string, unknown>> = { ...tree.getStats() }
  const numbers = {
    entries: 0,
    branchPages: 0,
    leafPages: 0,
    ownPages: 0,
    lastPage: 0,
    pageBytes: 0,
  }
  for (const name of Object.keys(STATS) as (keyof typeof STATS)[]) {
    const value = stats[STATS[name]]
    if (typeof value !== 'number') throw new Error(`LMDB does not report ${STATS[name]}`)
    numbers[name] = value
  }
  return numbers
}
