// One lock, by the recipe of etcd's Go client or by the Lock service: each contender has a key under
// its own lease, and the lowest create revision holds the lock. It checks every listing against what
// clients trust.

import { keyOf } from '../../../server/etcd/concurrency/keys.ts'
import type { KeyValue } from '../../../server/etcd/wire/messages.ts'
import { Violation, type World } from '../world.ts'

/** Times are the world's, in µs. */
export type Claim = {
  readonly lease: bigint
  readonly key: string
  /** Until when acknowledged renewals have promised the lease. */
  trustedUntil: number
  /** Set once the key's creation is acknowledged. */
  created: { readonly at: number; readonly revision: number } | null
  /** When its client first saw that it holds the lock; null until then. */
  heldSince: number | null
  /** Its client has stopped using it, and may be deleting the key. */
  isGivenUp: boolean
  /** When a client first knew that the key was gone. */
  goneAt: number
}

export const LOCK_NAME = 'lock'
export const LOCK_PREFIX = `${LOCK_NAME}/`

export class Lock {
  readonly claims: Claim[] = []
  private readonly name: string
  private readonly world: World
  private readonly msAtLeast: number

  /** `msAtLeast` is as in checker.ts. */
  constructor(name: string, world: World, msAtLeast: number) {
    this.name = name
    this.world = world
    this.msAtLeast = msAtLeast
  }

  newClaim(): Claim {
    const lease = BigInt(this.claims.length + 1)
    const claim = {
      lease,
      key: keyOf(LOCK_NAME, lease),
      trustedUntil: 0,
      created: null,
      heldSince: null,
      isGivenUp: false,
      goneAt: Number.POSITIVE_INFINITY,
    }
    this.claims.push(claim)
    return claim
  }

  isTrusted({ isGivenUp, trustedUntil }: Claim): boolean {
    return !isGivenUp && trustedUntil > this.world.now
  }

  get holder(): Claim | undefined {
    return this.claims.find(claim => claim.heldSince !== null && this.isTrusted(claim))
  }

  /** A grant or a renewal that was called at `at` has succeeded. */
  onRenewed(claim: Claim, at: number, seconds: number): void {
    claim.trustedUntil = Math.max(claim.trustedUntil, at + (seconds * 1000 - 2) * this.msAtLeast)
  }

  onLeaseMissing(claim: Claim): void {
    this.check(!this.isTrusted(claim), `no lease ends early: ${claim.lease} is missing`)
  }

  /** A listing that was called at `at` has returned these keys, to the client of `own` if any. */
  onListed(kvs: readonly KeyValue[], at: number, own: Claim | null): void {
    for (const claim of this.claims) {
      if (claim.created === null || claim.created.at >= at) continue
      const found = kvs.find(({ key }) => key === claim.key)
      if (found === undefined) {
        this.check(!this.isTrusted(claim), `no lease ends early: ${claim.key} is missing`)
        claim.goneAt = Math.min(claim.goneAt, this.world.now)
        continue
      }
      this.check(claim.goneAt >= at, `no released lock returns: ${claim.key}`)
      const isSame = found.create_revision === claim.created.revision && found.lease === claim.lease
      this.check(isSame, `${claim.key} keeps its lease and its place in the queue`)
    }
    const [first] = kvs.toSorted((one, other) => one.create_revision - other.create_revision)
    if (own !== null && first?.key === own.key) this.onHeld(own)
  }

  onHeld(own: Claim): void {
    if (!this.isTrusted(own)) return
    this.check((this.holder ?? own) === own, 'a lock has one holder')
    own.heldSince ??= this.world.now
  }

  check(condition: boolean, claim: string): void {
    if (!condition) throw new Violation(`${claim} (${this.name}, ${this.world.now} µs)`)
  }
}
