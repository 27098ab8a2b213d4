// The data of the size benchmark. A key's value follows from its number, so any read can be checked.

import { randomBytes, randomInt } from 'node:crypto'
import type { Clerk } from '../../../server/client/clerk.ts'

export const PREFIX = 'data/'
/** Holds every tenth key of each kind. */
export const TENTH_PREFIX = `${PREFIX}0/`

type Kind = { name: string; keys: number; valueBytes: number; batchKeys: number }

const FULL_SIZE: readonly Kind[] = [
  { name: 'large', keys: 125_000, valueBytes: 16_000, batchKeys: 16 },
  { name: 'small', keys: 2_000_000, valueBytes: 80, batchKeys: 500 },
]
const LOADERS = 8
/** Values are slices of this pool, which is far larger than the window of a compressor. */
const POOL = randomBytes(64e6)

/** A bijection of 32-bit numbers, so that keys arrive in no order. */
function scrambled(number: number): number {
  return Math.imul(number, 0x9e3779b1) >>> 0
}

function entryOf({ name, valueBytes }: Kind, number: number) {
  const id = scrambled(number)
  const at = id % (POOL.length - valueBytes)
  const key = `${PREFIX}${number % 10}/${name}/${id.toString(16).padStart(8, '0')}`
  return { op: 'put', key, value: POOL.subarray(at, at + valueBytes) } as const
}

export class Data {
  readonly keys: number
  /** Of keys and values. */
  readonly megabytes: number
  private readonly kinds: readonly Kind[]

  /** `scale` is 1 for the full size. */
  constructor(scale: number) {
    this.kinds = FULL_SIZE.map(kind => ({
      ...kind,
      keys: 10 * Math.ceil((kind.keys * scale) / 10),
    }))
    const bytesOf = (kind: Kind) => kind.keys * (kind.valueBytes + entryOf(kind, 0).key.length)
    this.keys = this.kinds.reduce((sum, kind) => sum + kind.keys, 0)
    this.megabytes = this.kinds.reduce((sum, kind) => sum + bytesOf(kind), 0) / 1e6
  }

  /** Writes every `step`th key. */
  async write(clerk: Clerk, step = 1): Promise<void> {
    const batches = this.batches(step)
    const load = async (): Promise<void> => {
      for (const batch of batches) {
        for (const result of await clerk.batch(batch)) {
          if (result.type === 'failed') throw result.error
        }
      }
    }
    await Promise.all(Array.from({ length: LOADERS }, load))
  }

  /** Reads a random key, and throws if its value is wrong. */
  async checkOne(clerk: Clerk, mayBeAbsent: () => boolean): Promise<void> {
    const kind = this.kinds[randomInt(this.kinds.length)]
    const { key, value } = entryOf(kind, randomInt(kind.keys))
    const mayHaveBeenAbsent = mayBeAbsent()
    const found = await clerk.get(key)
    if (!(found ? value.equals(found.value) : mayHaveBeenAbsent || mayBeAbsent())) {
      throw new Error(`${key} ${found ? 'has a wrong value' : 'is missing'}`)
    }
  }

  private *batches(step: number) {
    for (const kind of this.kinds) {
      for (let first = 0; first < kind.keys; first += kind.batchKeys * step) {
        const length = Math.min(kind.batchKeys, (kind.keys - first) / step)
        yield Array.from({ length }, (_, index) => entryOf(kind, first + index * step))
      }
    }
  }
}
