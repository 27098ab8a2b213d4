// Reports what an import leaves out or had to assume: each kind of note once, with its first
// position and its count.

import { isUtf8 } from 'node:buffer'
import { type Pair, strictBase64 } from './fields.ts'

/** The most kinds of notes, since a file can have any number of unknown member names. */
const KINDS_MAX = 50
/** This many keys are remembered to find duplicates. */
const KEYS_MAX = 100_000

export class Notes {
  private readonly kinds = new Map<string, { readonly where: string; count: number }>()
  private readonly keys = new Set<string>()
  private areAllBase64 = true
  /**
   * Whether some value has base64 padding or decodes to text. Being valid base64 is not enough,
   * because any four digits or letters are.
   */
  private looksEncoded = false

  add(text: string, where = ''): void {
    const kind =
      this.kinds.has(text) || this.kinds.size < KINDS_MAX ? text : 'further notes are not shown'
    const known = this.kinds.get(kind)
    if (known === undefined) this.kinds.set(kind, { where, count: 1 })
    else known.count += 1
  }

  /** Passes the pairs on, and notes what is suspicious in any format. */
  *inspect(pairs: Iterable<Pair>): Generator<Pair> {
    for (const pair of pairs) {
      const { key, value, where } = pair
      if (this.keys.has(key)) this.add('a key is repeated, and its last value wins', where)
      else if (this.keys.size < KEYS_MAX) this.keys.add(key)
      if (this.areAllBase64 && value.length > 0) this.inspectValue(value)
      yield pair
    }
  }

  *texts(): Generator<string> {
    for (const [text, { where, count }] of this.kinds) {
      yield where === '' ? text : `${where}${count > 1 ? ` and ${count - 1} more` : ''}: ${text}`
    }
    if (this.areAllBase64 && this.looksEncoded) {
      yield 'all values look like base64 and are not decoded; for a dump in JSON, use --format etcd or --format consul'
    }
  }

  private inspectValue(value: Pair['value']): void {
    const bytes = typeof value === 'string' ? strictBase64(value) : null
    if (bytes === null) this.areAllBase64 = false
    else this.looksEncoded ||= value.at(-1) === '=' || isUtf8(bytes)
  }
}
