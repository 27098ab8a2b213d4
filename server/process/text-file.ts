// Reads the small text files that operators write, whichever editor or shell saved them.

import { readFileSync } from 'node:fs'

export class BinaryFileError extends Error {}

/**
 * Reads UTF-8, or UTF-16 with a byte-order mark, as `>` writes it in Windows PowerShell. The mark
 * is dropped.
 */
export function readTextFile(path: string): string {
  return decodeText(readFileSync(path), path)
}

export function decodeText(bytes: Buffer, path: string): string {
  const mark = bytes.toString('hex', 0, 2)
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[mark] ?? 'utf-8'
  const text = new TextDecoder(encoding).decode(bytes)
  if (text.includes('\0'))
    throw new BinaryFileError(`${path} contains NUL bytes: save it as UTF-8 text`)
  return text
}
