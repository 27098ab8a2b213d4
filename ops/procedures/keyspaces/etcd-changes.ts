// Watches the keys of an etcd, and keeps the latest change of each until it is taken. Without a prefix
// every revision has an event, so the last one tells how far the watch has come. With one, etcd must
// be asked.

import type { ByteString } from '../../../server/base/bytes.ts'
import type { WatchResponse } from '../../../server/etcd/wire/messages.ts'
import type { LoadedKey } from '../../../server/shardkv/keyspaces/calls.ts'
import { deletionOf } from './differences.ts'
import { compacted, Setback } from './etcd-calls.ts'
import type { EtcdConnection } from './etcd-connection.ts'
import { loadedKeyOf, rangeOf } from './etcd-pages.ts'

export type Changes = {
  readonly keys: readonly LoadedKey[]
  /** The revision of the last event or report of progress. With `isPartial`, more events of it follow. */
  readonly revision: number
  readonly isPartial: boolean
  /** Whether a client has written. The deletion of a key with a lease counts as an expiry. */
  readonly isWritten: boolean
}

const DELETE = 1
const ALL_WATCHERS = -1n
/** With this much untaken, the stream is paused. */
const HELD_BYTES_MAX = 4 * 1024 * 1024
const EVENT_BYTES = 250

export class EtcdChanges {
  private readonly stream: ReturnType<EtcdConnection['watch']>
  private readonly held = new Map<ByteString, LoadedKey>()
  private heldBytes = 0
  private revision: number
  private isPartial = false
  private isWritten = false
  private failure: Setback | null = null

  /** Watches what follows `revision`. */
  constructor(etcd: Pick<EtcdConnection, 'watch'>, revision: number, prefix: ByteString) {
    this.revision = revision
    this.stream = etcd.watch()
    this.stream.on('data', (response: WatchResponse) => this.onResponse(response))
    this.stream.on('error', ({ message }) => this.onEnd(message))
    this.stream.on('end', () => this.onEnd('it was closed'))
    const range = { ...rangeOf(prefix), start_revision: revision + 1 }
    this.stream.write({ create_request: { ...range, prev_kv: true, fragment: true } })
  }

  /** Throws a Setback if the watch has ended. */
  take(): Changes {
    if (this.failure !== null) throw this.failure
    const { revision, isPartial, isWritten } = this
    const keys = [...this.held.values()]
    this.held.clear()
    this.heldBytes = 0
    this.isWritten = false
    this.stream.resume()
    return { keys, revision, isPartial, isWritten }
  }

  /** etcd ignores the request while the watch is behind. */
  askForProgress(): void {
    this.stream.write({ progress_request: {} })
  }

  close(): void {
    this.stream.cancel()
  }

  private onResponse(response: WatchResponse): void {
    if (response.compact_revision > 0) this.failure ??= compacted()
    if (response.canceled) this.onEnd(response.cancel_reason)
    const isReport = response.watch_id === ALL_WATCHERS && !response.created
    if (isReport) this.revision = Math.max(this.revision, response.header?.revision ?? 0)
    for (const { type, kv, prev_kv: previous } of response.events) {
      if (kv === null) continue
      this.held.set(kv.key, type === DELETE ? deletionOf(kv.key) : loadedKeyOf(kv))
      this.heldBytes +=
        EVENT_BYTES + kv.key.length + kv.value.length + (previous?.value.length ?? 0)
      this.isWritten ||= type !== DELETE || !previous?.lease
      this.revision = kv.mod_revision
      this.isPartial = response.fragment
    }
    if (this.heldBytes >= HELD_BYTES_MAX) this.stream.pause()
  }

  private onEnd(reason: string): void {
    this.failure ??= new Setback(`the watch of etcd has ended (${reason})`)
  }
}
