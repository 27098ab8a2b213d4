// Formats sizes for messages.

const UNITS = ['KiB', 'MiB', 'GiB', 'TiB']

/** `512 B`, `1.50 KiB`. `digits` formats the number before a larger unit. */
export function bytesText(bytes: number, digits: (value: number) => string = significant): string {
  const power = 1 + UNITS.findLastIndex((_, index) => bytes >= 1024 ** (index + 1))
  if (power === 0) return `${Math.round(bytes)} B`
  return `${digits(bytes / 1024 ** power)} ${UNITS[power - 1]}`
}

/** Three significant digits, for a value from 1 on. */
export function significant(value: number): string {
  if (value >= 100) return String(Math.round(value))
  return value >= 10 ? value.toFixed(1) : value.toFixed(2)
}
