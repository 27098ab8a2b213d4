// Caches a value that is read from a file, and reads it again when the file changes.

import { statSync } from 'node:fs'

/**
 * Returns a function that gives the current value, at the cost of one `stat`. Throws if the file
 * cannot be read now. Later failures keep the previous value, and are reported once per state of
 * the file.
 */
export function reloadedFile<Value>(
  path: string,
  read: (path: string) => Value,
  onError: (error: unknown) => void,
): () => Value {
  let stamp = stampOf(path)
  let value = read(path)
  return () => {
    const current = stampOf(path)
    if (current === stamp) return value
    stamp = current
    try {
      value = read(path)
    } catch (error) {
      onError(error)
    }
    return value
  }
}

/**
 * Returns a string that differs after any change of the file, including its mode. Returns '' if the
 * path is missing or is not a regular file.
 */
export function stampOf(path: string): string {
  try {
    const found = statSync(path)
    // A pipe, such as <(command), can be read only once, so it must never appear changed.
    return found.isFile() ? `${found.ino}/${found.ctimeMs}/${found.size}` : ''
  } catch {
    return ''
  }
}
