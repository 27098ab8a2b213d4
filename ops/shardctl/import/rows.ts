// Parses a table into rows with line numbers, one chunk of text at a time. Streaming with
// csv-parse's own `info` for each row takes three times as long.

import { type Options, Parser } from 'csv-parse'
import { UsageError } from '../session.ts'

/** A parsed row, and the number of the line on which it ends. */
export type Row = { readonly fields: readonly string[]; readonly line: number }

class RowParser extends Parser {
  readonly rows: Row[] = []

  override push(fields: readonly string[] | null): boolean {
    if (fields !== null) this.rows.push({ fields, line: this.info.lines })
    return true
  }
}

/** On a parse error, yields all earlier rows and then throws a UsageError. */
export async function* rowsIn(
  text: AsyncIterable<string>,
  options: Options,
): AsyncGenerator<readonly Row[]> {
  const parser = new RowParser(options)
  parser.on('error', () => undefined) // `step` receives the error through its callback
  async function* step(run: (done: (error?: Error | null) => void) => void) {
    const error = await new Promise<Error | null | undefined>(run)
    yield parser.rows.splice(0)
    if (error) throw new UsageError(`the table cannot be read: ${error.message}`)
  }
  for await (const part of text) yield* step(done => parser.write(part, done))
  yield* step(done => parser.end(done))
}
