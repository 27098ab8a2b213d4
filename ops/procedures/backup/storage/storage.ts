// What backups need from the place that holds them: a file system or a bucket. The rules for
// replacing, pruning and choosing backups are written once, against this interface.

import type { Cut } from '../records.ts'
import type { Retry, Sink } from '../sink.ts'

/** `modifiedAt` is in ms since 1970, by the storage's clock. */
export type FileInfo = { readonly bytes: number; readonly modifiedAt: number }

/** A file or a subfolder. Only a bucket lists sizes. */
export type Entry = { readonly name: string; readonly bytes?: number }

export type Supervision = {
  /** Ends all waits for the storage. */
  readonly signal: AbortSignal
  readonly onWarning: (text: string) => void
  /** Reports each failed attempt of a request that has been kept waiting, and is retried. */
  readonly onObstacle?: (error: Error) => void
}

/** `pathOf` gives the place of the file's bytes, once the file is committed. */
export type ChainSink = Sink & { pathOf(cut: Cut): string }

/** The folder of a chain that is being written. A `*.partial` file there names the writer. */
export type OpenChain = {
  create(sequence: number): Promise<ChainSink>
  /** Never rejects. */
  close(): Promise<void>
}

export type Storage = {
  /** How often a continuous backup lists its whole folder to find outdated chains. */
  readonly pruneEveryMs: number
  /** The clock that dates the files; ms since 1970. */
  now(): number
  /** Rejects if files whose paths begin with `prefix` have no place here. */
  prepareWrites(prefix: string, supervision: Supervision): Promise<void>
  /** Whether a step that has failed with this error may succeed later, in the same process. */
  mayPass(error: unknown): boolean

  join(folder: string, name: string): string
  /** Follows symbolic links. */
  resolve(path: string): string
  isFolder(path: string): Promise<boolean>
  /** Null unless the path is a regular file. */
  stat(path: string): Promise<FileInfo | null>
  /** The folder's entries, in any order. */
  list(folder: string): Promise<readonly Entry[]>
  /** Throws an error with the code ENOENT if the file is missing. */
  read(path: string): AsyncIterable<Uint8Array>

  /** Opens a file that replaces the one at `path` when it is committed. */
  create(path: string, signal?: AbortSignal): Promise<Sink>
  openChain(path: string, retry: Retry): OpenChain
  /** Makes the file available under an unused name, where it outlives its replacement. */
  keep(file: { readonly from: string; readonly to: string }): Promise<void>

  /** Deletes files of one folder, the earlier ones first. A missing file is no error. */
  remove(paths: readonly string[]): Promise<void>
  /** Deletes a `*.partial` file, with the unfinished data that it stands for. */
  removePartial(path: string): Promise<void>
  removeIfEmpty(folder: string): Promise<void>
}
