// Helpers for a process's raw arguments. Node turns invalid UTF-8 into U+FFFD, so two different
// names could become the same. Such an argument is therefore rejected before it is used.

import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'

const REPLACEMENT = '\ufffd'

/** The first argument that is not valid UTF-8, as Node decoded it; null if all are valid. */
export function brokenArgument(
  argv: readonly string[] = process.argv.slice(2),
  commandLine: Buffer | null = ownCommandLine(),
): string | null {
  const raw = commandLine === null ? null : lastArguments(commandLine, argv.length)
  const broken = argv.find((text, at) => {
    const bytes = raw?.[at]
    // Without the raw bytes, assume that a replacement character stands for invalid input.
    return bytes === undefined ? text.includes(REPLACEMENT) : !isUtf8(bytes)
  })
  return broken ?? null
}

/**
 * Returns the value of the last `--flag value` or `--flag=value`. It serves settings that are
 * needed before the flags are parsed.
 */
export function lastValue(argv: readonly string[], flag: string): string | undefined {
  const at = argv.findLastIndex(word => word === flag || word.startsWith(`${flag}=`))
  return argv[at] === flag ? argv[at + 1] : argv[at]?.slice(flag.length + 1)
}

/** Returns the last `count` arguments, which skips Node's own flags and the script's name. */
function lastArguments(commandLine: Buffer, count: number): readonly Buffer[] {
  const found: Buffer[] = []
  for (let from = 0; from < commandLine.length;) {
    const end = commandLine.indexOf(0, from)
    found.push(commandLine.subarray(from, end < 0 ? undefined : end))
    from = end < 0 ? commandLine.length : end + 1
  }
  return count === 0 ? [] : found.slice(-count)
}

/**
 * Returns the raw bytes of this process's command line, or null. Only Linux provides them, and
 * under npx they are useless, because npx has already decoded the arguments.
 */
function ownCommandLine(): Buffer | null {
  if (process.env.npm_command !== undefined) return null
  try {
    return readFileSync('/proc/self/cmdline')
  } catch {
    return null
  }
}

/**
 * Splits a list at commas or white space. A final comma is allowed. Any other empty item is kept so
 * that the caller can reject it, since it usually comes from an unset shell variable.
 */
export function splitList(text: string): string[] {
  return text
    .replace(/,\s*$/, '')
    .trim()
    .split(/\s*,\s*|\s+/)
}
