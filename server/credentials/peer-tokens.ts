// The nodes' own credential, as its file has it. While it is changed the file holds two, one a line: a node
// speaks with the first, and lets in who has either. So each replica can be told by itself, and none is
// cut off from the others meanwhile.

import type { PeerTokens } from '../network/transport.ts'
import { describe, type Life } from '../process/lifecycle.ts'
import { readSecret } from './secrets.ts'

/** What a header can hold. Anything longer than two lines is another file, such as a key. */
const TOKENS = /^[\x21-\x7e]+(?:\s*\n\s*[\x21-\x7e]+)?$/

/** Throws a sentence at first; from then on a file that cannot be used leaves the former tokens. */
export function followPeerTokens(
  path: string,
  { log, onReread }: Pick<Life, 'log' | 'onReread'>,
): PeerTokens {
  let tokens = readPeerTokens(path)
  onReread(() => {
    try {
      tokens = readPeerTokens(path)
      log('info', 'peer token read again', { event: 'peerTokenRead', tokens: tokens.length })
    } catch (error) {
      log('error', 'the peer token file cannot be used: the former token stays', {
        event: 'peerTokenUnreadable',
        error: describe(error),
      })
    }
  })
  return () => tokens
}

function readPeerTokens(path: string): ReturnType<PeerTokens> {
  const text = readSecret(path)
  const [first, ...more] = text.split(/\s+/)
  if (first !== undefined && TOKENS.test(text)) return [first, ...more]
  throw new Error(`${path} is to hold a token, or two while it is changed, each on its line`)
}
