// A shardmaster's copy of the newest lines of the audit log, from which the dashboard collects
// them. It is a plain file beside the replica's data, and no part of the replicated state.

import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { appendFile } from 'node:fs/promises'
import { join } from 'node:path'
import {
  type ActLine,
  keyOf,
  linesIn,
  PAGE_LINES_MAX,
  textOfLines,
} from '../../process/act-line.ts'
import { replaceInBackground } from '../../storage/atomic-file.ts'
import { checkPinned } from '../../storage/pinned-folder.ts'

export const ACTS_FILE = 'acts.jsonl'
/** The lines that wait for a dashboard. The file grows to twice as many before it is cut. */
export const HELD_LINES = 10_000

export class ActStore {
  /** Null with storage in memory. */
  private readonly path: string | null
  private readonly boot = randomBytes(4).toString('hex')
  /** By `keyOf`, in the order of their arrival. */
  private readonly lines = new Map<string, ActLine>()
  /** How many lines have been cut off since the start. */
  private cutCount = 0
  /** Whether the file has exactly the lines of earlier writes, so that more can be appended. */
  private isIntact = false
  private turn: Promise<unknown> = Promise.resolve()

  constructor(folder: string | undefined) {
    this.path = folder === undefined ? null : join(folder, ACTS_FILE)
    if (this.path === null || !existsSync(this.path)) return
    for (const line of linesIn(readFileSync(this.path, 'utf8'))) this.lines.set(keyOf(line), line)
  }

  /** Resolves once the lines are on disk. If it rejects, `after` returns them all the same. */
  add(lines: readonly ActLine[]): Promise<void> {
    const added = lines.filter(line => !this.lines.has(keyOf(line)))
    for (const line of added) this.lines.set(keyOf(line), line)
    const excess = this.lines.size >= 2 * HELD_LINES ? this.lines.size - HELD_LINES : 0
    for (const key of this.lines.keys().take(excess)) this.lines.delete(key)
    this.cutCount += excess
    const saved = this.turn.then(() => this.save(added, excess > 0))
    this.turn = saved.catch(() => undefined)
    return saved
  }

  /** The next lines after the response with this cursor. Any other cursor asks for the oldest. */
  after(cursor: string): { readonly cursor: string; readonly lines: readonly ActLine[] } {
    const [boot, position] = cursor.split('-')
    const seen = boot === this.boot ? Math.max(0, Number(position) - this.cutCount) || 0 : 0
    const lines = this.lines.values().drop(seen).take(PAGE_LINES_MAX).toArray()
    return { cursor: `${this.boot}-${this.cutCount + seen + lines.length}`, lines }
  }

  private async save(added: readonly ActLine[], wasCut: boolean): Promise<void> {
    const { path, isIntact } = this
    if (path === null) return
    this.isIntact = false
    checkPinned(path)
    if (!isIntact || wasCut)
      await replaceInBackground({ [path]: textOfLines([...this.lines.values()]) })
    else if (added.length > 0)
      await appendFile(path, textOfLines(added), { mode: 0o600, flush: true })
    this.isIntact = true
  }
}
