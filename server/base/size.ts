// Parses sizes as people write them: `500MB`, `1.5 GiB`, `32Mi`, `64k`, `4096B`.

export const MIB = 1024 ** 2

const SIZE = /^(\d{1,20}(?:\.\d{1,20})?) *(?:([kmgt])(i?)b?|b|bytes?)$/i

export type SizeUnits = {
  /** The bytes that a number without a unit counts. */
  readonly bare: number
  /** The bytes in a kB, whose powers are MB, GB and TB. A KiB always has 1024. */
  readonly kilo: 1000 | 1024
}

/** Returns whole bytes, or null for any other text. */
export function bytesIn(text: string, { bare, kilo }: SizeUnits): number | null {
  const plain = text.trim()
  const [, count, prefix = ' ', binary] = SIZE.exec(plain) ?? []
  const unit = (binary ? 1024 : kilo) ** ' kmgt'.indexOf(prefix.toLowerCase())
  const bytes = count === undefined ? Number(plain) * bare : Number(count) * unit
  return plain !== '' && Number.isFinite(bytes) && bytes >= 0 ? Math.round(bytes) : null
}
