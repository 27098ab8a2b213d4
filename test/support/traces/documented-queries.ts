// Runs the SQL examples of docs/on-call/trace-archive.md on an exported file.

import { readFileSync } from 'node:fs'
import Database from 'better-sqlite3'

const PAGE = new URL('../../../docs/on-call/trace-archive.md', import.meta.url)

export function rowsOf(file: string, sql: string) {
  const db = new Database(file, { readonly: true })
  try {
    return db.prepare(sql).all()
  } finally {
    db.close()
  }
}

/** The rows of each query, in the order of the page. */
export function runDocumentedQueries(file: string) {
  const blocks = readFileSync(PAGE, 'utf8').matchAll(/```sql\n(.*?)```/gs)
  return [...blocks].map(([, sql]) => rowsOf(file, sql))
}
