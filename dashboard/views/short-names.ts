// Names of machines for narrow places. The style cuts a long name at its end, where addresses and
// numbered names differ, so the beginning that all names share is left out instead.

/** About this many fit into a tile, or into the head of a machine's column. */
const CHARACTERS_MAX = 8

/** Returns the function that shortens one of these names. */
export function shortener(names: readonly string[]): (name: string) => string {
  const [first = ''] = names
  const starts = [...first.matchAll(/[._-](?=.)/g)]
    .map(({ index }) => index + 1)
    .filter(end => names.length > 1 && names.every(one => one.startsWith(first.slice(0, end))))
  const lengthMax = Math.max(...names.map(({ length }) => length))
  const start = starts.find(one => lengthMax - one < CHARACTERS_MAX) ?? starts.at(-1)
  return name =>
    start === undefined || lengthMax <= CHARACTERS_MAX ? name : `…${name.slice(start)}`
}
