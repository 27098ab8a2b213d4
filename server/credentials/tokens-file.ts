// Reads, watches and rewrites the file of client tokens. Nodes reload it when it changes, and the
// dashboard edits it. An unreadable or invalid file leaves the previous tokens in effect.

import { type FSWatcher, watch } from 'node:fs'
import { basename, dirname } from 'node:path'
import * as z from 'zod'
import { hasJobRole, type TokenRecord } from '../base/tokens.ts'
import { every } from '../process/aligned-timer.ts'
import { hasCode } from '../process/foreign-errors.ts'
import { describe, type Lifecycle } from '../process/lifecycle.ts'
import { replaceFile } from '../storage/atomic-file.ts'
import { stampOf } from './reloaded-file.ts'
import { readSecret } from './secrets.ts'
import { TOKEN_RECORD } from './token-sync.ts'

/** The polling interval, for file systems without change notifications, such as network ones. */
const POLL_MS = 10_000
const SHAPE = '[{"name": "…", "role": "reader", "hash": "SHA-256 of the token in hex"}]'

/**
 * Keeps `auth` in sync with the file until stopped, including changes since the caller first read
 * it.
 */
export function followTokens(
  path: string,
  auth: { replaceTokens(tokens: readonly TokenRecord[]): void },
  { log, onReload }: Pick<Lifecycle, 'log' | 'onReload'>,
): { stop(): void } {
  let known: string | null = null
  const read = (isLogged: boolean): void => {
    try {
      const tokens = readTokens(path, warning => log('warn', warning, { path }))
      auth.replaceTokens(tokens)
      if (isLogged) log('info', 'reloaded tokens', { event: 'tokensRead', tokens: tokens.length })
    } catch (error) {
      log('error', 'failed to reload the tokens file: keeping the previous tokens', {
        event: 'tokensUnreadable',
        error: describe(error),
      })
    }
  }
  const poll = (): void => {
    const stamp = stampOf(path)
    if (stamp === known) return
    const isFirst = known === null
    known = stamp
    read(!isFirst)
  }
  const watcher = watchFolder(path, poll)
  poll() // a change before the watch began causes no notification
  const stopPolls = every(POLL_MS, poll)
  onReload(() => {
    known = stampOf(path)
    read(true)
  })
  return {
    stop: () => {
      stopPolls()
      watcher?.close()
    },
  }
}

/**
 * Throws an error that names the file and its mistake. `warn` is called for valid but ambiguous
 * entries.
 */
export function readTokens(path: string, warn?: (text: string) => void): readonly TokenRecord[] {
  const text = readSecret(path)
  try {
    const tokens = decodeTokens(text)
    if (warn !== undefined) for (const warning of warningsAbout(tokens, text)) warn(warning)
    return tokens
  } catch (error) {
    const message = error instanceof Error ? error.message.replace(/\s+/g, ' ') : String(error)
    // JSON.parse quotes the text, which is a secret if the path of a token was given by mistake.
    const mistake = hasCode(message, 'JSON_QUOTED') ? 'not valid JSON' : message
    throw new Error(`${path} is not a list of tokens: ${mistake}; expected ${SHAPE}`)
  }
}

const TOKEN_RECORDS = z.array(TOKEN_RECORD)

/** Reads a token file: a JSON array of records. Throws an Error that names the first fault. */
export function decodeTokens(text: string): readonly TokenRecord[] {
  const found = TOKEN_RECORDS.safeParse(JSON.parse(text))
  if (found.success) return found.data
  throw new Error(`token file: ${z.prettifyError(found.error)}`)
}

/**
 * Yields warnings about ambiguous or useless entries. They are not errors, because earlier releases
 * accepted them and a node must still start.
 */
function* warningsAbout(tokens: readonly TokenRecord[], text: string): Iterable<string> {
  const names = new Map<string, string>()
  for (const { name, role, hash, prefix } of tokens) {
    const earlier = names.get(hash)
    if (earlier !== undefined)
      yield `tokens ${earlier} and ${name} have the same hash: the later one applies`
    if (prefix?.includes('\ufffd')) yield `the prefix of token ${name} is not valid UTF-8`
    if (prefix !== undefined && hasJobRole({ role }))
      yield `token ${name} cannot do its job with a prefix: remove the prefix`
    names.set(hash, name)
  }
  // Detect duplicate members by counting: outside strings, JSON has one colon per member.
  const written = text.replace(/"(?:[^"\\]|\\.)*"/g, '').split(':').length - 1
  if (written > tokens.flatMap(Object.keys).length)
    yield 'a token has the same member twice: the later one applies'
}

/**
 * Reads, changes and atomically replaces the file. There is no lock: two dashboards that share a
 * file must not change it at the same time.
 */
export function changeTokens(
  path: string,
  change: (tokens: readonly TokenRecord[]) => readonly TokenRecord[],
): void {
  const next = change(readTokens(path))
  const text = `${JSON.stringify(next, null, 2)}\n`
  decodeTokens(text) // throws rather than write a file that cannot be read back
  replaceFile(path, text, { isShared: true })
}

/** Watches the folder, because replacing the file would end a watch on the file itself. */
function watchFolder(path: string, poll: () => void): FSWatcher | null {
  try {
    const watcher = watch(dirname(path), { persistent: false }, (_, name) => {
      if (name === null || name === basename(path)) poll()
    })
    watcher.on('error', () => watcher.close()) // polling continues
    return watcher
  } catch {
    return null // for example out of watches: polling continues
  }
}
