// Sessions, which make requests execute at most once. Each client numbers its requests, and its
// session stores the replies to those that may still be retried. Sessions are replicated state:
// only the log changes them, and they move with their shard. Rejections such as "wrong group" are
// never stored.

import { assert, isStrict } from '../base/assert.ts'
import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { SessionBounds } from '../base/rules.ts'
import { labelOf } from './session-label.ts'

/**
 * Identifies a request. The client has all replies up to number `acked`, and will not retry them.
 */
export type RequestId = {
  /** The client's name: 1–64 characters of `A-Za-z0-9._-`. In a shardkv log, its label follows. */
  readonly client: string
  /** The request's number, from 1 to 2^53 − 1. Each client's numbers increase. */
  readonly number: number
  readonly acked: number
  /**
   * The label that separates tenants (session-label.ts). A shardkv replica appends it to `client`.
   */
  readonly label?: string
}

type StoredReply<Reply> = {
  readonly number: number
  /** A hash of the request's content, which detects a number reused for another request. */
  readonly fingerprint: number
  readonly reply: Reply
}

/** Converts between a reply's form in an open session and its bytes in the store. */
export type ReplyCodec<Reply> = {
  /** The number of bytes that `write` produces. */
  lengthOf(reply: Reply): number
  write(writer: ByteWriter, reply: Reply): void
  decode(bytes: Uint8Array): Reply
}

const AS_BYTES: ReplyCodec<Uint8Array> = {
  lengthOf: reply => reply.length,
  write: (writer, reply) => void writer.raw(reply),
  decode: bytes => bytes,
}

export type Session = {
  /** Requests up to this number are rejected as expired: their replies have been dropped. */
  readonly acked: number
  /** The stored replies, in order of request number. */
  readonly kept: readonly StoredReply<Uint8Array>[]
  /** Logged wall time of the last request, in ms since 1970. */
  readonly activeAt: number
  /** The label of the request that created the session, if it had one. */
  readonly label?: string
}

export type Lookup<Reply = Uint8Array> =
  | { readonly type: 'new' }
  | { readonly type: 'repeated'; readonly reply: Reply }
  /** The same number was already used for a different request. */
  | { readonly type: 'mismatch' }
  | { readonly type: 'expired' }

/** Whether a request has already been executed. `fingerprint` is a 32-bit hash of its content. */
export function lookUp(session: Session | null, id: RequestId, fingerprint: number): Lookup {
  return new OpenSession(session, AS_BYTES).lookUp(id, fingerprint)
}

const NEW = { type: 'new' } as const
const EXPIRED = { type: 'expired' } as const
const MISMATCH = { type: 'mismatch' } as const

/** A request's id with the hash of its content. */
type FingerprintedId = RequestId & { readonly fingerprint: number }

/** The result of executing a request. */
type Outcome<Reply> = {
  readonly reply: Reply
  /** The log time of the execution, in ms since 1970. */
  readonly at: number
}

/** Returns the session with the reply to a newly executed request added. */
export function remember(
  session: Session | null,
  run: Outcome<Uint8Array> & { readonly id: RequestId; readonly fingerprint: number },
  bounds: SessionBounds,
): Session {
  const { id, fingerprint } = run
  const open = new OpenSession(session, AS_BYTES)
  open.remember({ ...id, fingerprint }, run, bounds)
  return decodeSession(open.encode())
}

/** The approximate memory overhead of a session. */
const SESSION_BYTES = 300
/** The approximate memory overhead of each stored reply. */
const REPLY_BYTES = 150

/**
 * A session in memory, while its client is active. It is mutable because otherwise each request
 * would copy and encode up to a thousand stored replies.
 */
export class OpenSession<Reply> {
  /** The label of the request that created the session; '' for none. */
  label: string
  private readonly codec: ReplyCodec<Reply>
  private acked: number
  private activeAt: number
  /** The stored replies, in order of request number. Those before index `first` are dropped. */
  private kept: StoredReply<Reply>[]
  private first = 0
  /** The highest stored number. Most requests have a higher one, and so need no search. */
  private newest = 0
  /** The total size of the stored replies. */
  private bytes = 0
  /** Whether any request of this client has been executed here. */
  private isBegun: boolean

  constructor(session: Session | null, codec: ReplyCodec<Reply>) {
    this.codec = codec
    this.label = session?.label ?? ''
    this.isBegun = session !== null
    this.acked = session?.acked ?? 0
    this.activeAt = session?.activeAt ?? 0
    this.kept = []
    for (const { number, fingerprint, reply } of session?.kept ?? []) {
      this.kept.push({ number, fingerprint, reply: codec.decode(reply) })
      this.bytes += reply.length
      this.newest = number
    }
  }

  /** Whether no request of this client has been executed here. */
  get isNew(): boolean {
    return !this.isBegun
  }

  /** The approximate memory that the session takes, in bytes. */
  get size(): number {
    return SESSION_BYTES + this.kept.length * REPLY_BYTES + this.bytes
  }

  lookUp(id: RequestId, fingerprint: number): Lookup<Reply> {
    if (this.label !== '' && !['', this.label].includes(labelOf(id.client))) return MISMATCH
    const last = id.number > this.newest ? -1 : this.kept.length - 1
    for (let index = last; index >= this.first; index--) {
      const kept = this.kept[index]
      if (kept === undefined || kept.number < id.number) break
      if (kept.number > id.number) continue
      if (kept.fingerprint !== fingerprint) return MISMATCH
      return { type: 'repeated', reply: kept.reply }
    }
    return id.number <= this.acked ? EXPIRED : NEW
  }

  /** Stores the reply to a request that `lookUp` found to be new. */
  remember(request: FingerprintedId, { reply, at }: Outcome<Reply>, bounds: SessionBounds): void {
    const { number, fingerprint } = request
    assert(number > this.acked, 'an acknowledged request never runs again', number)
    if (!this.isBegun) this.label = labelOf(request.client)
    this.isBegun = true
    this.acked = Math.max(this.acked, Math.min(request.acked, number - 1))
    this.activeAt = Math.max(this.activeAt, at)
    if (this.newest <= this.acked) this.forgetAll()
    while (this.oldest <= this.acked) this.forgetOldest()
    if (2 * this.first > this.kept.length) this.dropForgotten()
    let index = this.kept.length
    if (number < this.newest) {
      while (index > this.first && (this.kept[index - 1]?.number ?? 0) > number) index -= 1
    }
    this.newest = Math.max(this.newest, number)
    assert(
      index === this.first || this.kept[index - 1]?.number !== number,
      'a request runs once',
      number,
    )
    const kept = { number, fingerprint, reply }
    if (index === this.kept.length) this.kept.push(kept)
    else this.kept.splice(index, 0, kept)
    this.bytes += this.codec.lengthOf(reply)
    this.enforceBounds(bounds)
    if (isStrict)
      assert(
        this.lookUp(request, fingerprint) !== NEW,
        'a request that has run is recognized',
        number,
      )
  }

  /** Encodes the session for the store; `decodeSession` reads it. */
  encode(): Uint8Array {
    if (isStrict) this.assertReplies()
    const { acked, activeAt, kept, first, codec } = this
    const writer = new ByteWriter(64)
      .uint(acked)
      .uint(activeAt)
      .uint(kept.length - first)
    for (let index = first; index < kept.length; index++) {
      const each = kept[index]
      if (each === undefined) continue
      writer.uint(each.number).u32(each.fingerprint).uint(codec.lengthOf(each.reply))
      codec.write(writer, each.reply)
    }
    if (this.label !== '') writer.byteString(this.label)
    return writer.done()
  }

  private assertReplies(): void {
    let previous = this.acked
    for (const { number } of this.kept.slice(this.first)) {
      assert(number > previous, 'stored replies are unacknowledged and in order', number)
      previous = number
    }
    assert(
      this.kept.length === this.first || previous === this.newest,
      'the newest reply is the last',
    )
    assert(
      this.kept.length > this.first || this.bytes === 0,
      'a session without replies has no bytes',
    )
  }

  /** Drops the oldest replies until the session is within bounds. The newest always stays. */
  private enforceBounds(bounds: SessionBounds): void {
    for (;;) {
      const count = this.kept.length - this.first
      const isOver = this.bytes > bounds.bytes || count > bounds.replies
      if (!isOver || count === 1) return
      this.acked = Math.max(this.acked, this.oldest)
      this.forgetOldest()
    }
  }

  /** The lowest number whose reply is stored. */
  private get oldest(): number {
    return this.kept[this.first]?.number ?? Number.POSITIVE_INFINITY
  }

  private forgetOldest(): void {
    const oldest = this.kept[this.first]
    assert(oldest !== undefined, 'only a stored reply is dropped')
    this.bytes -= this.codec.lengthOf(oldest.reply)
    this.first += 1
  }

  /**
   * Drops all replies, as is usual after a batch. It does not read them, since they have left the
   * CPU caches.
   */
  private forgetAll(): void {
    this.first = this.kept.length
    this.bytes = 0
  }

  /**
   * Removes the dropped replies from the array. This is done in bulk, since removing each one would
   * move a long list on every request.
   */
  private dropForgotten(): void {
    if (this.first === this.kept.length) this.kept.length = 0
    else this.kept = this.kept.slice(this.first)
    this.first = 0
  }
}

/** Drops a session's replies. Retries of its requests are then rejected, never executed again. */
export function retired(session: Session): Session {
  const newest = session.kept.at(-1)?.number ?? 0
  return { ...session, acked: Math.max(session.acked, newest), kept: [] }
}

export function encodeSession(session: Session): Uint8Array {
  return new OpenSession(session, AS_BYTES).encode()
}

export function decodeSession(bytes: Uint8Array): Session {
  const reader = new ByteReader(bytes)
  const acked = reader.uint()
  const activeAt = reader.uint()
  const kept: StoredReply<Uint8Array>[] = []
  for (let left = reader.uint(); left > 0; left--) {
    kept.push({ number: reader.uint(), fingerprint: reader.u32(), reply: reader.bytes() })
  }
  const label = reader.remaining > 0 ? { label: reader.byteString() } : {}
  reader.end()
  return { acked, kept, activeAt, ...label }
}
