// The spellings of true and false in environment variables.

/** The accepted spellings, as help and error messages list them. */
export const BOOLEAN_WORDS = 'true, 1, yes, on or false, 0, no, off'

/**
 * Parses one of those spellings in any letter case. Returns null for any other text, so that a typo
 * switches nothing on or off.
 */
export function parseBoolean(text: string): boolean | null {
  const word = text.trim().toLowerCase()
  if (['true', '1', 'yes', 'on'].includes(word)) return true
  return ['false', '0', 'no', 'off'].includes(word) ? false : null
}
