// Flags of the comparing commands: a wrong one gets a sentence, not a stack.

import { type ParseArgsConfig, parseArgs } from 'node:util'

type Options = NonNullable<ParseArgsConfig['options']>

/** Flags whose value has to be a number above 0. */
const NUMBERS = new Set(['pairs', 'seconds', 'warmup', 'keys', 'times'])

type Values<T extends Options> = ReturnType<typeof parseArgs<{ options: T }>>['values']

/** The values of the flags; ends the process where help was asked for, or one is wrong (code 2). */
export function readFlags<const T extends Options>(help: string, options: T): Values<T> {
  if (process.argv.includes('--help')) {
    console.log(help)
    process.exit(0)
  }
  try {
    const { values } = parseArgs({ options })
    for (const [name, value] of Object.entries(values)) {
      if (NUMBERS.has(name) && !(Number(value) > 0)) {
        throw new Error(`--${name} is a number above 0, not ${value}`)
      }
    }
    return values
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : error}\n\n${help}`)
    process.exit(2)
  }
}
