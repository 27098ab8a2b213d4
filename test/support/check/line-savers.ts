// Finds two forms that only save lines: a spread of an object literal, and a declaration that
// destructures an array literal. line-savers.json has the number that each older file may keep.
// Lower those numbers freely, and never raise or add one, except to follow a renamed file.

import { readFileSync } from 'node:fs'

const KEPT: Readonly<Record<string, number>> = JSON.parse(
  readFileSync(new URL('line-savers.json', import.meta.url), 'utf8'),
)

/** Comments, and quoted text within a line. */
const NOT_CODE =
  /\\.|\/\/.*|\/\*[\s\S]*?\*\/|'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\\n]|\\.)*`/g

const ADVICE = 'write `...{ a, b }` as plain fields, and `const [a, b] = [x, y]` as two lines'

/** One finding, if the file has more uses than it may keep. */
export function lineSaverFindings(path: string, text: string, kept = KEPT): readonly string[] {
  const lines = lineSavers(text)
  const allowed = kept[path] ?? 0
  if (lines.length <= allowed) return []
  const which = allowed === 0 ? '' : ` (${lines.length} uses, of which ${allowed} may stay)`
  return [`${path}:${lines.join(',')}: ${ADVICE}${which}`]
}

/** The line of each use, in order. */
export function lineSavers(text: string): readonly number[] {
  if (!/\.\.\.\(?\{|(?:const|let|var) \[/.test(text)) return []
  const code = text.replace(NOT_CODE, found => found.replace(/.+/g, '_'))
  const spreads = [...code.matchAll(/\.\.\.\(?\{/g)].filter(found =>
    isWholeLiteral(code, found.index + found[0].length - 1),
  )
  const declarations = [...code.matchAll(/\b(?:const|let|var) \[/g)].filter(found => {
    const patternEnd = afterClosing(code, found.index + found[0].length - 1)
    const assigned = /^(?::(?:[^=]|=>)+?)? =\s+\[/.exec(code.slice(patternEnd, patternEnd + 200))
    return assigned !== null && isWholeLiteral(code, patternEnd + assigned[0].length - 1)
  })
  return [...spreads, ...declarations]
    .map(found => code.slice(0, found.index).split('\n').length)
    .sort((a, b) => a - b)
}

/** False for a literal that only begins an expression, as in `[x, y].map(f)` or `{ a, b }[key]`. */
function isWholeLiteral(code: string, opening: number): boolean {
  return !/^(?:\[|\s*\.\w)/.test(code.slice(afterClosing(code, opening)))
}

function afterClosing(code: string, opening: number): number {
  let depth = 0
  for (let at = opening; at < code.length; at += 1) {
    if ('[{'.includes(code.charAt(at))) depth += 1
    if (']}'.includes(code.charAt(at))) depth -= 1
    if (depth === 0) return at + 1
  }
  return code.length
}
