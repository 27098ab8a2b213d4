// Deletes the type declarations that the library's entry point does not reach. No program can
// import them, and they would be a tenth of the package.

import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

/** A relative specifier without its extension, in an import, an export or an `import()` type. */
const SPECIFIER = /['"](\.\.?\/[^'"]+)\.[jt]s['"]/g

export function keepReachableDeclarations(dist: string, entry: string): void {
  const reached = new Set([entry])
  for (const file of reached) {
    for (const [, path] of readFileSync(file, 'utf8').matchAll(SPECIFIER)) {
      reached.add(resolve(dirname(file), `${path}.d.ts`))
    }
  }
  for (const name of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
    const file = resolve(dist, name)
    if (file.endsWith('.d.ts') && !reached.has(file)) rmSync(file)
  }
}
