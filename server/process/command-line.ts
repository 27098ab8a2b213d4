// Finds mistakes on a command line that commander ignores: a flag that is given twice, and a flag
// whose value is missing, so that it takes the next flag instead. Used by every program.

import type { Command, Option } from 'commander'

/**
 * What happens if a flag is given several times with different values.
 * - `last`: the last value applies, with a warning. Scripts override their defaults this way.
 * - `all`: the values form one list.
 * - `refused`: an error. The flag selects what is acted on, so the user may well mean both.
 */
export type Repetition = 'last' | 'all' | 'refused'

/** A flag with a value, as it was given: one text for each occurrence. */
export type GivenOption = {
  readonly command: Command
  readonly option: Option
  readonly texts: readonly string[]
}

export type Findings = { readonly mistakes: string[]; readonly warnings: string[] }

/**
 * Starts recording each occurrence of a flag with a value; call it before parsing. Returns a
 * function that gives the flags parsed since that function was last called.
 */
export function recordOptions(program: Command): () => readonly GivenOption[] {
  const given = new Map<Option, GivenOption>()
  const listen = (command: Command): void => {
    for (const option of command.options) {
      command.on(`option:${option.name()}`, (text: unknown) => {
        if (typeof text !== 'string') return
        given.set(option, { command, option, texts: [...(given.get(option)?.texts ?? []), text] })
      })
    }
    command.commands.forEach(listen)
  }
  listen(program)
  return () => {
    const all = [...given.values()]
    given.clear()
    return all
  }
}

/**
 * Returns the mistakes and warnings for the given flags, and joins the values of each `all` flag
 * into one option value. Messages never quote a repeated value, since it may be a secret.
 */
export function reviewOptions(
  given: readonly GivenOption[],
  argv: readonly string[],
  repetitionOf: (given: GivenOption) => Repetition,
): Findings {
  const findings: Findings = { mistakes: [], warnings: [] }
  for (const one of given) {
    const { command, option, texts } = one
    const [flag, name] = [option.long, option.attributeName()]
    const taken = texts.find(text => isFlagOf(command, text) && !argv.includes(`${flag}=${text}`))
    if (taken !== undefined) {
      findings.mistakes.push(
        `${flag} has no value: if ${taken} is its value, write ${flag}=${taken}`,
      )
    }
    const isCollected = Array.isArray(command.getOptionValue(name))
    if (isCollected || new Set(texts).size === 1) continue
    const repetition = repetitionOf(one)
    if (repetition === 'all') command.setOptionValueWithSource(name, texts.join(' '), 'cli')
    else if (repetition === 'refused') findings.mistakes.push(`${flag} can be given only once`)
    else {
      const hint = /<(?:list|urls)>/.test(option.flags)
        ? '; separate several values with commas'
        : ''
      findings.warnings.push(`${flag} is given more than once: only the last applies${hint}`)
    }
  }
  return findings
}

function isFlagOf(command: Command | null, text: string): boolean {
  if (command === null) return false
  const [name] = text.split('=')
  return command.options.some(({ long }) => long === name) || isFlagOf(command.parent, text)
}
