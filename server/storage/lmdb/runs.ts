// Sorted runs, a small log-structured merge tree inside the LMDB file. In a large B-tree, scattered
// changes each copy a whole page. So a flush of such changes is sorted and appended as a *run* of
// page-sized blocks instead (block.ts). Reads try the newest run first and the tree last, guided by
// a hash index in memory (run-index.ts). Once the runs hold enough changes to share tree pages, the
// writer thread compacts them into the tree in small steps (merge.ts).
//
//   memory layer ── flush ──▶ run ── compaction ──▶ merged ── `forget` ──▶ blocks deleted
//        └───── flush of few or adjacent keys ────▶ tree
//
// This file defines the list of a state's runs and its encoding.

import { ByteReader, ByteWriter } from '../../base/bytes.ts'

/** A run occupies the blocks `[first, end)`, and holds `changes` puts and deletions. */
export type Run = { readonly first: number; readonly end: number; readonly changes: number }

/** A state's runs, oldest first, and the next block number. Numbers are never reused. */
export type RunList = { readonly runs: readonly Run[]; readonly next: number }

/** Reads a block by its number. The result may be a view that is valid only until the next read. */
export type ReadBlock = (block: number) => Buffer

export const NO_RUNS: RunList = { runs: [], next: 0 }

export function encodeRuns({ runs, next }: RunList): Buffer {
  const writer = new ByteWriter().uint(next)
  for (const { first, end, changes } of runs) writer.uint(first).uint(end).uint(changes)
  return writer.done()
}

export function decodeRuns(bytes: Uint8Array): RunList {
  const reader = new ByteReader(bytes)
  const next = reader.uint()
  const runs: Run[] = []
  while (reader.remaining > 0) {
    runs.push({ first: reader.uint(), end: reader.uint(), changes: reader.uint() })
  }
  return { runs, next }
}
