// Reads the sizes of folders, with the viewer's token. Measuring may take the cluster
// seconds, so viewers with the same token share a measurement, and a slow one is kept for a minute.

import { readSizes, type Sizes, type SizesOptions } from '../../server/client/bulk/sizes.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import { type KeyAccess, listSourcesOf } from './key-client.ts'
import type { KeyList } from './key-listing.ts'

export type FolderSizes = Sizes | { readonly problem: string }
/** `sizes` is null unless the query asks for them, and the page has folders. */
export type SizedList = KeyList & { readonly sizes: FolderSizes | null; readonly isBySize?: true }

/** A measurement that takes longer is kept. A quicker one is repeated, and so is always current. */
const SLOW_MS = 1_000
const KEPT_MS = 60_000
const KEPT_MAX = 100
export const LARGEST_SHOWN = 50

export class FolderMeter {
  private readonly kept = new Map<string, Promise<FolderSizes>>()

  /** The sizes of the folders on one page of a list; null if it has none. */
  async of(access: KeyAccess, list: KeyList): Promise<FolderSizes | null> {
    const folders = list.keys.filter(({ isFolder }) => isFolder).map(({ key }) => key)
    if (folders.length === 0) return null
    if (list.reverse) folders.reverse()
    const options = {
      prefix: list.search?.type === 'start' ? list.search.prefix : list.prefix,
      delimiter: list.delimiter,
      from: folders[0] ?? '',
      to: endOf(folders.at(-1) ?? ''),
      limit: folders.length,
    }
    return this.shared(access, options)
  }

  /** Replaces the entries of a list by its largest folders. */
  async largest(access: KeyAccess, list: KeyList): Promise<SizedList> {
    const { prefix, delimiter } = list
    const sizes = await this.shared(access, { prefix, delimiter, limit: LARGEST_SHOWN })
    if ('problem' in sizes) return { ...list, sizes }
    const keys = sizes.folders.map(one => ({
      key: one.prefix,
      version: 0,
      ttlMs: null,
      isFolder: true as const,
    }))
    return { ...list, keys, after: '', next: null, sizes, isBySize: true }
  }

  private shared(access: KeyAccess, options: SizesOptions): Promise<FolderSizes> {
    const id = JSON.stringify([access.token, options])
    return this.kept.get(id) ?? this.keep(id, measure(access, options))
  }

  /** Call this after a change of many keys. */
  forget(): void {
    this.kept.clear()
  }

  private async keep(id: string, measuring: Promise<FolderSizes>): Promise<FolderSizes> {
    const startedAt = performance.now()
    const drop = () => this.kept.get(id) === measuring && this.kept.delete(id)
    if (this.kept.size < KEPT_MAX) this.kept.set(id, measuring)
    let isKept = false
    try {
      const sizes = await measuring
      isKept = !('problem' in sizes) && performance.now() - startedAt > SLOW_MS
      return sizes
    } finally {
      if (isKept) setTimeout(drop, KEPT_MS).unref()
      else drop()
    }
  }
}

export async function measure(access: KeyAccess, options: SizesOptions): Promise<FolderSizes> {
  try {
    return await readSizes(options, listSourcesOf(access))
  } catch (error) {
    if (!(error instanceof ShardglassError)) throw error
    return { problem: error.detail }
  }
}

/** The first text after all keys of a folder; '' if there is none. A bound must be valid UTF-8. */
function endOf(folder: string): string {
  const characters = [...folder.replace(/\u{10ffff}+$/u, '')]
  const last = characters.pop()?.codePointAt(0)
  if (last === undefined) return ''
  return characters.join('') + String.fromCodePoint(last === 0xd7ff ? 0xe000 : last + 1)
}
