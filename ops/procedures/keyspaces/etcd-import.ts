// Copies a running etcd into a keyspace. It alternates between a pass over all keys at one revision,
// and following etcd's changes until they stop. It ends once a pass has found both sides equal, and
// no client has written since.
//
// The holder of a lock writes nothing, and only renews its lease, usually after a third of the TTL.
// So a lease with keys counts as abandoned only after half its TTL without a renewal.

import type { ByteString } from '../../../server/base/bytes.ts'
import type { LoadedKey } from '../../../server/shardkv/keyspaces/calls.ts'
import type { Status } from '../../../server/shardkv/keyspaces/results.ts'
import { bytesText, durationText, plural } from '../../cluster-state/format.ts'
import { RestoreError } from '../restore/target.ts'
import type { Pages } from './differences.ts'
import { Denied, keysOf, LEASES, RANGE, Setback, TIME_TO_LIVE, TooLarge } from './etcd-calls.ts'
import { EtcdChanges } from './etcd-changes.ts'
import type { EtcdConnection } from './etcd-connection.ts'
import { rangeOf } from './etcd-pages.ts'
import type { Leases, Loader, Tally } from './loader.ts'

export type ImportOptions = {
  readonly etcd: Pick<EtcdConnection, 'call' | 'watch' | 'timeoutMs'>
  readonly loader: Loader
  /** Only these keys and their leases are copied, and only their clients have to stop. */
  readonly prefix?: ByteString
  /** How long no client may have written, or renewed a lease. */
  readonly idleMs: number
  /** The longest wait for the next renewal of a lease that has keys. */
  readonly leaseWaitMs: number
  readonly onProgress: (text: string) => void
  readonly onNote: (text: string) => void
}

export type Imported = Pick<Status, 'revision' | 'keys' | 'leases'> & {
  readonly etcdRevision: number
}

/** The import gives up at this many setbacks without a catch-up between them. */
const SETBACKS_MAX = 3
/** It also gives up if so many comparisons find differences that the watch should have covered. */
const MISMATCHES_MAX = 3
const IDLE_POLL_MS = 200
const EVENTS_POLL_MS = 5
/** During a wait the leases are read this often, since one that has ended is not waited for. */
const LEASES_POLL_MS = 10_000
const LEASE_CALLS_MAX = 64
/** In older releases a report of progress overtakes the events of a watch that has just begun. */
const WATCH_START_MS = 500

export class EtcdImport {
  private readonly options: ImportOptions
  private readonly prefix: ByteString
  /** The leases that keys with the prefix have had since the last pass began. */
  private readonly seenLeases = new Set<bigint>()
  /** The revision of etcd whose keys the keyspace has; null before a whole pass. */
  private revision: number | null = null
  /** When a client of etcd was last seen to be active, or else when the copy began. */
  private activeAt = 0
  /** Until when a lease with keys is watched for its next renewal. */
  private leasesWatchedUntil = 0
  /** Whether the keyspace was found equal, and only leases have expired since. */
  private isVerified = false
  private hasNotedWriters = false
  private hasNotedLeases = false
  private setbacks = 0
  private mismatches = 0

  constructor(options: ImportOptions) {
    this.options = options
    this.prefix = options.prefix ?? ''
  }

  async run(): Promise<Imported> {
    const { loader, onProgress, onNote } = this.options
    const load = { purpose: 'importing', replaces: false, asOf: 0 } as const
    await loader.begin(load, () => onProgress('clearing'))
    for (;;) {
      try {
        const revision = await this.follow(await this.pass())
        if (!this.isVerified) continue
        const { count } = await this.count(revision)
        const ended = await loader.end({ revision, keys: count })
        return {
          revision: ended.revision,
          keys: count,
          leases: ended.leases,
          etcdRevision: revision,
        }
      } catch (error) {
        if (!(error instanceof Setback)) throw error
        const { message } = error
        if (++this.setbacks === SETBACKS_MAX)
          throw new RestoreError(
            'unavailable',
            `${message}, and ${SETBACKS_MAX} passes have failed`,
          )
        onNote(`${message}; going on at its current revision, with the keys copied so far`)
        this.revision = null
        await loader.flush()
      }
    }
  }

  /** Resolves to the revision that the keyspace then equals. */
  private async pass(): Promise<number> {
    const { loader, onProgress, onNote } = this.options
    const isComparison = this.revision !== null
    const { header, count } = await this.count(this.revision ?? 0)
    const revision = this.revision ?? header?.revision ?? 0
    const startedAt = this.now()
    // No watch has seen the writes up to this revision.
    if (!isComparison) this.activeAt = startedAt
    const speed = ({ bytes }: Tally): string =>
      `${bytesText(bytes)}, ${bytesText((1000 * bytes) / (this.now() - startedAt))}/s`
    const activity = isComparison ? 'comparing' : 'copying'
    const tally = await loader.match(this.pages(revision), sofar =>
      onProgress(`${activity}: ${sofar.keys} of ${plural(count, 'key')}, ${speed(sofar)}`),
    )
    const keys = `${plural(tally.keys, 'key')} at revision ${revision} (${speed(tally)})`
    const { changed } = tally
    if (!isComparison) onNote(`copied ${keys}`)
    else onNote(`compared ${keys}: ${changed === 0 ? 'equal' : `${changed} copied again`}`)
    if (isComparison && changed > 0 && ++this.mismatches === MISMATCHES_MAX)
      throw new RestoreError('conflict', "etcd's keys change without events: check its members")
    this.isVerified = isComparison && changed === 0
    this.revision = revision
    return revision
  }

  private count(revision: number) {
    return this.options.etcd.call(RANGE, { ...rangeOf(this.prefix), count_only: true, revision })
  }

  private async *pages(revision: number): Pages {
    this.seenLeases.clear()
    for await (const page of keysOf(this.options.etcd, this.prefix, revision)) {
      this.noteLeases(page)
      yield page
    }
  }

  private noteLeases(keys: readonly LoadedKey[]): void {
    for (const { lease } of keys) if (lease !== 0n) this.seenLeases.add(lease)
  }

  /** Applies etcd's changes until it is idle, and copies its leases. Resolves to its revision. */
  private async follow(from: number): Promise<number> {
    const { etcd, loader } = this.options
    const changes = new EtcdChanges(etcd, from, this.prefix)
    let rereadAt = this.now() + LEASES_POLL_MS
    try {
      if (this.prefix !== '') await loader.environment.sleep(WATCH_START_MS)
      for (;;) {
        await this.catchUp(changes)
        if (this.idleInMs <= 0 || this.now() >= rereadAt) {
          // Only a reading from after the whole wait shows that nobody has renewed during it.
          const readAt = this.now()
          const leases = await this.readLeases()
          rereadAt = this.now() + LEASES_POLL_MS
          if (this.idleAt <= readAt) await loader.matchLeases(leases)
          const revision = await this.catchUp(changes)
          if (this.idleAt <= readAt) return revision
        }
        const left = durationText(1e6 * Math.ceil(this.idleInMs / 1000))
        const waiting = `waiting ${left} for writes and renewals`
        this.options.onProgress(`level at revision ${this.revision}; ${waiting}`)
        await loader.environment.sleep(Math.min(IDLE_POLL_MS, this.idleInMs))
      }
    } finally {
      changes.close()
    }
  }

  /** When etcd's clients count as stopped, unless one is seen until then. */
  private get idleAt(): number {
    return Math.max(this.activeAt + this.options.idleMs, this.leasesWatchedUntil)
  }

  private get idleInMs(): number {
    return Math.max(0, this.idleAt - this.now())
  }

  private now(): number {
    return this.options.loader.environment.nowMs()
  }

  /** Resolves to a revision that includes all that etcd had at the call. */
  private async catchUp(changes: EtcdChanges): Promise<number> {
    const { etcd, loader, onProgress } = this.options
    const { key } = rangeOf(this.prefix)
    const current = (await etcd.call(RANGE, { key, count_only: true })).header?.revision ?? 0
    if (current < (this.revision ?? 0)) throw new Setback("etcd's revision has gone back")
    for (let heardAt = this.now(); ;) {
      const { keys, revision, isPartial, isWritten } = changes.take()
      this.noteLeases(keys)
      for (const entry of keys) await loader.set(entry)
      await loader.flush()
      this.revision = revision
      this.isVerified &&= !isWritten
      if (isWritten) this.onActivity(this.now(), 'is still being written')
      if (revision >= current && !isPartial) {
        if (keys.length > 0) this.setbacks = 0
        return revision
      }
      onProgress(`catching up: revision ${revision} of ${current}`)
      if (this.prefix !== '') changes.askForProgress()
      if (keys.length > 0) heardAt = this.now()
      else if (this.now() - heardAt < etcd.timeoutMs) await loader.environment.sleep(EVENTS_POLL_MS)
      else throw new Setback(`etcd has sent no event for revision ${revision + 1}`)
    }
  }

  /** A renewal changes no revision, but shows in the lease's remaining time. */
  private async readLeases(): Promise<Leases> {
    const { etcd } = this.options
    const listed =
      this.prefix === ''
        ? (await etcd.call(LEASES, {})).leases.map(({ ID }) => ID)
        : [...this.seenLeases]
    const leases = new Map<bigint, number>()
    this.leasesWatchedUntil = 0
    const read = async (ID: bigint): Promise<void> => {
      const { TTL, grantedTTL } = await etcd.call(TIME_TO_LIVE, { ID })
      if (grantedTTL <= 0 || (this.prefix !== '' && !(await this.hasKeys(ID)))) return
      leases.set(ID, grantedTTL)
      // etcd rounds the remaining time down, so the renewal may be up to a second later than this.
      const renewedAt = this.now() - 1000 * Math.max(0, grantedTTL - TTL)
      this.onActivity(renewedAt, 'has a lease that was just granted or renewed')
      await this.watchLease(ID, grantedTTL, renewedAt + 1000)
    }
    for (let at = 0; at < listed.length; at += LEASE_CALLS_MAX)
      await Promise.all(listed.slice(at, at + LEASE_CALLS_MAX).map(read))
    return leases
  }

  /** Puts the end off until the lease's next renewal is overdue, if it has keys. */
  private async watchLease(ID: bigint, seconds: number, renewedBy: number): Promise<void> {
    const { leaseWaitMs, onNote } = this.options
    const waitMs = Math.min(500 * seconds, leaseWaitMs)
    const until = renewedBy + waitMs
    if (waitMs === 0 || until <= Math.max(this.now(), this.leasesWatchedUntil)) return
    if (!(await this.hasKeys(ID))) return
    this.leasesWatchedUntil = Math.max(this.leasesWatchedUntil, until)
    if (this.hasNotedLeases) return
    this.hasNotedLeases = true
    const lease = `the lease ${BigInt.asUintN(64, ID).toString(16)}, which has keys`
    const end = `the import ends once it has not been renewed for ${durationText(1000 * waitMs)}`
    onNote(`a client of etcd may still hold ${lease}: stop its clients now; ${end} (--lease-wait)`)
  }

  private hasKeys(ID: bigint): Promise<boolean> {
    return this.options.etcd.call(TIME_TO_LIVE, { ID, keys: true }).then(
      ({ keys }) => keys.some(key => key.startsWith(this.prefix)),
      (error: unknown) =>
        error instanceof TooLarge || error instanceof Denied || Promise.reject(error),
    )
  }

  private onActivity(at: number, what: string): void {
    const { idleMs, onNote } = this.options
    if (at <= this.activeAt) return
    this.activeAt = at
    if (this.hasNotedWriters || at + idleMs <= this.now()) return
    this.hasNotedWriters = true
    const idle = durationText(1000 * idleMs)
    onNote(`etcd ${what}: stop its clients now; the import ends once it has been idle for ${idle}`)
  }
}
