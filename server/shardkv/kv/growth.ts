// Keeps the last of a group's disk space from whoever fills it. Once a majority's disks are tight,
// each keyspace and each native token may grow by an allowance, and then gets `diskFull`. The fastest
// writer uses that up first, and the others have the rest of the space. Only the leader counts, and
// only what it proposes depends on that.

import type { ByteString } from '../../base/bytes.ts'
import type { MachineContext } from '../../base/machine.ts'
import { dataKey, decodeVersioned } from '../layout.ts'
import type { GroupState } from '../state.ts'
import { addsData } from './admission.ts'
import { bytesOf, type Write } from './operation.ts'

type Context = Pick<MachineContext<unknown>, 'isShortOfSpace' | 'store' | 'now'>
type KeyWrite = { readonly key: ByteString; readonly write: Write | null }

/** `refusedAt` is in µs. */
export type Grower = {
  readonly kind: 'keyspace' | 'token'
  readonly name: string
  refusedAt: number | null
}

/** A sixteenth of the default space between a tight disk and a full one. */
export const ALLOWANCE_BYTES = 16 * 1024 * 1024
/** What a native key takes beside its name and value. */
const KEY_BYTES = 32

export class Growth {
  private readonly state: GroupState
  /** For a token, `bytes` is its growth. For a keyspace, it is the size from which that counts. */
  private readonly growers = new Map<string, Grower & { bytes: number }>()

  constructor(state: GroupState) {
    this.state = state
  }

  get refused(): readonly Grower[] {
    return [...this.growers.values()].filter(({ refusedAt }) => refusedAt !== null)
  }

  /** Whether anything has to be counted. Forgets all once there is space again. */
  isCounting({ isShortOfSpace }: Context): boolean {
    if (!isShortOfSpace && this.growers.size > 0) this.growers.clear()
    return isShortOfSpace
  }

  admitsKeyspace(name: string, bytes: number, context: Context): boolean {
    const grower = this.growerOf('keyspace', name, bytes)
    return admits(grower, bytes - grower.bytes, context)
  }

  /** An overwrite counts with its difference, and a delete gives its bytes back. An expiry does not. */
  admitsWrites(tokenName: string, writes: readonly KeyWrite[], context: Context): boolean {
    const grower = this.growerOf('token', tokenName, 0)
    const adds = writes.some(({ write }) => addsData(write))
    if (adds && !admits(grower, grower.bytes, context)) return false
    for (const write of writes) grower.bytes += this.changeOf(write, context)
    return true
  }

  private growerOf(kind: Grower['kind'], name: string, bytes: number): Grower & { bytes: number } {
    const create = () => ({ kind, name, bytes, refusedAt: null })
    return this.growers.getOrInsertComputed(`${kind} ${name}`, create)
  }

  private changeOf({ key, write }: KeyWrite, { store }: Context): number {
    const shard = this.state.shardOfKey(key)
    if (shard === null || write === null || write.op === 'touch') return 0
    const sizeWith = (value: Uint8Array): number => KEY_BYTES + key.length + value.length
    const stored = store.find(dataKey(shard, key))
    const before = stored === undefined ? 0 : sizeWith(decodeVersioned(stored).value)
    return (addsData(write) ? sizeWith(bytesOf(write)) : 0) - before
  }
}

function admits(grower: Grower, grown: number, { now }: Context): boolean {
  if (grown >= ALLOWANCE_BYTES) grower.refusedAt = now.micros
  return grown < ALLOWANCE_BYTES
}
