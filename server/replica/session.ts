// At most once. Each client numbers its requests; per client a session remembers the replies of the
// requests that may still be repeated. Sessions are part of the replicated state: they are changed
// by the log alone, and those of a shard travel with it. Refusals (wrong group, …) are never kept.

import { ByteReader, ByteWriter } from '../base/bytes.ts'
import type { SessionBounds } from '../base/rules.ts'
import { labelOf } from './session-label.ts'

/** One request of one client. All its numbers up to `acked` are answered: they never come again. */
export type RequestId = {
  /** 1–64 characters of `A-Za-z0-9._-`; in a shardkv log, followed by its label. */
  readonly client: string
  /** 1 … 2^53 − 1, growing per client. */
  readonly number: number
  readonly acked: number
  /** Set on the way to a shardkv replica, which appends it to `client`: session-label.ts. */
  readonly label?: string
}

type Kept<Reply> = {
  readonly number: number
  readonly fingerprint: number
  readonly reply: Reply
}

/** How replies are kept: as they are in a session that is open, as bytes in the store. */
export type ReplyForm<Reply> = {
  /** Of the bytes that `write` writes. */
  lengthOf(reply: Reply): number
  write(writer: ByteWriter, reply: Reply): void
  decode(bytes: Uint8Array): Reply
}

const AS_BYTES: ReplyForm<Uint8Array> = {
  lengthOf: reply => reply.length,
  write: (writer, reply) => void writer.raw(reply),
  decode: bytes => bytes,
}

export type Session = {
  /** Requests numbered up to here are refused: their replies are not kept any more. */
  readonly acked: number
  /** By number, growing. */
  readonly kept: readonly Kept<Uint8Array>[]
  /** Logged wall time of the last request, in ms since 1970. */
  readonly activeAt: number
  /** Of the request that created it, if that had one. */
  readonly label?: string
}

export type Lookup<Reply = Uint8Array> =
  | { readonly type: 'new' }
  | { readonly type: 'repeated'; readonly reply: Reply }
  /** The same number was used for other content. */
  | { readonly type: 'mismatch' }
  | { readonly type: 'expired' }

/** Whether a request was already run. `fingerprint` is a hash of its content, 32 bits. */
export function lookUp(session: Session | null, id: RequestId, fingerprint: number): Lookup {
  return new OpenSession(session, AS_BYTES).lookUp(id, fingerprint)
}

const NEW = { type: 'new' } as const
const EXPIRED = { type: 'expired' } as const
const MISMATCH = { type: 'mismatch' } as const

/** A request, by its number and a hash of its content. */
type Asked = RequestId & { readonly fingerprint: number }

/** What came of it. */
type Outcome<Reply> = {
  readonly reply: Reply
  /** Logged time, ms. */
  readonly at: number
}

/** The session after a new request was run. */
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

/** What a session, and each reply in it, takes in memory beside the replies' bytes. */
const SESSION_BYTES = 300
const KEPT_BYTES = 150

/**
 * A session while requests of its client run. It is changed in place: a thousand of them would
 * otherwise copy, and encode, up to a thousand replies each.
 */
export class OpenSession<Reply> {
  /** Of the request that created it; '' for none. */
  label: string
  private readonly form: ReplyForm<Reply>
  private acked: number
  private activeAt: number
  /** By number, growing; those before `first` are forgotten. */
  private kept: Kept<Reply>[]
  private first = 0
  /** No number that is kept is higher. Nearly all that come are: they need no look at the others. */
  private newest = 0
  /** Of the replies that are kept. */
  private bytes = 0
  private isBegun: boolean

  constructor(session: Session | null, form: ReplyForm<Reply>) {
    this.form = form
    this.label = session?.label ?? ''
    this.isBegun = session !== null
    this.acked = session?.acked ?? 0
    this.activeAt = session?.activeAt ?? 0
    this.kept = []
    for (const { number, fingerprint, reply } of session?.kept ?? []) {
      this.kept.push({ number, fingerprint, reply: form.decode(reply) })
      this.bytes += reply.length
      this.newest = number
    }
  }

  /** Nothing of this client has been run here. */
  get isNew(): boolean {
    return !this.isBegun
  }

  /** About what it takes in memory. */
  get size(): number {
    return SESSION_BYTES + this.kept.length * KEPT_BYTES + this.bytes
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

  /** Only for a request that `lookUp` found to be new. */
  remember(asked: Asked, { reply, at }: Outcome<Reply>, bounds: SessionBounds): void {
    const { number, fingerprint } = asked
    if (!this.isBegun) this.label = labelOf(asked.client)
    this.isBegun = true
    this.acked = Math.max(this.acked, Math.min(asked.acked, number - 1))
    this.activeAt = Math.max(this.activeAt, at)
    if (this.newest <= this.acked) this.forgetAll()
    while (this.oldest <= this.acked) this.forgetOldest()
    if (2 * this.first > this.kept.length) this.dropForgotten()
    let place = this.kept.length
    if (number < this.newest) {
      while (place > this.first && (this.kept[place - 1]?.number ?? 0) > number) place -= 1
    }
    this.newest = Math.max(this.newest, number)
    const kept = { number, fingerprint, reply }
    if (place === this.kept.length) this.kept.push(kept)
    else this.kept.splice(place, 0, kept)
    this.bytes += this.form.lengthOf(reply)
    this.bound(bounds)
  }

  /** As `encodeSession` has it. */
  encode(): Uint8Array {
    const { acked, activeAt, kept, first, form } = this
    const writer = new ByteWriter(64)
      .uint(acked)
      .uint(activeAt)
      .uint(kept.length - first)
    for (let index = first; index < kept.length; index++) {
      const each = kept[index]
      if (each === undefined) continue
      writer.uint(each.number).u32(each.fingerprint).uint(form.lengthOf(each.reply))
      form.write(writer, each.reply)
    }
    if (this.label !== '') writer.byteString(this.label)
    return writer.done()
  }

  /** Oldest replies go first; the newest stays, whatever its size. */
  private bound(bounds: SessionBounds): void {
    for (;;) {
      const count = this.kept.length - this.first
      const isOver = this.bytes > bounds.bytes || count > bounds.replies
      if (!isOver || count === 1) return
      this.acked = Math.max(this.acked, this.oldest)
      this.forgetOldest()
    }
  }

  /** The lowest number whose reply is kept. */
  private get oldest(): number {
    return this.kept[this.first]?.number ?? Number.POSITIVE_INFINITY
  }

  private forgetOldest(): void {
    const oldest = this.kept[this.first]
    if (oldest !== undefined) this.bytes -= this.form.lengthOf(oldest.reply)
    this.first += 1
  }

  /** As after each batch: without a look at any of them, for they have left the processor's caches. */
  private forgetAll(): void {
    this.first = this.kept.length
    this.bytes = 0
  }

  /** Not at each one that is forgotten: then a long list would be moved for each request. */
  private dropForgotten(): void {
    if (this.first === this.kept.length) this.kept.length = 0
    else this.kept = this.kept.slice(this.first)
    this.first = 0
  }
}

/** Without its replies; what was run stays refused, so that nothing is silently run again. */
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
  const kept: Kept<Uint8Array>[] = []
  for (let left = reader.uint(); left > 0; left--) {
    kept.push({ number: reader.uint(), fingerprint: reader.u32(), reply: reader.bytes() })
  }
  const label = reader.remaining > 0 ? { label: reader.byteString() } : {}
  reader.end()
  return { acked, kept, activeAt, ...label }
}
