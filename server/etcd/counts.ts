// Every page of a list reports how many keys are left, which would take quadratic time if each
// counted them. So the front remembers one count for each list in progress, and counts only the keys
// between that place and the next page. A count never changes, since no revision is issued twice.

import type { ByteString } from '../base/bytes.ts'
import type { Scan } from '../shardkv/keyspaces/calls.ts'
import { countKeys } from './pages.ts'
import type { Scope } from './scope.ts'

/** The number of keys from `from` to the end of the list. */
type Known = { readonly from: ByteString; readonly count: number }

const LISTS_MAX = 1_000
/** A shorter rest costs less to count than to remember. */
const COUNT_MIN = 100

export class Counts {
  /** The least recently used comes first. */
  private readonly lists = new Map<string, Known>()

  /** Returns a function that counts the scan's keys cheaply; null if nothing is known of them. */
  counter(scope: Scope, scan: Scan): (() => Promise<number>) | null {
    const known = this.lists.get(nameOf(scope, scan))
    if (known === undefined || (scan.to !== '' && scan.from >= scan.to)) return null
    const { from, count } = known
    return async () => {
      if (scan.from === from) return count
      if (scan.from < from) return count + (await countKeys(scope, { ...scan, to: from }))
      return count - (await countKeys(scope, { ...scan, from, to: scan.from }))
    }
  }

  /** `scan` has the revision that was read. */
  remember(scope: Scope, scan: Scan, known: Known): void {
    if (known.count < COUNT_MIN) return
    const name = nameOf(scope, scan)
    this.lists.delete(name)
    this.lists.set(name, known)
    const [oldest = ''] = this.lists.keys()
    if (this.lists.size > LISTS_MAX) this.lists.delete(oldest)
  }
}

function nameOf({ client }: Scope, { revision, to }: Scan): string {
  return `${client.id} ${revision} ${to}`
}
