// An etcd as its snapshot or a member's `db` holds it. The changes are in the order of their revisions,
// so their places are sorted by key in a scratch file. Opening checks the whole file.

import { createHash } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import { LEASE_SECONDS_MAX } from '../../../server/base/limits.ts'
import {
  beginsAsBolt,
  COMPACTION_KEYS,
  DIGEST_BYTES,
  revisionIn,
  STORED_LEASE,
} from '../../../server/etcd/snapshot/format.ts'
import { type Descriptor, WireError } from '../../../server/etcd/wire/descriptor.ts'
import { KEY_VALUE, type KeyValue, UNBOUNDED } from '../../../server/etcd/wire/messages.ts'
import { decodeProtobuf } from '../../../server/etcd/wire/protobuf.ts'
import { collectAfter } from '../../../server/process/young-garbage.ts'
import { isInSpan, LOADED_NUMBER_MAX, type Span } from '../../../server/shardkv/keyspaces/calls.ts'
import { AGE_SIGNATURE } from '../backup/encryption/envelope.ts'
import { SIGNATURE } from '../backup/frames.ts'
import { SortedEntries } from '../restore/sorted-entries.ts'
import {
  BadFile,
  type BoltEntry,
  BoltReader,
  type Bytes,
  damaged,
  truncated,
} from './bolt-reader.ts'
import { type Pages, pagesFrom } from './differences.ts'
import { loadedKeyOf } from './etcd-pages.ts'
import { type Accounts, STORED_ROLE, STORED_USER } from './etcd-users.ts'

/** A database is a whole number of sectors, by which etcd tells whether a checksum follows. */
const SECTOR_BYTES = 512
const CHUNK_BYTES = 256 * 1024
const UNPACK = 'unpack it first'
/** By how they begin. */
const OTHER_KINDS: readonly (readonly [RegExp, string])[] = [
  [/^$/, 'it is empty'],
  [
    new RegExp(`^(?:${SIGNATURE}|${AGE_SIGNATURE})`),
    'it is a backup, or encrypted: see shardctl restore --keyspace',
  ],
  [/^(?:.\x8b|\x28\xb5\x2f\xfd|\xfd7zXZ|BZh)/s, `it is compressed: ${UNPACK}`],
  [/^(?:PK|.{257}ustar)/s, `it is an archive: ${UNPACK}`],
  [/^SQLite format/, 'it is a SQLite database, such as that of kine'],
  [/^\s*[[{]/, 'it is JSON: see shardctl import --keyspace'],
]

export class SavedEtcd {
  revision = 1
  /** Lease → its TTL in seconds. With a span, only the leases of its keys. */
  readonly leases = new Map<bigint, number>()
  /** False for a member's `db`. */
  hasChecksum = false
  private readonly file: Bytes
  private readonly span: Span | null
  /** Key → the size of its latest change. `ttlMs` carries the offset. */
  private readonly latest = new SortedEntries()

  constructor(file: Bytes, span: Span | null) {
    this.file = file
    this.span = span
  }

  /** Throws a BadFile. `onRead` gets the share of the work that is done. */
  async open(onRead: (share: number) => void): Promise<void> {
    const { file } = this
    const start = file.read(0, Math.min(file.size, SECTOR_BYTES))
    if (!beginsAsBolt(start)) {
      const kind = OTHER_KINDS.find(([sign]) => sign.test(start.toString('latin1')))?.[1]
      const usual = "give the file of etcdctl snapshot save, or a member's member/snap/db"
      throw new BadFile(`is no snapshot of etcd: ${kind ?? usual}`)
    }
    const bolt = new BoltReader(file)
    const changes = bolt.bucket('key')
    await this.verify(share => onRead(share / 2))
    if (changes === null) throw new BadFile("is a bbolt database, but not etcd's")
    await this.sort(changes, share => onRead(0.5 + share / 2))
    for (const { key, value } of bolt.bucket('meta') ?? [])
      if (COMPACTION_KEYS.some(name => name === key.toString()))
        this.revision = Math.max(this.revision, checkedRevision(value).revision)
    const wanted = this.span && (await this.leasesOfKeys())
    for (const { value } of bolt.bucket('lease') ?? []) {
      const { ID, TTL } = decoded(STORED_LEASE, value)
      if (ID === 0n || TTL < 1 || TTL > LEASE_SECONDS_MAX) throw damaged('a lease is invalid')
      if (wanted?.has(ID) !== false) this.leases.set(ID, TTL)
    }
  }

  /** Yields the keys as of the file's revision. Can be called repeatedly. */
  pages(): Pages {
    return pagesFrom(this.latest.all(), ({ value: size, ttlMs: offset }) => {
      const stored = size && this.file.read(offset, Buffer.from(size).readUInt32LE())
      return stored && loadedKeyOf(decoded(KEY_VALUE, stored))
    })
  }

  accounts(): Accounts {
    const bolt = new BoltReader(this.file)
    const all = <T>(name: string, descriptor: Descriptor<T>): T[] =>
      Array.from(bolt.bucket(name) ?? [], ({ value }) => decoded(descriptor, value))
    return { users: all('authUsers', STORED_USER), roles: all('authRoles', STORED_ROLE) }
  }

  close(): Promise<void> {
    return this.latest.close()
  }

  private async verify(onRead: (share: number) => void): Promise<void> {
    const { file } = this
    const rest = file.size % SECTOR_BYTES
    if (rest === 0) return
    if (rest < DIGEST_BYTES) throw truncated('it ends within its checksum')
    if (rest > DIGEST_BYTES) throw damaged('its size fits neither a snapshot nor a database')
    const end = file.size - rest
    const hash = createHash('sha256')
    for (let at = 0; at < end; at += CHUNK_BYTES) {
      hash.update(file.read(at, Math.min(CHUNK_BYTES, end - at)))
      await pause(CHUNK_BYTES, () => onRead(at / end))
    }
    if (!hash.digest().equals(file.read(end, rest))) throw damaged('it does not match its SHA-256')
    this.hasChecksum = true
  }

  private async sort(changes: Iterable<BoltEntry>, onRead: (share: number) => void): Promise<void> {
    let done = 0
    let pausedAt = 0
    for (const { key: name, value, offset } of changes) {
      const { revision, isDeletion } = checkedRevision(name)
      this.revision = Math.max(this.revision, revision)
      // A change without a key only marks a revision, as after `--bump-revision`.
      if (value.length === 0) continue
      const change = decoded(KEY_VALUE, value)
      if (change.key === '' || !(isDeletion || isPutAt(change, revision)))
        throw damaged(`the change of revision ${revision} is invalid`)
      const size = isDeletion ? null : Buffer.allocUnsafe(4)
      size?.writeUInt32LE(value.length)
      if (this.span === null || isInSpan(change.key, this.span))
        await this.latest.add([{ key: change.key, value: size, ttlMs: offset }])
      done += value.length
      if (done - pausedAt < CHUNK_BYTES) continue
      await pause(done - pausedAt, () => onRead(done / this.file.size))
      pausedAt = done
    }
  }

  private async leasesOfKeys(): Promise<ReadonlySet<bigint>> {
    const leases = new Set<bigint>()
    for await (const page of this.pages()) for (const { lease } of page) leases.add(lease)
    return leases
  }
}

/** The file is read synchronously, and a signal needs a turn of the event loop. */
function pause(bytes: number, report: () => void): Promise<void> {
  collectAfter(bytes)
  report()
  return setImmediate()
}

function isPutAt(change: KeyValue, revision: number): boolean {
  const { create_revision: created, mod_revision: modified, version } = change
  const hasVersion = version > 0 && version <= LOADED_NUMBER_MAX
  return hasVersion && modified === revision && created > 0 && created <= revision
}

function checkedRevision(key: Buffer): NonNullable<ReturnType<typeof revisionIn>> {
  const found = revisionIn(key)
  if (found === null) throw damaged('a revision is invalid')
  if (found.revision <= LOADED_NUMBER_MAX) return found
  throw new BadFile(`has a revision above ${LOADED_NUMBER_MAX}, which is the limit`)
}

function decoded<T>(descriptor: Descriptor<T>, bytes: Buffer): T {
  try {
    return decodeProtobuf(descriptor, bytes, UNBOUNDED)
  } catch (error) {
    throw error instanceof WireError ? damaged(`a record is invalid: ${error.message}`) : error
  }
}
