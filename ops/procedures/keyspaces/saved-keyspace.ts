// One keyspace as a backup holds it. Its rows are sorted in a scratch file, and then their changes
// once more by key, so memory does not grow with the keys. Opening checks all that a restore needs.

import { type ByteString, DecodeError } from '../../../server/base/bytes.ts'
import { CATALOG_ID, DEFAULT_KEYSPACE, rowPrefix } from '../../../server/base/keyspace-rows.ts'
import { decode } from '../../../server/shardkv/keyspaces/form.ts'
import { type Header, headerForm } from '../../../server/shardkv/keyspaces/header.ts'
import {
  CHANGE,
  changeForm,
  HEADER,
  historyForm,
  LEASE,
  leaseForm,
  leaseIn,
  positionIn,
} from '../../../server/shardkv/keyspaces/rows.ts'
import { BackupError } from '../backup/frames.ts'
import { isoOf, type Snapshot } from '../backup/snapshot.ts'
import { SortedEntries } from '../restore/sorted-entries.ts'
import { RestoreError } from '../restore/target.ts'
import { type Pages, pagesFrom } from './differences.ts'
import { rowBytesOf } from './survey.ts'

type Source = Pick<Snapshot, 'writes' | 'inventory'>
type OnRead = (bytes: number) => void

const KINDS = [HEADER, LEASE, CHANGE]
const LEASE_ROWS_BYTES = 70
const NAMES_SHOWN_MAX = 10
const EARLIER = 'choose another backup or --at'

export class SavedKeyspace {
  /** Null if the keyspace has no row. */
  header: Header | null = null
  /** Lease → its TTL in seconds. */
  readonly leases = new Map<bigint, number>()
  keys = 0
  /** At least as much as the keys and leases count against a quota, without their history. */
  bytes = 0
  /** Key → the row of its latest change. `ttlMs` carries the revision of that change. */
  private readonly latest = new SortedEntries()

  /** Throws unless the backup has the whole keyspace. `meter` is called for each read of it. */
  async open(source: Source, name: string, meter: () => OnRead): Promise<void> {
    const id =
      name === DEFAULT_KEYSPACE.name ? DEFAULT_KEYSPACE.id : await idIn(source, name, meter())
    await this.read(source, id, meter())
    const { header } = this
    if (header === null || !header.exists) {
      const state = header === null ? 'has no data of' : 'is from after the deletion of'
      throw new RestoreError('conflict', `the backup ${state} the keyspace ${name}: ${EARLIER}`)
    }
    if (header.load !== null) {
      const { purpose, asOf } = header.load
      const advice = asOf === 0 ? EARLIER : `give --at ${isoOf(asOf)} to repeat that restore`
      throw new RestoreError('conflict', `the backup was made while ${purpose} ${name}: ${advice}`)
    }
    let lacksLease = false
    for await (const page of this.pages()) {
      for (const entry of page) {
        this.keys += 1
        this.bytes += rowBytesOf(entry)
        lacksLease ||= entry.lease !== 0n && !this.leases.has(entry.lease)
      }
    }
    this.bytes += LEASE_ROWS_BYTES * this.leases.size
    const keys = header.suspended?.keys ?? header.keys + (header.deletion?.sub ?? 0)
    if (this.keys !== keys || this.leases.size !== header.leases || lacksLease)
      throw new BackupError('backup-damaged', `the backup lacks keys or leases of ${name}`)
  }

  /** Yields the keys as of the keyspace's revision. Can be called repeatedly. */
  pages(): Pages {
    return pagesFrom(this.latest.all(), ({ value: row, ttlMs: modRevision }) => {
      if (row === null) return null
      const { key, value, createRevision, version, lease } = decode(changeForm, row)
      return { key, value, createRevision, modRevision, version, lease }
    })
  }

  close(): Promise<void> {
    return this.latest.close()
  }

  async read(source: Source, id: number, onRead: OnRead): Promise<void> {
    const prefix = rowPrefix(id)
    const rows = new SortedEntries()
    try {
      for await (const records of source.writes(onRead)) {
        const own = records.filter(
          ({ key }) => key.startsWith(prefix) && KINDS.includes(key.charAt(prefix.length)),
        )
        await rows.add(
          own.map(record => ({
            key: record.key.slice(prefix.length),
            value: record.type === 'put' ? record.value : null,
            ttlMs: 0,
          })),
        )
      }
      for await (const { key, value } of rows.all()) if (value !== null) await this.add(key, value)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      throw new BackupError('backup-damaged', `a row of a keyspace is unreadable: ${error.message}`)
    } finally {
      await rows.close()
    }
  }

  /** The header sorts before the changes, and these by their revisions. */
  private async add(row: ByteString, value: Uint8Array): Promise<void> {
    const rest = row.slice(1)
    if (row === HEADER) this.header = decode(headerForm, value)
    else if (row.startsWith(LEASE)) this.leases.set(leaseIn(rest), decode(leaseForm, value).seconds)
    else {
      const { revision } = positionIn(rest)
      // The slices of an unfinished delete lie beyond the revision.
      if (revision > (this.header?.revision ?? 0)) return
      const stored = decode(historyForm, value)
      const keys = 'keys' in stored ? stored.keys : [stored.key]
      const latest = 'keys' in stored || stored.version === 0 ? null : value
      await this.latest.add(keys.map(key => ({ key, value: latest, ttlMs: revision })))
    }
  }
}

/**
 * Reads the backup's catalog (client/keyspaces/catalog.ts). The backup of one directory may lack it,
 * and the keyspaces' own headers then name them.
 */
async function idIn(source: Source, name: string, onRead: OnRead): Promise<number> {
  const catalog = new SavedKeyspace()
  const names = new Set<string>([DEFAULT_KEYSPACE.name])
  try {
    await catalog.read(source, CATALOG_ID, onRead)
    for await (const page of catalog.pages()) {
      for (const { key, value } of page) {
        const text = Buffer.from(value).toString()
        if (key === name) return Number.parseInt(text, 10)
        if (/^\d+$/.test(text)) names.add(key)
      }
    }
  } finally {
    await catalog.close()
  }
  for (const keyspace of source.inventory.keyspaces) {
    if (keyspace.name === name) return keyspace.id
    if (keyspace.state !== 'deleted') names.add(keyspace.name)
  }
  const shown = [...names].slice(0, NAMES_SHOWN_MAX).join(', ')
  const known = `${shown}${names.size > NAMES_SHOWN_MAX ? ', …' : ''}`
  const advice = `check its spelling, or ${EARLIER}`
  throw new RestoreError('conflict', `the backup has no keyspace ${name}, only ${known}: ${advice}`)
}
