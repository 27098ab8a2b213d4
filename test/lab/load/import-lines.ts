// What a measurement gives to `shardctl import`.

const LINES_AT_ONCE = 1_000

/** Small keys with small values, many lines at a time: so many, or as many as are taken until `endsAt`, ms. */
export function* importLines(
  prefix: string,
  keys: number,
  endsAt = Number.POSITIVE_INFINITY,
): Generator<string> {
  for (let from = 0; from < keys && performance.now() < endsAt; from += LINES_AT_ONCE) {
    const count = Math.min(LINES_AT_ONCE, keys - from)
    const part = Array.from({ length: count }, (_, index) => {
      return `{"key":"${prefix}${from + index}","value":"value ${from + index}"}\n`
    })
    yield part.join('')
  }
}
