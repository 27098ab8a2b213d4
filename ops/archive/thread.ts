// The messages between the archive's main thread and its writer and reader threads. The main thread
// only handles HTTP, so neither a large batch nor a long search delays other requests.

import type { Worker } from 'node:worker_threads'
import { startThread } from '../../server/storage/threads.ts'
import type { Evidence } from './audit/evidence.ts'
import type { FeedCursor, FeedPage } from './copies/page.ts'
import type { HistoryUsage } from './history/history-store.ts'
import type { HistoryQuery } from './history/lookup.ts'
import type { ArchiveQuery } from './query.ts'
import type { ReadableSegment } from './search.ts'
import type { Bounds, SegmentView, Stored } from './segment-store.ts'
import type { Sender } from './sender.ts'

/**
 * The writer stores its decoded spans once it holds this many, since a small request can decode to
 * many spans. The last request decoded may take it over the limit.
 */
export const HELD_SPANS_MAX = 20_000

/** An undecoded body of POST /v1/traces or, with the encoding `writes`, for the history of keys. */
export type Delivery = {
  readonly id: number
  readonly encoding: 'json' | 'protobuf' | 'writes'
  readonly isGzip: boolean
  /** Whether the batch came with the peer token. The audit trusts only such spans. */
  readonly isFromNode?: boolean
  /** The sender, unless the batch came with the peer token. */
  readonly sender?: Sender | undefined
  readonly body: Uint8Array
}

export type DeliveryResult =
  /** The batch is written. `rejected` includes its malformed spans, and `reason` says why. */
  | ({ readonly type: 'stored'; readonly reason: string; readonly hasRare?: boolean } & Stored)
  | { readonly type: 'bad'; readonly isTooLarge: boolean; readonly reason: string }
  | { readonly type: 'noRoom' }

export type WriterData = Bounds & {
  readonly folder: string
  readonly sync: 'normal' | 'full'
  /** The largest request, after decompression. */
  readonly bodyBytesMax?: number
}

export type ToWriter =
  | { readonly type: 'store'; readonly delivery: Delivery }
  | { readonly type: 'copy'; readonly id: number; readonly page: FeedPage }
  | { readonly type: 'close' }

export type FromWriter =
  | { readonly type: 'segments'; readonly segments: readonly SegmentView[] }
  | {
      readonly type: 'results'
      readonly results: readonly { readonly id: number; readonly result: DeliveryResult }[]
      readonly segments: readonly SegmentView[]
      /** The duration of the write transaction. */
      readonly seconds: number
    }
  | { readonly type: 'evidence'; readonly evidence: readonly Evidence[] }
  | { readonly type: 'writesStored'; readonly id: number; readonly result: DeliveryResult }
  | { readonly type: 'history'; readonly usage: HistoryUsage }
  | { readonly type: 'note'; readonly text: string }
  | { readonly type: 'closed' }

export type ReaderQuery =
  | ArchiveQuery
  | ({ readonly type: 'keyHistory' } & HistoryQuery)
  | { readonly type: 'feed'; readonly after: FeedCursor }

export type ToReader =
  | { readonly type: 'segments'; readonly segments: readonly ReadableSegment[] }
  | { readonly type: 'query'; readonly id: number; readonly query: ReaderQuery }
  | { readonly type: 'close' }

export type FromReader =
  /** `json` is null if the requested item does not exist. */
  | { readonly type: 'answer'; readonly id: number; readonly json: string | null }
  | { readonly type: 'failed'; readonly id: number; readonly reason: string }

/** Starts the built file, or the TypeScript file when running from source. */
export function startWorker(name: 'writer-thread' | 'reader-thread', workerData: unknown): Worker {
  const extension = import.meta.url.endsWith('.ts') ? 'ts' : 'js'
  return startThread(new URL(`${name}.${extension}`, import.meta.url), { workerData })
}
