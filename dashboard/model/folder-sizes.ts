// Reads the sizes of the folders on one page of the key list, with the viewer's token.

import { REQUEST_TIMEOUT_MS } from '../../server/base/limits.ts'
import { readSizes, type Sizes } from '../../server/client/bulk/sizes.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import { type KeyAccess, nodesFor } from './key-client.ts'

export type FolderSizes = Sizes | { readonly problem: string }
type FolderPage = {
  readonly prefix: string
  readonly delimiter: string
  /** One or more, in byte order. */
  readonly folders: readonly string[]
}

export async function readFolderSizes(
  access: KeyAccess,
  { prefix, delimiter, folders }: FolderPage,
): Promise<FolderSizes> {
  const range = { from: folders[0] ?? '', to: endOf(folders.at(-1) ?? '') }
  const sources = {
    connections: access.connections,
    headers: { authorization: `Bearer ${access.token}` },
    timeoutMs: REQUEST_TIMEOUT_MS,
    nodes: async () => nodesFor(access),
    refresh: () => undefined,
  }
  try {
    return await readSizes({ prefix, delimiter, ...range, limit: folders.length }, sources)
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
