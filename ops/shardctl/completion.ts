// Shell completion, generated from the command tree so that it cannot miss a command or flag.

import type { Command } from 'commander'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
export type Shell = (typeof SHELLS)[number]

/** The completions after one command. `path` is the subcommands typed, each after a space. */
type Level = { readonly path: string; readonly commands: string[]; readonly flags: string[] }

export function completionScript(program: Command, shell: Shell): string {
  const levels = levelsOf(program, '', ['--help'])
  if (shell === 'fish') return fishScript(levels)
  const preamble = shell === 'zsh' ? 'autoload -U +X bashcompinit && bashcompinit\n' : ''
  return preamble + bashScript(levels)
}

function levelsOf(command: Command, path: string, inherited: readonly string[]): Level[] {
  const flags = [...command.options.flatMap(({ long }) => long ?? []), ...inherited]
  const commands = command.commands.map(child => child.name())
  const below = command.commands.flatMap(one => levelsOf(one, `${path} ${one.name()}`, flags))
  return [{ path, commands, flags }, ...below]
}

function bashScript(levels: readonly Level[]): string {
  const cases = levels.map(({ path, commands, flags }) => {
    return `    '${path}') subs='${commands.join(' ')}'; flags='${flags.join(' ')}' ;;`
  })
  return `_shardctl() {
  local at='' subs flags i current="\${COMP_WORDS[COMP_CWORD]}"
  for ((i = 1; i < COMP_CWORD; i++)); do
    case "$at \${COMP_WORDS[i]}" in
      ${levels.map(({ path }) => `'${path}'`).join('|')}) at="$at \${COMP_WORDS[i]}" ;;
    esac
  done
  case "$at" in
${cases.join('\n')}
  esac
  if [[ $current == -* ]]; then subs=$flags; fi
  COMPREPLY=($(compgen -W "$subs" -- "$current"))
}
complete -o default -F _shardctl shardctl
`
}

function fishScript(levels: readonly Level[]): string {
  const lines = levels.flatMap(({ path, commands, flags }) => {
    const start = `complete -c shardctl -n "__shardctl_at '${path}'"`
    const options = `${start} ${flags.map(flag => `-l ${flag.slice(2)}`).join(' ')}`
    return commands.length > 0 ? [options, `${start} -a '${commands.join(' ')}'`] : [options]
  })
  return `function __shardctl_at
  set -l at ''
  for word in (commandline -opc)[2..]
    contains -- "$at $word" ${levels.map(({ path }) => `'${path}'`).join(' ')}; and set at "$at $word"
  end
  test "$at" = "$argv[1]"
end
${lines.join('\n')}
`
}
