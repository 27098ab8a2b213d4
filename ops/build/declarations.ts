// Finds the type declarations that a package's entry points reach. No program can import the
// others, and they would be a tenth of the package.

import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

/** A relative specifier without its extension, in an import, an export or an `import()` type. */
const SPECIFIER = /['"](\.\.?\/[^'"]+)\.[jt]s['"]/g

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
  const reached = reachableDeclarations(entries)
  for (const name of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
    const file = resolve(dist, name)
    if (file.endsWith('.d.ts') && !reached.has(file)) rmSync(file)
  }
}

/** Replaces `./name.ts`, which the compiler leaves in declarations, with the usual `./name.js`. */
export function withJsSpecifiers(declarations: string): string {
  return declarations.replace(SPECIFIER, "'$1.js'")
}
