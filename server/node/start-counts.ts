// Reads and writes `starts.json` in a data directory. The file counts how often this replica has
// started, and keeps the last known counts of its peers. A count that falls reveals a directory
// restored from an old copy (network/rollback-detection.ts). The file is written before the first
// message is sent. Older releases ignore it.

import fs from 'node:fs'
import path from 'node:path'
import { isRecord } from '../base/json.ts'
import { isCode } from '../credentials/secrets.ts'
import type { KnownStart, StartCounts } from '../network/transport.ts'
import { replaceDataFile } from '../storage/atomic-file.ts'

const FORMAT = 1
export const STARTS_FILE = 'starts.json'

/** Opens the file and counts this start. */
export function openStartCounts(dir: string): StartCounts {
  const { count: before, peers } = read(path.join(dir, STARTS_FILE))
  const count = before + 1
  const save = () => {
    const value = { format: FORMAT, count, peers: Object.fromEntries(peers) }
    replaceDataFile(dir, STARTS_FILE, `${JSON.stringify(value, null, 2)}\n`)
  }
  save()
  return {
    count,
    recall: replica => peers.get(String(replica)) ?? null,
    remember: (replica, start) => {
      peers.set(String(replica), start)
      save()
    },
  }
}

function read(file: string): { readonly count: number; readonly peers: Map<string, KnownStart> } {
  const peers = new Map<string, KnownStart>()
  const value = readJson(file)
  if (!isRecord(value) || typeof value.count !== 'number') return { count: 0, peers }
  for (const [replica, known] of Object.entries(isRecord(value.peers) ? value.peers : {})) {
    if (!isRecord(known)) continue
    const { incarnation, start, count } = known
    if (typeof incarnation !== 'string' || typeof start !== 'string') continue
    if (typeof count === 'number') peers.set(replica, { incarnation, start, count })
  }
  return { count: value.count, peers }
}

/**
 * Parses the file. Returns null if it is missing or damaged; peers then treat the directory as
 * rolled back.
 */
function readJson(file: string): unknown {
  try {
    return JSON.parse(fs.readFileSync(file, 'utf8'))
  } catch (error) {
    // A file that merely cannot be read now must not be replaced by one that starts from zero.
    if (error instanceof SyntaxError || isCode(error, 'ENOENT')) return null
    throw error
  }
}
