// What processes hold in memory, without the files that they have mapped.

import { readFileSync } from 'node:fs'

/** MB that a process has in memory; 0 when it is gone. */
export function memoryOf(pid: number | undefined): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, 'utf8')
    return Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1_000
  } catch {
    return 0
  }
}
