// Reads the small text files that operators write, whichever editor or shell saved them.

import { readFileSync } from 'node:fs'
import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js'

export class BinaryFileError extends Error {}

/**
 * Reads UTF-8, or UTF-16 with a byte-order mark, as `>` writes it in Windows PowerShell. The mark
 * is dropped. This is the "decode" of the WHATWG Encoding Standard.
 */
export function readTextFile(path: string): string {
  return decodeText(readFileSync(path), path)
}

export function decodeText(bytes: Buffer, path: string): string {
  const text = legacyHookDecode(bytes)
  if (text.includes('\0'))
    throw new BinaryFileError(`${path} contains NUL bytes: save it as UTF-8 text`)
  return text
}
