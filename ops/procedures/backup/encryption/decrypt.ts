// Streams the payload of an encrypted backup (everything after the age header): verifies it against
// the clear-text summary in that header (envelope.ts), and decrypts it.

import { createHash } from 'node:crypto'
import { BackupError } from '../frames.ts'
import type { Input } from '../input.ts'
import type { Summary } from './envelope.ts'

/**
 * Yields the encrypted payload and verifies its checksum, which needs no key. Without a summary,
 * yields the rest of the input unverified.
 */
export async function* payloadOf(
  input: Input,
  summary: Summary | null,
): AsyncGenerator<Uint8Array> {
  if (summary === null) return yield* input.pieces()
  const start = input.offset
  const hash = createHash('sha256')
  for await (const piece of input.pieces(summary.payloadBytes)) {
    hash.update(piece)
    yield piece
  }
  if (input.offset - start < summary.payloadBytes) throw input.truncated()
  if (hash.digest('hex') === summary.payloadSha256) return
  throw input.damaged(start, 'the checksum of its encrypted data does not match')
}

export async function* decrypted(
  input: Input,
  ageHeader: string,
  summary: Summary | null,
  identities: readonly string[],
): AsyncGenerator<Uint8Array> {
  const { Decrypter } = await import('age-encryption')
  const decrypter = new Decrypter()
  for (const identity of identities) decrypter.addIdentity(identity)
  // Identities are tried in order, so this one is reached only if no other matches.
  decrypter.addIdentity({
    unwrapFileKey() {
      const detail = `${input.name} is encrypted to other keys than those of --identity`
      throw new BackupError('backup-encrypted', detail)
    },
  })
  const payload = payloadOf(input, summary)
  const ciphertext = new ReadableStream<Uint8Array>({
    start: controller => controller.enqueue(Buffer.from(ageHeader, 'latin1')),
    async pull(controller) {
      const next = await payload.next()
      if (next.done === true) controller.close()
      else controller.enqueue(next.value)
    },
  })
  try {
    yield* await decrypter.decrypt(ciphertext)
  } catch (error) {
    // An error with a code comes from this program or the file system, not from age.
    if (!(error instanceof Error) || typeof Reflect.get(error, 'code') === 'string') throw error
    throw new BackupError('backup-damaged', `${input.name} is damaged: age says "${error.message}"`)
  }
}
