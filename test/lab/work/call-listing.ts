// Lists counted calls by source file, each with its most frequent functions.

import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'

/** `url#offset function` → calls. */
export type Calls = ReadonlyMap<string, number>

/** Rarer calls are noise from background jobs. */
const CALLS_MIN = 0.5

const total = (rows: Iterable<readonly [string, number]>): number =>
  [...rows].reduce((sum, [, calls]) => sum + calls, 0)

const bundles = new Map<string, { text: string; map: SourceMap }>()

/** The source file of `url#offset`, by the bundle's source map. */
function fileAt(position: string): string {
  const [url, offset] = position.split('#')
  if (!url.startsWith('file:') || !existsSync(new URL(`${url}.map`))) return url
  const read = (suffix: string): string => readFileSync(new URL(url + suffix), 'utf8')
  const bundle = bundles.get(url) ?? {
    text: read(''),
    map: new SourceMap(JSON.parse(read('.map'))),
  }
  bundles.set(url, bundle)
  const lines = bundle.text.slice(0, Number(offset)).split('\n')
  return bundle.map.findEntry(lines.length - 1, lines.at(-1).length).originalSource ?? url
}

/** A title with the total, then one line per file, most calls first. */
export function callListing(title: string, calls: Calls): string {
  const files = new Map<string, [string, number][]>()
  for (const [place, count] of [...calls].sort((one, other) => other[1] - one[1])) {
    const [position, ...name] = place.split(' ')
    const file = fileAt(position).replace(/^.*(\.\.|node_modules)\//, '')
    files.set(file, [...(files.get(file) ?? []), [name.join(' '), count]])
  }
  const lines = [...files]
    .filter(([, functions]) => total(functions) >= CALLS_MIN)
    .sort((one, other) => total(other[1]) - total(one[1]))
    .map(([file, functions]) => {
      const frequent = functions.filter(([, count]) => count >= CALLS_MIN)
      const names = frequent.map(([name, count]) => `${name} ${Math.round(count)}`)
      return `${total(functions).toFixed(0).padStart(6)}  ${file}: ${names.join(', ')}`
    })
  return [`# ${title}: ${total(calls).toFixed(0)} calls`, ...lines, ''].join('\n')
}
