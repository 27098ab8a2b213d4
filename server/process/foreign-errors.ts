// Finds the codes of other programs' errors in a text. LMDB and JSON.parse give only words, and
// Node's codes survive a thread or a child's output only in the message.

const WORDINGS = Object.entries({
  // The C library, as LMDB quotes it.
  ENOSPC: /no space left on device/i,
  EDQUOT: /quota exceeded/i,
  EROFS: /read-only file system/i,
  EIO: /input\/output error/i,
  EMFILE: /too many open files/i,
  ENOMEM: /cannot allocate memory/i,
  // SQLite.
  SQLITE_FULL: /disk is full/i,
  SQLITE_IOERR: /disk I\/O error/i,
  // V8, when the message quotes its input.
  JSON_QUOTED: /is not valid JSON$/,
  // V8, as it ends a process.
  HEAP_FULL: /heap out of memory$/,
})

/** Whether the text names one of the codes, or has the words of one. */
export function hasCode(text: string, ...codes: readonly string[]): boolean {
  return (
    text.split(/\W+/).some(word => codes.includes(word)) ||
    WORDINGS.some(([code, words]) => codes.includes(code) && words.test(text))
  )
}
