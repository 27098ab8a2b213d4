// Golden files hold wording, help and tables, so that no other test has to. A file is a list of
// cases: optional `# comment` lines, `$ command`, `----`, and the output. To add a case, write its
// command and `----`, then run `npm test -- --update`.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { relative } from 'node:path'
import { lines as diffOf } from 'uvu/diff'

const HEAD = /^((?:# .*\n)*\$ .*\n----\n)/m

type Case = { readonly head: string; readonly output: string }
export type Outputs = Readonly<Record<string, string>>

/** Runs the file's commands in order, and compares what `run` returns with the file. */
export async function replayGolden(
  path: string,
  run: (command: string) => string | Promise<string>,
): Promise<void> {
  const cases: Case[] = []
  for (const { head } of casesIn(path)) cases.push({ head, output: await run(commandOf(head)) })
  if (cases.length === 0) throw new Error(`${path} is missing or has no cases`)
  compare(path, cases)
}

/** For cases that the test defines itself: compares these outputs, by their titles, with the file. */
export function matchGolden(path: string, outputs: Outputs): void {
  const cases = Object.entries(outputs).map(([title, output]) => ({
    head: `$ ${title}\n----\n`,
    output,
  }))
  compare(path, cases)
}

function compare(path: string, cases: readonly Case[]): void {
  const actual = cases.map(textOf)
  if (process.env.UPDATE_GOLDEN === '1') return writeFileSync(path, actual.join('\n'))
  const expected = casesIn(path).map(textOf)
  const diffs = Array.from({ length: Math.max(actual.length, expected.length) }, (_, at) =>
    actual[at] === expected[at] ? '' : diffOf(actual[at] ?? '', expected[at] ?? ''),
  ).join('')
  if (diffs === '') return
  const problem = `${relative('.', path)} ${existsSync(path) ? 'differs' : 'is missing'}`
  throw new Error(`${problem}; if the actual output is right, run npm test -- --update\n${diffs}`)
}

function casesIn(path: string): readonly Case[] {
  const [, ...parts] = existsSync(path) ? readFileSync(path, 'utf8').split(HEAD) : []
  return parts.flatMap((head, at) => (at % 2 === 0 ? [{ head, output: parts[at + 1] ?? '' }] : []))
}

function commandOf(head: string): string {
  return head.split('\n').at(-3)?.slice('$ '.length) ?? ''
}

/** Without white space at the ends of lines, which editors remove. */
function textOf({ head, output }: Case): string {
  return `${`${head}${output}`.replace(/[ \t]+$/gm, '').trimEnd()}\n`
}
