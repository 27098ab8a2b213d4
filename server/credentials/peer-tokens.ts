// Reads and reloads the peer token, with which nodes authenticate to each other. During a rotation
// the file holds two tokens, one per line: a node sends the first and accepts both. Replicas can
// therefore be updated one by one without being cut off.

import type { PeerTokens } from '../network/transport.ts'
import { every } from '../process/aligned-timer.ts'
import { describe, type Lifecycle } from '../process/lifecycle.ts'
import { reloadedFile, stampOf } from './reloaded-file.ts'
import { isCode, readSecret } from './secrets.ts'

/**
 * Matches one or two tokens of characters that fit in a header. More lines suggest that the wrong
 * file was given, such as a private key.
 */
const TOKENS = /^[\x21-\x7e]+(?:\s*\n\s*[\x21-\x7e]+)?$/

/**
 * The tokens that HTTP routes accept. Peer channels accept more, so any other token only causes a
 * warning.
 */
const BEARER_TOKEN = /^[A-Za-z0-9._~+/=-]{1,512}$/
const NOT_BEARER =
  'the peer token will not work for --join or the archive: use up to 512 letters, digits and -._~+/='

const REPLACED = 'the peer token file has none of the tokens in use: send SIGHUP to apply it'
export const PEER_TOKEN_POLL_MS = 1_000

/** Appended to the path of the peer token file. That file lists former tokens, newest first. */
export const RETIRED_SUFFIX = '.retired'
/** Each adds two hashes to the URL of a lookup in the history of keys. */
export const RETIRED_TOKENS_MAX = 16

export type FollowedPeerTokens = PeerTokens & {
  /** Calls the listener after each reload that has removed a token. */
  onRemoval(listener: () => void): void
}

/**
 * Returns a function that gives the current tokens, and reloads them when the file changes. Throws
 * if the file cannot be used now. A failed reload keeps the previous tokens. `stopSignal` ends the
 * polling.
 */
export function followPeerTokens(
  path: string,
  { log, onReload }: Pick<Lifecycle, 'log' | 'onReload'>,
  stopSignal?: AbortSignal,
): FollowedPeerTokens {
  const listeners: (() => void)[] = []
  const retired = followRetiredTokens(path, log)
  const read = (): ReturnType<PeerTokens> => {
    const found = withoutRetired(readPeerTokens(path), retired())
    if (!found.every(token => BEARER_TOKEN.test(token))) log('warn', NOT_BEARER, { path })
    return found
  }
  let stamp = stampOf(path)
  let tokens = read()
  const reload = (isRequested: boolean): void => {
    try {
      stamp = stampOf(path)
      const next = read()
      // Each step of a rotation keeps one token. Replacing all tokens would cut this process off
      // from peers that lack the new ones, so that needs an explicit SIGHUP.
      if (!isRequested && !next.some(token => tokens.includes(token))) {
        return log('warn', REPLACED, { event: 'peerTokenReplaced', path })
      }
      const isRemoval = tokens.some(token => !next.includes(token))
      tokens = next
      if (isRemoval) for (const listener of listeners) listener()
      log('info', 'reloaded the peer token', { event: 'peerTokenRead', tokens: tokens.length })
    } catch (error) {
      log('error', 'failed to reload the peer token file: keeping the previous token', {
        event: 'peerTokenUnreadable',
        error: describe(error),
      })
    }
  }
  onReload(() => reload(true))
  const stopPolls = every(PEER_TOKEN_POLL_MS, () => stampOf(path) !== stamp && reload(false))
  stopSignal?.addEventListener('abort', stopPolls)
  const onRemoval = (listener: () => void): void => void listeners.push(listener)
  return Object.assign(() => tokens, { onRemoval })
}

/** An older copy of the file must not bring back a token. One that has no other token is left alone. */
function withoutRetired(
  tokens: ReturnType<PeerTokens>,
  retired: readonly string[],
): ReturnType<PeerTokens> {
  const [first, ...more] = tokens.filter(token => !retired.includes(token))
  return first === undefined ? tokens : [first, ...more]
}

/**
 * Returns a function that gives the former peer tokens. They authenticate nobody, but the history
 * of keys was hashed under them. `path` is the peer token file.
 */
export function followRetiredTokens(path: string, log: Lifecycle['log']): () => readonly string[] {
  // Never throws, even at startup: a replica must start although older history cannot be searched.
  const read = (): readonly string[] => {
    try {
      return readRetiredTokens(path)
    } catch (error) {
      log('error', 'failed to read the retired peer tokens', { error: describe(error) })
      return []
    }
  }
  return reloadedFile(path + RETIRED_SUFFIX, read, () => undefined)
}

/** `path` is the peer token file. */
export function readRetiredTokens(path: string): readonly string[] {
  try {
    return readSecret(path + RETIRED_SUFFIX).split(/\s+/, RETIRED_TOKENS_MAX)
  } catch (error) {
    if (isCode(error, 'ENOENT')) return []
    throw error
  }
}

/** The token to send, then the other one that is accepted during a rotation. */
export function readPeerTokens(path: string): ReturnType<PeerTokens> {
  const text = readSecret(path)
  const [first, ...more] = text.split(/\s+/)
  if (first !== undefined && TOKENS.test(text)) return [first, ...more]
  throw new Error(
    `${path} must contain one token, or two lines with a token each during a rotation`,
  )
}
