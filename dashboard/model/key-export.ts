// Streams keys in the format of `shardctl export`, holding one page of them at a time. A file that
// breaks off must not pass for a whole one, even behind a proxy that hides the broken connection.
// So every piece but the last ends inside a line, and a failure adds a line that is not JSON.
// `shardctl import` refuses both.

import { exportLine } from '../../ops/cluster-state/export-line.ts'
import { type ListSources, listKeys } from '../../server/client/bulk/list.ts'
import { ShardglassError } from '../../server/client/clerk.ts'

/** Each export holds a page of up to 8 MiB, in several encodings. */
const EXPORTS_MAX = 4
/** The time for one page, which outlasts an election or the loss of a node. */
const PAGE_MS = 30_000
const PIECE_CHARS = 64 * 1024
const LINE_END = '}\n'

export class KeyExports {
  private running = 0

  /** The export counts from its first piece until the generator has ended, or has been ended. */
  async *pieces(sources: ListSources, prefix: string): AsyncGenerator<string> {
    if (this.running >= EXPORTS_MAX) throw busy()
    this.running += 1
    let text = ''
    let hasBegun = false
    try {
      for await (const key of listKeys({ prefix, values: true, timeoutMs: PAGE_MS }, sources)) {
        text += `${exportLine(key)}\n`
        if (text.length < PIECE_CHARS) continue
        hasBegun = true
        yield text.slice(0, -LINE_END.length)
        text = LINE_END
      }
      yield text
    } catch (error) {
      if (hasBegun) yield `${text}INCOMPLETE EXPORT: ${JSON.stringify(reasonOf(error))}\n`
      throw error
    } finally {
      this.running -= 1
    }
  }
}

function busy(): ShardglassError {
  const detail = `This dashboard is already sending ${EXPORTS_MAX} exports. Try again when one has ended`
  return new ShardglassError({ code: 'overloaded', outcome: 'not_applied', detail })
}

function reasonOf(error: unknown): string {
  return error instanceof ShardglassError ? error.detail : 'internal dashboard error'
}

/** A file name that is safe in a header and on any disk, such as `keys-users-2027-01-04.jsonl`. */
export function exportName(prefix: string, nowMs: number): string {
  const words = prefix.slice(0, 60).match(/[A-Za-z0-9_]+/g) ?? []
  return `${['keys', ...words, new Date(nowMs).toISOString().slice(0, 10)].join('-')}.jsonl`
}
