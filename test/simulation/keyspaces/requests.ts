// Draws requests of etcd's KV service, on few keys so that they meet.

import {
  COMPARE,
  DELETE_REQUEST,
  PUT_REQUEST,
  RANGE_REQUEST,
} from '../../../server/etcd/wire/messages.ts'
import type { Random } from '../../support/random.ts'
import type { Keys, Request } from './model.ts'

/** Writes of one transaction go to different prefixes, since etcd refuses overlapping ones. */
const PREFIXES = ['a', 'b', 'c']
const DIGITS = [...'01234567']
const MOD = 2
const LESS = 2
const NO_OP = {
  request_range: null,
  request_put: null,
  request_delete_range: null,
  request_txn: null,
}

export class Requests {
  private readonly random: Random
  private values = 0

  constructor(random: Random) {
    this.random = random
  }

  /** `keys` and `revision` are the newest that a client has seen. */
  draw(keys: Keys, revision: number, lease: bigint): Request {
    const { random } = this
    const prefix = random.pick(PREFIXES)
    const past = Math.max(1, revision + 2 - random.skewed(0, 30))
    return random.pick([
      () => this.put(this.keyIn(prefix), lease),
      () => this.put(this.keyIn(prefix), lease),
      () => this.fill(prefix, lease),
      () => this.delete(random.chance(0.2) ? this.span() : this.span(prefix)),
      () => this.range(revision),
      () => this.range(revision, past),
      () => this.txn(random.shuffled(PREFIXES), keys, revision),
      () =>
        random.chance(0.5)
          ? this.txn(random.shuffled(PREFIXES), keys, revision)
          : this.heavyTxn(keys, revision),
    ])()
  }

  all(): Request {
    return { ...NO_OP, request_range: { ...RANGE_REQUEST.create(), key: '\0', range_end: '\0' } }
  }

  fill(prefix: string, lease: bigint): Request {
    const digits = this.random.shuffled(DIGITS).slice(0, this.random.between(2, 6))
    const success = digits.map(digit => this.put(prefix + digit, lease))
    return { ...NO_OP, request_txn: { compare: [], success, failure: [] } }
  }

  /** One key, one prefix, or without a `prefix` also all keys from some key on. */
  span(prefix?: string): { readonly key: string; readonly range_end: string } {
    const { random } = this
    const first = prefix ?? random.pick(PREFIXES)
    if (prefix === undefined && random.chance(0.5)) return { key: first, range_end: '\0' }
    if (random.chance(0.5)) return { key: first, range_end: `${first}~` }
    return { key: this.keyIn(first), range_end: '' }
  }

  private keyIn(prefix: string): string {
    return prefix + this.random.pick(DIGITS)
  }

  private put(key: string, lease: bigint): Request {
    const fields = {
      key,
      lease,
      value: Buffer.from(`v${++this.values}`),
      prev_kv: this.random.chance(0.3),
    }
    return { ...NO_OP, request_put: { ...PUT_REQUEST.create(), ...fields } }
  }

  private delete(span: object): Request {
    const fields = { ...span, prev_kv: this.random.chance(0.5) }
    return { ...NO_OP, request_delete_range: { ...DELETE_REQUEST.create(), ...fields } }
  }

  private range(current: number, revision = 0): Request {
    const { random } = this
    const option = random.pick([
      {},
      {},
      { count_only: true },
      { keys_only: true },
      { sort_order: 2 },
      { min_mod_revision: Math.max(1, current - 5) },
    ])
    const fields = { ...this.span(), ...option, revision, limit: random.pick([0, 0, 1, 5]) }
    return { ...NO_OP, request_range: { ...RANGE_REQUEST.create(), ...fields } }
  }

  private txn([prefix, ...others]: readonly string[], keys: Keys, revision: number): Request {
    const { random } = this
    const branch = (): Request[] => {
      const ops = [
        random.chance(0.7) ? this.put(this.keyIn(prefix), 0n) : this.delete(this.span(prefix)),
        this.range(revision),
        ...(others.length > 0 ? [this.txn(others, keys, revision)] : []),
      ]
      return random.shuffled(ops).slice(0, random.between(0, ops.length))
    }
    const compare = Array.from({ length: random.between(0, 2) }, () => this.compare(keys))
    return { ...NO_OP, request_txn: { compare, success: branch(), failure: branch() } }
  }

  /** Exceeds a small budget: its comparisons hold for most keys, and its deletes may overlap. */
  private heavyTxn(keys: Keys, revision: number): Request {
    const { random } = this
    const [kept, ...emptied] = random.shuffled(PREFIXES)
    const ops = [
      ...random
        .shuffled(DIGITS)
        .slice(0, 2)
        .map(digit => this.put(kept + digit, 0n)),
      ...[1, 2, 3].map(() => this.delete(this.span(random.pick(emptied)))),
      ...[1, 2].map(() => this.range(revision)),
    ]
    const branch = () => random.shuffled(ops).slice(0, random.between(2, ops.length))
    const unchanged = () => {
      const operand = { target: MOD, result: LESS, mod_revision: BigInt(revision + 1) }
      return { ...this.compare(keys), key: random.pick(PREFIXES), range_end: '\0', ...operand }
    }
    const compare = Array.from({ length: random.between(0, 4) }, unchanged)
    if (random.chance(0.5)) compare.push(this.compare(keys))
    return { ...NO_OP, request_txn: { compare, success: branch(), failure: branch() } }
  }

  private compare(keys: Keys): object {
    const { random } = this
    const span = this.span(random.pick(PREFIXES))
    const seen = keys.get(span.key)
    return {
      ...COMPARE.create(),
      ...span,
      target: random.between(0, 4),
      result: random.pick([0, 0, 1, 2, 3]),
      version: BigInt(seen?.version ?? 0),
      create_revision: BigInt(seen?.create_revision ?? 0),
      mod_revision: BigInt(seen?.mod_revision ?? 0),
      value: seen?.value ?? Buffer.from('v5'),
      lease: seen?.lease ?? 0n,
    }
  }
}
