// Import cycles: files that import values from each other in a circle, so that none can be read,
// tested or loaded before the others. Imports of types alone are erased, and count only in
// dashboard/, whose folders have no order that would keep them apart.

import { dirname, join } from 'node:path'

type Source = { readonly path: string; readonly text: string }

/** One line for each ring, with its shortest way round. */
export function ringFindings(sources: readonly Source[]): readonly string[] {
  const arrows = new Map(sources.map(source => [source.path, countedImports(source)]))
  const found: string[] = []
  const inRing = new Set<string>()
  for (const path of arrows.keys()) {
    if (inRing.has(path)) continue
    const way = wayBack(arrows, path)
    if (way === null) continue
    for (const member of way) inRing.add(member)
    found.push(`${path}: in a ring of imports: ${[...way, path].join(' → ')}`)
  }
  return found
}

/** The shortest way from a file over its imports to itself, first file included; null for none. */
function wayBack(
  arrows: ReadonlyMap<string, readonly string[]>,
  start: string,
): readonly string[] | null {
  const ways: (readonly string[])[] = [[start]]
  const seen = new Set<string>()
  for (const way of ways) {
    for (const next of arrows.get(way.at(-1) ?? '') ?? []) {
      if (next === start) return way
      if (seen.has(next)) continue
      seen.add(next)
      ways.push([...way, next])
    }
  }
  return null
}

const IMPORT = /^(?:import|export)\s+(type\s+)?([^'"=()]*?)\s*\bfrom ['"](\.[^'"]+)['"]/gm

function countedImports({ path, text }: Source): readonly string[] {
  const countsTypes = path.startsWith('dashboard/')
  return [...text.matchAll(IMPORT)]
    .filter(([, type, names = '']) => countsTypes || (type === undefined && takesValues(names)))
    .map(([, , , name = '']) => join(dirname(path), name))
}

function takesValues(names: string): boolean {
  const inBraces = /^\{([\s\S]*)\}$/.exec(names.trim())?.[1]
  if (inBraces === undefined) return true
  return inBraces.split(',').some(name => name.trim() !== '' && !name.trim().startsWith('type '))
}
