// Finds the type declarations that a package's entry points reach. No program can import the
// others, and they would be a tenth of the package.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

/** A relative specifier without its extension, in an import, an export or an `import()` type. */
const SPECIFIER = /['"](\.\.?\/[^'"]+)\.[jt]s['"]/g
const DOC_COMMENT = /^ *\/\*\*(?:[^*]|\*(?!\/))*\*\/\n/gm
/** The compiler starts each top-level statement in the first column, below its doc comments. */
const STATEMENT_START = new RegExp(
  `(?<=[;}]\n)(?=(?:${DOC_COMMENT.source})*(?:import|export|declare|type|interface) )`,
  'm',
)
const DECLARED = /^(?:export )?(?:declare )?(?:type|interface|class|function|const) ([\w$]+)/
const NAME_LIST = /^((?:import|export) (?:type )?)\{ (.+?),? \}( from .+\n)$/

/** `name` is what the statement declares or imports. A statement without one always stays. */
type Statement = { readonly text: string; readonly name: string | null; readonly uses: string[] }

export function reachableDeclarations(entries: readonly string[]): ReadonlySet<string> {
  const reached = new Set(entries)
  for (const file of reached) {
    for (const [, path] of readFileSync(file, 'utf8').matchAll(SPECIFIER)) {
      reached.add(resolve(dirname(file), `${path}.d.ts`))
    }
  }
  return reached
}

export function keepReachableDeclarations(dist: string, entries: readonly string[]): void {
  dropUnusedStatements(entries)
  const reached = reachableDeclarations(entries)
  for (const name of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
    const file = resolve(dist, name)
    if (file.endsWith('.d.ts') && !reached.has(file)) rmSync(file)
  }
}

/** Names are matched as words across all files, which can only keep too much. */
function dropUnusedStatements(entries: readonly string[]): void {
  const files = new Map([...reachableDeclarations(entries)].map(file => [file, statements(file)]))
  const all = [...files.values()].flat()
  const roots = entries.flatMap(file => files.get(file) ?? [])
  const used = new Set([null, ...roots.map(({ name }) => name)])
  for (const name of used) {
    for (const word of all.flatMap(one => (one.name === name ? one.uses : []))) used.add(word)
  }
  for (const [file, own] of files) {
    if (entries.includes(file)) continue
    writeFileSync(file, own.map(({ name, text }) => (used.has(name) ? text : '')).join(''))
  }
}

/** An import or a re-export becomes one statement for each of its names. */
function statements(file: string): readonly Statement[] {
  const words = (code: string): string[] => code.match(/[\w$]+/g) ?? []
  return readFileSync(file, 'utf8')
    .split(STATEMENT_START)
    .flatMap(text => {
      const code = text.replace(DOC_COMMENT, '')
      const [, keyword, list, source] = NAME_LIST.exec(code) ?? []
      if (list === undefined)
        return { text, name: DECLARED.exec(code)?.[1] ?? null, uses: words(code) }
      return list.split(', ').map(item => ({
        text: `${keyword}{ ${item} }${source}`,
        name: words(item).at(-1) ?? null,
        uses: words(item),
      }))
    })
}

/** Replaces `./name.ts`, which the compiler leaves in declarations, with the usual `./name.js`. */
export function withJsSpecifiers(declarations: string): string {
  return declarations.replace(SPECIFIER, "'$1.js'")
}
