// Lists and counts as reads of a history of transactions. Neither is a snapshot: each key is read at its own moment
// between the call and the return. No key of these histories is deleted.

import { findAnomaly, type TransactionRecord } from './transactions.ts'

export type ScanRecord = Pick<TransactionRecord, 'client' | 'calledAt' | 'returnedAt'> & {
  /** The keys of the history that it covers, whether they exist or not. */
  readonly keys: readonly string[]
  /** The entries of a list, or the result of a count. */
  readonly found: TransactionRecord['reads'] | number
}

/** What cannot have happened, in the transactions or in the scans; null if all of it fits one order. */
export function findAnomalyWithScans(
  transactions: readonly TransactionRecord[],
  scans: readonly ScanRecord[],
): string | null {
  const history = [...transactions, ...scans.flatMap(asReads)]
  const creations = creationsIn(history)
  for (const scan of scans) {
    const wrong = findWrongKey(scan, creations) ?? findWrongCount(scan, creations)
    if (wrong !== null) return `${scan.client} [${scan.calledAt}, ${scan.returnedAt}] ${wrong}`
  }
  return findAnomaly(history)
}

/** A list has also read the keys that it leaves out, as absent. */
function asReads({ client, keys, found, ...times }: ScanRecord): readonly TransactionRecord[] {
  if (typeof found === 'number') return []
  return keys.map(key => {
    const read = found.find(entry => entry.key === key) ?? { key, version: 0, value: null }
    return { client: `list of ${client}`, ...times, outcome: 'done', reads: [read], writes: [] }
  })
}

/** Key → from when on it may exist, and from when on it must. */
type Creations = Readonly<Record<'earliest' | 'latest', Map<string, number>>>
const NEVER = Number.POSITIVE_INFINITY

function creationsIn(history: readonly TransactionRecord[]): Creations {
  const creations: Creations = { earliest: new Map(), latest: new Map() }
  const note = (times: Map<string, number>, key: string, at: number) => {
    times.set(key, Math.min(at, times.get(key) ?? NEVER))
  }
  for (const { outcome, reads, writes, calledAt, returnedAt } of history) {
    if (outcome === 'refused') continue
    for (const { key } of writes) note(creations.earliest, key, calledAt)
    for (const { key, value } of [...reads, ...writes]) {
      if (value !== null) note(creations.latest, key, returnedAt)
    }
  }
  return creations
}

function required({ keys, calledAt }: ScanRecord, { latest }: Creations): readonly string[] {
  return keys.filter(key => (latest.get(key) ?? NEVER) < calledAt)
}

function findWrongKey(scan: ScanRecord, creations: Creations): string | null {
  if (typeof scan.found === 'number') return null
  const unlisted = new Set(scan.keys)
  for (const { key } of scan.found) {
    if (!unlisted.delete(key)) return `listed ${key} twice, or out of range`
  }
  const missing = required(scan, creations).find(key => unlisted.has(key))
  return missing === undefined ? null : `did not list ${missing}, which existed before`
}

function findWrongCount(scan: ScanRecord, creations: Creations): string | null {
  const { keys, found, returnedAt } = scan
  if (typeof found !== 'number') return null
  const least = required(scan, creations).length
  const most = keys.filter(key => (creations.earliest.get(key) ?? NEVER) <= returnedAt).length
  return found >= least && found <= most ? null : `counted ${found} keys, not ${least} to ${most}`
}
