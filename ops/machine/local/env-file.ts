// Reads a `.env` file as people write it for shells, dotenv, foreman or systemd, whose grammars all
// differ. Every line is either applied or named in a warning. Warnings never quote a value, which
// may be a secret.

import { existsSync } from 'node:fs'
import { readTextFile } from '../../../server/process/text-file.ts'

/** One assignment. `place` is its `file:line`. */
export type Setting = { readonly name: string; readonly value: string; readonly place: string }
export type EnvFile = {
  readonly settings: readonly Setting[]
  readonly warnings: readonly string[]
}

const ASSIGNMENT = /^(?:export\s+)?([A-Za-z_]\w*)\s*=(.*)$/
const QUOTED = /^(?:"((?:[^"\\]|\\.)*)"|'([^']*)')\s*(?:#.*)?$/

/** Variables read by Node, OpenTelemetry or the C library, which cause no warning. */
const FOREIGN = /^(?:PATH|HOME|TZ|LANG|TMPDIR|NODE|(?:NODE|OTEL|UV|LC|LD|SSL|OPENSSL|MALLOC)_\w+)$/

/**
 * Reads the file; a missing one counts as empty. `known` lists the variables that Shardglass reads.
 */
export function readEnvFile(path: string, known: ReadonlySet<string>): EnvFile {
  const settings = new Map<string, Setting>()
  const warnings: string[] = []
  const lines = existsSync(path) ? readTextFile(path).split(/\r\n?|\n/) : []
  for (const [index, line] of lines.map(text => text.trim()).entries()) {
    if (/^(?:$|[#;])/.test(line)) continue
    const place = `${path}:${index + 1}`
    const [, name, rest = ''] = ASSIGNMENT.exec(line) ?? []
    const value = parseValue(rest)
    if (name === undefined || value === null) {
      warnings.push(`${place} is ignored: write NAME=value on one line`)
      continue
    }
    if (!known.has(name) && !FOREIGN.test(name)) {
      warnings.push(`${place}: ${name} is not a setting of these processes`)
    }
    if (/\$\{?[A-Za-z_]/.test(value) && !rest.trim().startsWith("'")) {
      warnings.push(`${place}: variables in the value of ${name} are not expanded`)
    }
    if (settings.has(name)) warnings.push(`${place}: ${name} is set again: only the last applies`)
    settings.set(name, { name, value, place })
  }
  return { settings: [...settings.values()], warnings }
}

/** Returns null if the value continues on the next line. */
function parseValue(rest: string): string | null {
  const [whole, double, single = ''] = QUOTED.exec(rest.trim()) ?? []
  if (whole !== undefined) return double?.replace(/\\(["\\$`])/g, '$1') ?? single
  const bare = rest.replace(/\s#.*/, '').trim()
  return /^["']|\\$/.test(bare) ? null : bare
}
