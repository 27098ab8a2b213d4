// Runs the shardctl commands of a golden file (../golden.ts).

import { replayGolden } from '../golden.ts'
import type { Variables } from './running-shardctl.ts'
import { runShardctl } from './shardctl.ts'

type Setting = {
  readonly env: Variables
  readonly cwd?: string
  /** Texts that differ from run to run. Commands and outputs have them as `$name`. */
  readonly names?: Variables
  /** Other such texts, which outputs have as `…`. Times are always masked. */
  readonly masked?: RegExp
}

const TIME = /\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?Z?/g

/** A case shows standard output, standard error with `! ` before each line, and a failure's exit code. */
export function replayShardctl(
  path: string,
  { env, cwd, names = {}, masked }: Setting,
): Promise<void> {
  return replayGolden(path, async command => {
    const line = command.replace(/\$(\w+)/g, (word, name) => names[name] ?? word)
    const [, ...args] = [...line.matchAll(/'(.*?)'|\S+/g)].map(([word, quoted]) => quoted ?? word)
    const { code, out, err } = await runShardctl(args, env, null, { cwd })
    const parts = [`${out}`, err.replace(/^(?=.)/gm, '! '), code === 0 ? '' : `exit ${code}`]
    let text = parts.map(part => part.replace(/[^\n]$/, '$&\n')).join('')
    for (const [name, value] of Object.entries(names)) text = text.replaceAll(value, `$${name}`)
    if (masked !== undefined) text = text.replace(masked, '…')
    return (cwd === undefined ? text : text.replaceAll(`${cwd}/`, '')).replace(TIME, '<time>')
  })
}
