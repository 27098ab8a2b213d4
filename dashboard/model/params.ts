// Parses numbers in paths, queries and forms.

/** The whole number in `text` if it is between `min` and `max` inclusive; otherwise null. */
export function wholeParam(
  text: string | null | undefined,
  min: number,
  max: number,
): number | null {
  if (text === null || text === undefined || !/^\d{1,16}$/.test(text)) return null
  const number = Number(text)
  return Number.isSafeInteger(number) && number >= min && number <= max ? number : null
}
