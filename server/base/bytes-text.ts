// Formats sizes for messages.

export function bytesText(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`
  if (bytes < 1024 ** 2) return `${significant(bytes / 1024)} KiB`
  if (bytes < 1024 ** 3) return `${significant(bytes / 1024 ** 2)} MiB`
  return `${significant(bytes / 1024 ** 3)} GiB`
}

/** Three significant digits, for a value from 1 on. */
export function significant(value: number): string {
  if (value >= 100) return String(Math.round(value))
  return value >= 10 ? value.toFixed(1) : value.toFixed(2)
}
