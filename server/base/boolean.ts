// The spellings of true and false in environment variables.

/** For help and error messages. */
export const BOOLEAN_WORDS = 'true, 1, yes, on or false, 0, no, off'

/** In any letter case. Null for every other text: a typo must not switch anything on or off. */
export function parseBoolean(text: string): boolean | null {
  const word = text.trim().toLowerCase()
  if (['true', '1', 'yes', 'on'].includes(word)) return true
  return ['false', '0', 'no', 'off'].includes(word) ? false : null
}
