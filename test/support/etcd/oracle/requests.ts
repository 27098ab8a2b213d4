// Draws requests of etcd's protocol, valid and invalid. Few keys, values and leases make them collide.

import type { Random } from '../../random.ts'

const LONGEST = 'k'.repeat(1024)
const KEYS = [
  ...['a', 'a\0', 'a/1', 'a/2', 'a/3', 'a0', 'ab', 'b', 'b/\xff', 'b/\xff\xff', 'c', 'c/d/e', 'z'],
  ...[
    '\0',
    '\0\0',
    '\x01',
    '\x7f',
    '\x80',
    '\xc3\xa9',
    '\xc3',
    '\xff',
    '\xff\0',
    '\xff\xff',
    '"\\\n',
  ],
  LONGEST,
]
const BOUNDS = [...KEYS, 'a/', 'b0', 'm/', 'm0', `${LONGEST}\0`, `${LONGEST}kkkk`, `${LONGEST}z`]
const VALUES = ['', '0', '1', '10', 'x', '\0', '\xff\xfe'].map(text => Buffer.from(text, 'latin1'))
const HUGE = 2n ** 63n - 1n
export const LEASES = [1n, 2n, 255n, 2n ** 53n + 1n, HUGE, -1n, -HUGE - 1n, 0x7edcba9876543210n]

export function bulkKey(index: number): string {
  return `m/${String(index).padStart(5, '0')}`
}

export class Requests {
  revision = 1
  compacted = -1
  /** How many keys `bulkKey` has named in this phase. */
  bulk = 0
  /** The size of this phase's large values. */
  largeBytes = 0
  private readonly random: Random

  constructor(random: Random) {
    this.random = random
  }

  key(): string {
    const { random } = this
    if (random.chance(0.004)) return ''
    if (this.bulk > 0 && random.chance(0.5)) return bulkKey(random.between(0, this.bulk))
    if (random.chance(0.02)) return String.fromCharCode(random.between(0, 255))
    return random.pick(KEYS)
  }

  /** `wide` is the chance of a range of keys. */
  span(wide = 0.6) {
    const { random } = this
    if (!random.chance(wide)) return { key: this.key() }
    const bound = () => (random.chance(0.5) ? random.pick(BOUNDS) : this.key())
    const bounds = [bound(), bound()]
    const [key, end] = random.chance(0.9) ? bounds.sort() : bounds
    return { key, range_end: random.chance(0.2) ? '\0' : end }
  }

  value(): Buffer {
    const { random } = this
    if (this.largeBytes === 0 || random.chance(0.7)) return random.pick(VALUES)
    return Buffer.alloc(random.between(1, this.largeBytes), String(random.word()))
  }

  lease(): bigint {
    return this.random.chance(0.03) ? 0n : this.random.pick(LEASES)
  }

  someRevision(): number | bigint {
    const { random, revision, compacted } = this
    if (random.chance(0.05)) return random.pick([-1, -7, 1, HUGE, -HUGE - 1n])
    if (random.chance(0.3)) return random.pick([revision, compacted]) + random.between(-1, 2)
    return revision - random.skewed(0, revision - compacted)
  }

  range() {
    const { random } = this
    const limits = [1, 2, 3, 5, 20, -1, HUGE, random.between(1, this.bulk + 1)]
    return {
      ...this.span(0.75),
      ...this.some(0.35, { limit: () => random.pick(limits), revision: () => this.someRevision() }),
      ...this.some(0.3, {
        sort_order: () => random.between(0, 2),
        sort_target: () => random.between(0, 4),
      }),
      ...this.flags(0.12, 'serializable', 'keys_only', 'count_only'),
      ...this.some(0.06, {
        min_mod_revision: () => this.someRevision(),
        max_mod_revision: () => this.someRevision(),
        min_create_revision: () => this.someRevision(),
        max_create_revision: () => this.someRevision(),
      }),
    }
  }

  put(mayKeep = true) {
    const keeps = this.flags(mayKeep ? 0.08 : 0, 'ignore_value', 'ignore_lease')
    return {
      key: this.key(),
      ...this.some(keeps.ignore_value ? 0.1 : 1, { value: () => this.value() }),
      ...this.some(keeps.ignore_lease ? 0.1 : 0.2, { lease: () => this.lease() }),
      ...this.flags(0.4, 'prev_kv'),
      ...keeps,
    }
  }

  deletion() {
    return { ...this.span(0.15), ...this.flags(0.5, 'prev_kv') }
  }

  compare() {
    const { random } = this
    const operands = [
      { version: random.pick([0, 0, 1, 2, 5, -1, HUGE]) },
      { create_revision: random.chance(0.4) ? 0 : this.someRevision() },
      { mod_revision: random.chance(0.3) ? 0 : this.someRevision() },
      { value: random.pick(VALUES) },
      { lease: random.chance(0.4) ? 0n : this.lease() },
    ]
    const target = random.between(0, 4)
    const operand = random.chance(0.05) ? random.pick(operands) : operands[target]
    const result = random.chance(0.02) ? 9 : random.between(0, 3)
    return { ...this.span(0.25), target, result, ...operand }
  }

  /**
   * etcd panics if a put keeps the value of a key that its transaction has deleted, so a transaction
   * has either such puts or deletes.
   */
  txn(style = this.random.pick(['reads', 'keeps', 'deletes', 'deletes']), depth = 0) {
    const { random } = this
    const list = (max, draw) => Array.from({ length: random.between(0, max) }, draw)
    const op = () => {
      if (random.chance(0.003)) return {}
      if (random.chance(0.15) && depth < 4) return { request_txn: this.txn(style, depth + 1) }
      if (style === 'reads' || random.chance(0.35)) return { request_range: this.range() }
      if (style === 'deletes' && random.chance(0.35))
        return { request_delete_range: this.deletion() }
      return { request_put: this.put(style === 'keeps') }
    }
    const success = list(4, op)
    if (random.chance(0.01))
      for (const length = random.between(122, 129); success.length < length;)
        success.push({ request_range: { key: 'a' } })
    return { compare: list(2, () => this.compare()), success, failure: list(3, op) }
  }

  watch() {
    const { random, compacted } = this
    const start = this.someRevision()
    // etcd cannot say "compacted at 0", and reads nothing from −1 until its first compaction.
    const isOdd = start < 0 && compacted <= 0
    return {
      ...this.span(0.75),
      ...this.some(isOdd ? 0 : 0.6, { start_revision: () => start }),
      ...this.flags(0.4, 'prev_kv', 'fragment'),
      ...this.some(0.25, {
        filters: () => random.pick([[0], [1], [0, 1], [1, 1], [5]]),
        watch_id: () => random.pick([1n, 2n, 3n, 7n, -2n, HUGE]),
      }),
    }
  }

  private some(chance: number, draws: Record<string, () => unknown>) {
    const chosen = Object.entries(draws).filter(() => this.random.chance(chance))
    return Object.fromEntries(chosen.map(([name, draw]) => [name, draw()]))
  }

  private flags(chance: number, ...names: readonly string[]) {
    return this.some(chance, Object.fromEntries(names.map(name => [name, () => true])))
  }
}
