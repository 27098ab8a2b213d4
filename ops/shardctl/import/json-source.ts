// Finds where the values of a JSON text begin and end, which JSON.parse does not report. The source
// text reveals a number's exact digits, repeated members, and the separate documents that jq
// writes.

import { UsageError } from '../session.ts'

const SEPARATORS = ' \t\r\n,:\ufeff'

/** Splits a sequence of JSON values without validating them. */
export function* valuesIn(
  text: string,
): Generator<{ readonly source: string; readonly offset: number }> {
  for (let offset = 0; offset < text.length;) {
    if (SEPARATORS.includes(text.charAt(offset))) offset += 1
    else {
      const end = endOfValue(text, offset)
      yield { source: text.slice(offset, end), offset }
      offset = end
    }
  }
}

/** The sources of the elements of a valid array. */
export function* elementsOf(array: string): Generator<string> {
  for (const { source } of valuesIn(array.trim().slice(1, -1))) yield source
}

/**
 * Maps a valid object's member names to their source. Rejects a repeated name, which JSON.parse
 * would silently overwrite.
 */
export function membersOf(object: string, where: string): ReadonlyMap<string, string> {
  const members = new Map<string, string>()
  let name: string | null = null
  for (const source of elementsOf(object)) {
    if (name === null) name = String(JSON.parse(source))
    else if (members.has(name)) throw new UsageError(`${where} has "${name}" twice`)
    else {
      members.set(name, source)
      name = null
    }
  }
  return members
}

/** Throws if an object in a valid JSON value repeats a member, down to `depth` levels. */
export function refuseRepeatedMembers(source: string, where: string, depth: number): void {
  if (depth === 0 || !/^[[{]/.test(source)) return
  const children = source.startsWith('{')
    ? membersOf(source, where)
    : [...elementsOf(source)].map((element, index) => [`entry ${index + 1}`, element] as const)
  for (const [name, child] of children) refuseRepeatedMembers(child, `${where}, ${name}`, depth - 1)
}

export function parseJson(source: string, where: string): unknown {
  try {
    return JSON.parse(source)
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new UsageError(`${where} is not valid JSON: ${reason.replace(/\s+/g, ' ')}`)
  }
}

function endOfValue(text: string, start: number): number {
  let depth = 0
  for (let at = start; at < text.length; at++) {
    const char = text.charAt(at)
    if (char === '"') at = closingQuote(text, at)
    else if (char === '{' || char === '[') depth += 1
    else if (char === '}' || char === ']') {
      depth -= 1
      if (depth <= 0) return at + 1
    } else if (depth === 0 && SEPARATORS.includes(char)) return at
  }
  return text.length
}

function closingQuote(text: string, opening: number): number {
  let at = opening + 1
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1
  return at
}
