// Parses the flags of the lab's programs, and prints the usage for --help or a mistyped flag.

import { type ParseArgsConfig, parseArgs } from 'node:util'

/** `positive`: the flags whose value must be a number above 0. */
export function flagsOf<const Config extends ParseArgsConfig>(
  usage: string,
  config: Config,
  positive: readonly string[] = [],
): ReturnType<typeof parseArgs<Config>> {
  if (process.argv.includes('--help')) {
    console.log(usage)
    process.exit(0)
  }
  try {
    const parsed = parseArgs(config)
    for (const [name, value] of Object.entries(parsed.values)) {
      if (positive.includes(name) && !(Number(value) > 0)) {
        throw new Error(`--${name} is a number above 0, not ${value}`)
      }
    }
    return parsed
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : error}\n\n${usage}`)
    process.exit(2)
  }
}
