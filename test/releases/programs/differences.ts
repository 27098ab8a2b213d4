// Compares what two releases return, as a program sees it: members may be added and prose reworded.

import { isRecord } from '../../../server/base/json.ts'

/** Prose, times, and what depends on the particular cluster. Only the type has to stay. */
const VARYING = new Set([
  'detail',
  'title',
  'instance',
  'ttl',
  'ttlMs',
  'cursor',
  'slot',
  'group',
  'config',
])

/** `values`: all of `before` is in `after`. `types`: its members are there, with the same types. */
export type Strictness = 'values' | 'types'

/** One line for each thing that `after` lacks or has changed. */
export function differences(
  before: unknown,
  after: unknown,
  strictness: Strictness,
  path = '',
): string[] {
  const changed = [`${path}: ${JSON.stringify(before)} became ${JSON.stringify(after)}`]
  if (Array.isArray(before) && Array.isArray(after)) {
    if (strictness === 'values' && before.length !== after.length) return changed
    return before
      .slice(0, after.length)
      .flatMap((item, at) => differences(item, after[at], strictness, `${path}[${at}]`))
  }
  if (isRecord(before) && isRecord(after)) {
    return Object.entries(before).flatMap(([name, value]) =>
      differences(value, after[name], VARYING.has(name) ? 'types' : strictness, `${path}.${name}`),
    )
  }
  if (strictness === 'values') return before === after ? [] : changed
  const isNullable = after === null || (before === null && after !== undefined)
  return isNullable || typeof before === typeof after ? [] : changed
}

/** The lines of an output, parsed where they are JSON. */
export function parsedOutput(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text.includes('\n') ? text.trim().split('\n').map(parsedOutput) : text
  }
}
