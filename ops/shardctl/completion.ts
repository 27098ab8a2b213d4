// Shell completion, generated from the command tree so that it cannot miss a command or flag.
// Each script follows the typed words through one table, and skips the values of flags.

import type { Command } from 'commander'
import { listedCommands } from './help.ts'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
export type Shell = (typeof SHELLS)[number]

/**
 * The words to offer where `pattern` matches. It is the subcommands typed, each after a space, and
 * then nothing, `--` for a flag, or a flag for its value. `*` stands for deeper subcommands.
 */
type Row = { readonly pattern: string; readonly offers: readonly string[] }

export function completionScript(program: Command, shell: Shell): string {
  const rows = rowsOf(program, '', ['--help'])
  if (shell === 'fish') return fishScript(rows)
  return shell === 'bash' ? offerFunction(rows) + BASH : `${ZSH_HEAD}${offerFunction(rows)}${ZSH}`
}

function rowsOf(command: Command, path: string, inherited: readonly string[]): readonly Row[] {
  const flags = [...command.options.flatMap(({ long }) => long ?? []), ...inherited]
  const choices = command.registeredArguments[0]?.argChoices ?? []
  return [
    { pattern: path, offers: [...listedCommands(command).map(one => one.name()), ...choices] },
    { pattern: `${path} --`, offers: flags },
    ...command.options
      .filter(({ required }) => required)
      .map(({ long, argChoices = [] }) => ({ pattern: `${path} *${long}`, offers: argChoices })),
    ...command.commands.flatMap(one => rowsOf(one, `${path} ${one.name()}`, flags)),
  ]
}

/** For bash and zsh: sets `offers` for the last of its arguments. */
function offerFunction(rows: readonly Row[]): string {
  const cases = rows.map(
    ({ pattern, offers }) =>
      `    '${pattern.replace('*', "'*'")}') offers='${offers.join(' ')}' ;;`,
  )
  return `_shardctl_row() {
  case "$1" in
${cases.join('\n')}
    *) return 1 ;;
  esac
}
_shardctl_offer() {
  local at='' flag=''
  while (($# > 1)); do
    if [[ -n $flag ]]; then flag=''
    elif [[ $1 == -- ]]; then offers=''; return
    elif ! _shardctl_row "$at $1"; then :
    elif [[ $1 == -* ]]; then flag=" $1"
    else at="$at $1"
    fi
    shift
  done
  if [[ -z $flag && $1 == -* ]]; then flag=' --'; fi
  _shardctl_row "$at$flag"
}
`
}

/** Joins the words that bash has split at `=` and `:`. */
const BASH = `_shardctl() {
  local line=$COMP_LINE word words=('') offers
  for word in "\${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
    if [[ $line == [[:space:]]* ]]; then words+=(''); fi
    words[\${#words[@]}-1]+=$word
    line=\${line#*"$word"}
  done
  word=\${words[\${#words[@]}-1]}
  if [[ $word == --*=* ]]; then
    words[\${#words[@]}-1]=\${word%%=*}
    word=\${word#*=}
    words+=("$word")
  fi
  _shardctl_offer "\${words[@]:1}"
  COMPREPLY=($(compgen -W "$offers" -- "$word"))
}
complete -o default -F _shardctl shardctl
`

const ZSH_HEAD = '#compdef shardctl\n'

/** From $fpath, the script is the body of `_shardctl`, and runs at the first completion. */
const ZSH = `_shardctl() {
  local offers
  if compset -P 1 '--*='; then
    _shardctl_offer "\${(@)words[2,CURRENT-1]}" "\${IPREFIX%=}" "$PREFIX"
  else
    _shardctl_offer "\${(@)words[2,CURRENT]}"
  fi
  compadd -- \${=offers} || _files
}
if [[ $funcstack[1] == _shardctl ]]; then
  _shardctl "$@"
else
  (($+functions[compdef])) || { autoload -Uz compinit && compinit -i; }
  compdef _shardctl shardctl
fi
`

function fishScript(rows: readonly Row[]): string {
  const cases = rows.map(
    ({ pattern, offers }) => `    case '${pattern}'; printf '%s\\n' ${offers.join(' ')}`,
  )
  return `function __shardctl_row
  switch "$argv"
${cases.join('\n')}
    case '*'; return 1
  end
end
function __shardctl_offer
  set -l at ''
  set -l flag ''
  for word in (commandline -opc)[2..]
    if test -n "$flag"; set flag ''
    else if contains -- $word --; return
    else if not __shardctl_row "$at $word" >/dev/null; continue
    else if string match -q -- '-*' $word; set flag " $word"
    else; set at "$at $word"
    end
  end
  if test -z "$flag"; and string match -q -- '-*' (commandline -ct); set flag ' --'; end
  __shardctl_row "$at$flag"
end
complete -c shardctl -a '(__shardctl_offer)'
`
}
