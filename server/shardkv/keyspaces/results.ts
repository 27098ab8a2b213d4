// The results of calls on a keyspace (calls.ts), and their encoding in replies and sessions.

import type { ByteString } from '../../base/bytes.ts'
import {
  boundForm,
  type Cursor,
  cursorForm,
  LOAD_PURPOSES,
  type LoadPurpose,
  type Position,
  type Progress,
  positionForm,
  progressForm,
} from './calls.ts'
import * as form from './form.ts'
import type { Limits } from './limits.ts'

/** A key as of one change. A deletion has version 0, and only `key` and `modRevision`. */
export type Entry = {
  readonly key: ByteString
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  readonly lease: bigint
}

/** A part of a scan. The rest is read at `revision`, from `next` on. */
export type Page = {
  readonly revision: number
  readonly entries: readonly Entry[]
  /** The keys that this page has passed, whatever the filter. */
  readonly count: number
  readonly next: Cursor | null
}

/** What one operation of a transaction did. */
export type Outcome =
  /**
   * `page`: what a scan has read, or what a put or delete has replaced if that was wanted. In a
   * suspended transaction each delete has one, which counts its keys in place of `deleted`.
   */
  | {
      readonly type: 'op'
      /** The keyspace's revision right after the operation. */
      readonly revision: number
      readonly page: Page | null
      readonly deleted: number
    }
  | { readonly type: 'txn'; readonly isMet: boolean; readonly outcomes: readonly Outcome[] }

/** `previous` is the key as it was before the change's revision. */
export type Change = { readonly entry: Entry; readonly previous: Entry | null }

/** Key history knows the change's writer by `shardVersion`. */
export type PastChange = {
  readonly entry: Entry
  readonly sub: number
  readonly shardVersion: number
  /** Set if a load wrote it. The key then has a past elsewhere, whatever its version. */
  readonly load: LoadPurpose | null
}

/** A key, or with a null `revision` a folder of keys. */
export type FolderEntry = { readonly key: ByteString; readonly revision: number | null }

export const FAILURES = [
  'missing',
  'compacted',
  'future',
  'keyNotFound',
  'leaseNotFound',
  'leaseExists',
  'noSpace',
  'tooMuchWork',
  'malformed',
  ...LOAD_PURPOSES,
  'notEmpty',
  'superseded',
  'denied',
] as const
export type Failure = (typeof FAILURES)[number]

export type Status = {
  readonly revision: number
  /** A watch may begin at this revision or later; −1 if nothing was compacted. */
  readonly compacted: number
  readonly keys: number
  readonly leases: number
  /** The size of all rows, and so with the history. */
  readonly bytes: number
  readonly quota: number
  /** 0: the history is kept until a client compacts it. */
  readonly retentionMs: number
  /** A large delete is being written, and will take the next revision. */
  readonly isDeleting: boolean
  /** Compacted history has yet to be deleted. */
  readonly isSweeping: boolean
  /** Why clients are refused; null unless a load has begun. */
  readonly loading: LoadPurpose | null
  /** Absent below cluster version 7, where LEAST_LIMITS apply. */
  readonly limits?: Limits | undefined
  /** History is kept beyond the retention up to this size. Absent if the retention was set. */
  readonly historyBytesMax?: number | undefined
}

export type Result =
  /** The call did not run, since its step had done enough. Send it again in a new batch. */
  | { readonly type: 'again' }
  /** The call changed nothing. `compacted` is as in `Status`. */
  | { readonly type: 'failed'; readonly failure: Failure; readonly compacted: number }
  /** With `isDeleting`, the call has taken effect once the revision after `revision` is written. */
  | {
      readonly type: 'done'
      readonly revision: number
      readonly isDeleting: boolean
      /** Null unless the call is a transaction. */
      readonly outcome: Outcome | null
      /** The transaction has not run, since its comparisons go on. Send it again with this. */
      readonly progress?: Progress | undefined
    }
  /** `seconds` is the granted TTL; 0 if there is no such lease. */
  | {
      readonly type: 'lease'
      readonly revision: number
      readonly seconds: number
      readonly remainingMs: number
      readonly keys: readonly ByteString[]
      readonly next: ByteString | null
    }
  | {
      readonly type: 'leases'
      readonly revision: number
      /** In the order of their ids. */
      readonly leases: readonly bigint[]
      /** When each falls due, in ms of the shard's clock. */
      readonly dueAt: readonly number[]
      readonly next: bigint | null
      /** Their TTLs, if the call asked. */
      readonly seconds?: readonly number[] | undefined
    }
  /** `deleted` answers the call's `deletedAt`. */
  | (Status & { readonly type: 'status'; readonly deleted?: number | undefined })
  /** All changes before `next` that the span has. That may be in the middle of a revision. */
  | {
      readonly type: 'changes'
      readonly revision: number
      readonly changes: readonly Change[]
      readonly next: Position
    }
  /** `next` is null at the key's first change, and at the last compaction. */
  | {
      readonly type: 'past'
      readonly changes: readonly PastChange[]
      readonly next: Position | null
    }
  /** `next` is where the next page begins; null at the end. */
  | {
      readonly type: 'folder'
      readonly names: readonly FolderEntry[]
      readonly next: ByteString | null
    }
  /** `sizes` are those of the values, also if these are left out. `next` is null at the end. */
  | {
      readonly type: 'snapshot'
      readonly entries: readonly Entry[]
      readonly sizes: readonly number[]
      readonly next: Position | null
      readonly hop: Position | null
    }

export type ResultOf<Type extends Result['type']> = Extract<Result, { type: Type }>

const { uint, flag, int64, list, nullable } = form

const purpose = nullable(form.oneOf(...LOAD_PURPOSES))
const entry = form.struct<Entry>({
  key: boundForm,
  value: form.bytes,
  createRevision: uint,
  modRevision: uint,
  version: uint,
  lease: int64,
})
const page = form.struct<Page>({
  revision: uint,
  entries: list(entry),
  count: uint,
  next: nullable(cursorForm),
})
const outcome: form.Form<Outcome> = form.union<Outcome>({
  op: { revision: uint, page: nullable(page), deleted: uint },
  txn: { isMet: flag, outcomes: list(form.recursive(() => outcome, Number.POSITIVE_INFINITY)) },
})

export const resultForm = form.union<Result>({
  again: {},
  failed: { failure: form.oneOf(...FAILURES), compacted: form.int },
  done: { revision: uint, isDeleting: flag, outcome: nullable(outcome), progress: progressForm },
  lease: {
    revision: uint,
    seconds: uint,
    remainingMs: uint,
    keys: list(boundForm),
    next: nullable(boundForm),
  },
  leases: {
    revision: uint,
    leases: list(int64),
    dueAt: list(uint),
    next: nullable(int64),
    seconds: form.added(0, list(uint)),
  },
  status: {
    revision: uint,
    compacted: form.int,
    keys: uint,
    leases: uint,
    bytes: uint,
    quota: uint,
    retentionMs: uint,
    isDeleting: flag,
    isSweeping: flag,
    loading: purpose,
    limits: form.added(
      0,
      form.struct<Limits>({ keyBytes: uint, txnOps: uint, requestBytes: uint }),
    ),
    historyBytesMax: form.added(1, uint),
    deleted: form.added(2, uint),
  },
  changes: {
    revision: uint,
    changes: list(form.struct<Change>({ entry, previous: nullable(entry) })),
    next: positionForm,
  },
  past: {
    changes: list(form.struct<PastChange>({ entry, sub: uint, shardVersion: uint, load: purpose })),
    next: nullable(positionForm),
  },
  folder: {
    names: list(form.struct<FolderEntry>({ key: boundForm, revision: nullable(uint) })),
    next: nullable(boundForm),
  },
  snapshot: {
    entries: list(entry),
    sizes: list(uint),
    next: nullable(positionForm),
    hop: nullable(positionForm),
  },
})

const resultList = list(resultForm)

/** What became of a call. `unmet` is a transaction whose comparisons failed. */
export const VERDICTS = ['ok', 'unmet', 'again', ...FAILURES] as const
export type Verdict = (typeof VERDICTS)[number]

/** A byte for each result's verdict follows the list, so that a node counts without decoding. */
export const resultsForm: form.Form<readonly Result[]> = {
  write(writer, results) {
    resultList.write(writer, results)
    for (const result of results) writer.u8(VERDICTS.indexOf(verdictOf(result)))
  },
  read(reader, depth) {
    const results = resultList.read(reader, depth)
    reader.raw(results.length)
    return results
  },
}

export function verdictOf(result: Result): Verdict {
  if (result.type === 'failed') return result.failure
  if (result.type === 'again' || (result.type === 'done' && result.progress)) return 'again'
  const outcome = result.type === 'done' ? result.outcome : null
  return outcome?.type === 'txn' && !outcome.isMet ? 'unmet' : 'ok'
}

/** The verdicts in the encoded results of `count` calls. */
export function verdictsIn(encoded: Uint8Array, count: number): readonly Verdict[] {
  const verdicts: Verdict[] = []
  for (let at = encoded.length - count; at < encoded.length; at++)
    verdicts.push(VERDICTS[encoded[at] ?? 0] ?? 'malformed')
  return verdicts
}
