// Reserves disk space for a transaction before LMDB writes it, so that a full disk fails here,
// where the flush can be retried, and never in the middle of a commit. The file is extended with
// zeros, far enough for every page that the transaction can need. LMDB ignores the content of pages
// after its last one.

import fs from 'node:fs'
import { assert } from '../../base/assert.ts'
import { isOutOfRoom } from '../log/files.ts'
import type { Changes } from './change.ts'
import type { FileHead, LmdbFile, Tree } from './file.ts'

/** The size of a set of changes. */
type Extent = {
  readonly count: number
  /** The bytes of keys and values that share leaf pages, including LMDB's overhead per entry. */
  readonly sharedBytes: number
  /** The overflow pages of large values. */
  readonly overflowPages: number
}

const STATS = {
  entries: 'entryCount',
  depth: 'treeDepth',
  branchPages: 'treeBranchPageCount',
  leafPages: 'treeLeafPageCount',
  overflowPages: 'overflowPages',
  lastPage: 'lastPageNumber',
  pageBytes: 'pageSize',
}
/**
 * An entry above about half a page moves its value to overflow pages. The exact threshold is
 * LMDB's, so an entry whose share of a page lies between these two bounds is counted both ways.
 */
const SHARED_PAGE_MAX = 0.54
const OWN_PAGE_MIN = 0.43
/** An upper bound on LMDB's overhead per entry. */
const ENTRY_BYTES = 24
/** A lower bound on how many page numbers fit into one page of LMDB's free list. */
const FREED_PER_PAGE = 400
const SPARE_PAGES = 16
const HEAD_PAGES = 2
const PAGE_HEAD_BYTES = 32
/** An upper bound on a tree's depth. */
const DEPTH_MAX = 32
/** Short keys give a tree at most this depth, and so few upper pages that the margins cover them. */
const SHALLOW_DEPTH = 4
const ZEROS = Buffer.alloc(1024 * 1024)
/**
 * The most zeros written between two syncs. A file's first large flush reserves a dozen times its
 * own size, and syncing all that with the commit would stall the log. The bound exceeds what one
 * transaction of an incoming snapshot reserves, so those zeros are overwritten before they reach
 * the disk.
 */
const UNSYNCED_BYTES = 3 * 1024 * 1024

function extentOf(flush: readonly Changes[], pageBytes: number): Extent {
  let count = 0
  let sharedBytes = 0
  let overflowPages = 0
  for (const { keys, lengthAt } of flush) {
    count += keys.length
    for (let index = 0; index < keys.length; index++) {
      const length = lengthAt(index)
      const entry = ENTRY_BYTES + (keys[index]?.length ?? 0) + length
      sharedBytes += sharedBytesOf(entry, length, pageBytes)
      overflowPages += overflowPagesOf(entry, length, pageBytes)
    }
  }
  return { count, sharedBytes, overflowPages }
}

function sharedBytesOf(entry: number, value: number, pageBytes: number): number {
  return entry > SHARED_PAGE_MAX * pageBytes ? entry - value : entry
}

function overflowPagesOf(entry: number, value: number, pageBytes: number): number {
  return entry > OWN_PAGE_MIN * pageBytes ? Math.ceil((value + ENTRY_BYTES) / pageBytes) : 0
}

/** The new pages that appending these changes needs (append.ts). */
function appendedPages({ keys, lengthAt }: Changes, pageBytes: number): number {
  let leaves = 0
  let overflowPages = 0
  let freeInLeaf = 0
  let longest = 0
  for (const [index, key] of keys.entries()) {
    const length = lengthAt(index)
    const entry = ENTRY_BYTES + key.length + length
    const shared = sharedBytesOf(entry, length, pageBytes)
    if (shared > freeInLeaf) {
      leaves += 1
      freeInLeaf = pageBytes - PAGE_HEAD_BYTES
    }
    freeInLeaf -= shared
    overflowPages += overflowPagesOf(entry, length, pageBytes)
    longest = Math.max(longest, key.length)
  }
  // Each leaf has one key in a branch page, which may be half full. All higher levels together are
  // no larger than that level.
  const branches = Math.ceil((4 * leaves * (ENTRY_BYTES + longest)) / pageBytes)
  return leaves + branches + overflowPages
}

/** An open data file that can be extended. */
export class FileReserve {
  private readonly file: LmdbFile
  private readonly fd: number

  constructor(file: LmdbFile, path: string) {
    this.file = file
    this.fd = fs.openSync(path, 'r+')
  }

  /**
   * Reserves space for these changes as one transaction. Returns false, and reserves nothing, if
   * the disk is full.
   */
  reserve(flush: readonly Changes[], marginBytes = 0): boolean {
    const { lastPage, treePages, branchPages, depth, pageBytes } = pagesOf(this.file)
    const changes = extentOf(flush, pageBytes)
    // A page is copied when an entry in it changes, and may be split in two halves.
    const split = Math.ceil((2 * changes.sharedBytes) / pageBytes)
    // Long keys make a deep tree, in which each change copies a path of its own.
    const paths = Math.min(changes.count * Math.max(0, depth - SHALLOW_DEPTH), branchPages)
    const copied = Math.min(2 * changes.count + paths, treePages)
    const freed = (copied + changes.overflowPages + lastPage) / FREED_PER_PAGE
    const pages = copied + 2 * split + changes.overflowPages + Math.ceil(freed) + SPARE_PAGES
    return this.lengthenTo((lastPage + 1 + pages) * pageBytes + marginBytes)
  }

  /**
   * Like `reserve`, for changes that are appended after a tree's last key. The estimate is tighter,
   * because surplus zeros would reach the disk and their pages would be written twice.
   */
  reserveForAppend(changes: Changes): boolean {
    const { lastPage, treePages, overflowPages, pageBytes } = pagesOf(this.file)
    const free = (lastPage - treePages - overflowPages) / FREED_PER_PAGE
    const pages = appendedPages(changes, pageBytes) + DEPTH_MAX + Math.ceil(free) + SPARE_PAGES
    return this.lengthenTo((lastPage + 1 + pages) * pageBytes)
  }

  /**
   * Keeps this many bytes allocated after the last page, or as many as the disk has, so that other
   * programs cannot take them.
   */
  setTail(bytes: number): void {
    const { lastPage, pageBytes } = pagesOf(this.file)
    const wanted = withFreeList((lastPage + 1) * pageBytes) + bytes
    let { size } = fs.fstatSync(this.fd)
    if (size > wanted) fs.ftruncateSync(this.fd, wanted)
    while (size < wanted && this.lengthenTo(size + ZEROS.length)) size += ZEROS.length
  }

  /** The meta pages and the length of the last commit, for image.ts. */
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
      for (let at = size, synced = size; at < bytes;) {
        if (at - synced >= UNSYNCED_BYTES) {
          fs.fdatasyncSync(this.fd)
          synced = at
        }
        at += fs.writeSync(this.fd, ZEROS, 0, Math.min(ZEROS.length, bytes - at), at)
      }
      return true
    } catch (error) {
      if (!isOutOfRoom(error)) throw error
      fs.ftruncateSync(this.fd, size) // give the space back to the log and other programs
      return false
    }
  }
}

/**
 * The file's highest used page number, and the pages of its trees and overflow values. The page
 * size is that of the machine that created the file.
 */
export function pagesOf({ root, meta, states, runs }: LmdbFile): {
  readonly lastPage: number
  readonly treePages: number
  readonly branchPages: number
  /** The depth of the deepest tree. */
  readonly depth: number
  readonly overflowPages: number
  readonly pageBytes: number
} {
  const stats = [root, meta, ...states, ...runs].map(statsOf)
  const treePages = stats.reduce((sum, tree) => sum + tree.branchPages + tree.leafPages, 0)
  const overflowPages = stats.reduce((sum, tree) => sum + tree.overflowPages, 0)
  const { lastPage = 0, pageBytes = 0 } = stats[0] ?? {}
  const branchPages = stats.reduce((sum, tree) => sum + tree.branchPages, 0)
  const depth = Math.max(...stats.map(tree => tree.depth))
  return { lastPage, treePages, branchPages, depth, overflowPages, pageBytes }
}

/** A breakdown of the space that a store takes. */
export type StoreSpace = {
  /** The bytes up to the highest used page. */
  readonly fileBytes: number
  /** The bytes of the pages that are in use now. */
  readonly usedBytes: number
  /** The bytes that are allocated after the last page, and available to flushes. */
  readonly tailBytes: number
  /** The bytes of changes in sorted runs, which are not yet merged into the tree (runs.ts). */
  readonly runBytes: number
  /** The bytes of unflushed changes in memory. */
  readonly layerBytes: number
}

export function spaceOf(file: LmdbFile, path: string): Omit<StoreSpace, 'layerBytes'> {
  const { lastPage, treePages, overflowPages, pageBytes } = pagesOf(file)
  const fileBytes = (lastPage + 1) * pageBytes
  const runPages = file.runs
    .map(statsOf)
    .reduce((sum, run) => sum + run.leafPages + run.overflowPages, 0)
  return {
    fileBytes,
    usedBytes: (treePages + overflowPages) * pageBytes,
    tailBytes: Math.max(0, fs.statSync(path).size - withFreeList(fileBytes)),
    runBytes: runPages * pageBytes,
  }
}

/** Adds the space that every commit reserves for rewriting the whole list of free pages. */
function withFreeList(fileBytes: number): number {
  return fileBytes + Math.ceil(fileBytes / FREED_PER_PAGE)
}

/** LMDB's statistics of one tree. `lastPage` refers to the whole file. */
export function statsOf(tree: Pick<Tree, 'getStats'>): Record<keyof typeof STATS, number> {
  const stats: Readonly<Record<string, unknown>> = { ...tree.getStats() }
  const numbers = {
    entries: 0,
    depth: 0,
    branchPages: 0,
    leafPages: 0,
    overflowPages: 0,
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
