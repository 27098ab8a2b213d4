// Presses Tab in real shells, which have the completion installed in each of the usual ways.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { isInstalled } from '../../support/languages.ts'

const test = suite('completion')
const home = mkdtempSync(join(tmpdir(), 'completion-'))
const options = { cwd: home, env: { PATH: process.env.PATH, HOME: home }, timeout: 60_000 }

/** What is typed before Tab, and the last word afterwards. */
const CASES = [
  ['hea', 'health'],
  ['--json token cr', 'create'],
  ['token create app --ro', '--role'],
  ['token create app --role wr', 'writer'],
  ['completion z', 'zsh'],
  ['get --token-f', '--token-file'],
  ['restore nigh', 'nightly.backup'],
  // Twins are not offered, but have their flags.
  ['mach', 'machine'],
  ['dra', 'dra'],
  ['machine dra', 'drain'],
  ['drain kv1a --un', '--undo'],
  // A value is no command.
  ['--context backup hea', 'health'],
  ['--context=backup hea', 'health'],
  ['--token a:backup hea', 'health'],
  ['--context hea', 'hea'],
  ['backup --job check --fol', '--follow'],
  ['list --delimiter : --rev', '--reverse'],
  ['put -- --if-a', '--if-a'],
]
/** Only for bash and zsh. */
const JOINED = [
  ['token create app --role=wr', '--role=writer'],
  ['get --token-file=nigh', '--token-file=nightly.backup'],
]
const expected = cases => cases.map(([typed, word]) => typed.replace(/\S+$/, word))

test.before(async () => {
  writeFileSync(join(home, 'nightly.backup'), '')
  for (const [shell, file] of Object.entries({ bash: 'bash', zsh: '_shardctl', fish: 'fish' }))
    writeFileSync(join(home, file), (await runShardctl(['completion', shell], {})).out)
})

test.after(() => rmSync(home, { recursive: true }))

const SETUPS = {
  'bash, sourced': ['bash --norc', 'source <(cat bash)'],
  'zsh, sourced without compinit': ['zsh -f', 'source <(cat _shardctl)'],
  'zsh, sourced after compinit': [
    'zsh -f',
    'autoload -U compinit; compinit -u -D; source <(cat _shardctl)',
  ],
  'zsh, from $fpath': ['zsh -f', 'fpath=(~ $fpath); autoload -U compinit; compinit -u -D'],
}

for (const [name, [shell, setup]] of Object.entries(SETUPS)) {
  test(`Tab completes in ${name}`, () => {
    if (!isInstalled(shell.split(' ')[0]) || !isInstalled('script')) return
    const record = 'shardctl() { echo "$*" >>calls; }; true >calls'
    const cases = [...CASES, ...JOINED]
    const lines = [setup, record, ...cases.map(([typed]) => `shardctl ${typed}\t`), 'exit\n']
    // script gives the shell a terminal.
    execFileSync('script', ['-qc', shell, '/dev/null'], { ...options, input: lines.join('\n') })
    assert.deepEqual(
      readFileSync(join(home, 'calls'), 'utf8').trimEnd().split('\n'),
      expected(cases),
    )
  })
}

test('Tab completes in fish', () => {
  if (!isInstalled('fish')) return
  const completed = CASES.map(([typed]) => {
    const script = `function shardctl; end; source fish; complete -C 'shardctl ${typed}'`
    const out = execFileSync('fish', ['--no-config', '-c', script], options)
    // fish also offers words that only contain the typed one.
    const offers = `${out}`.split(/\s/).filter(word => word.startsWith(typed.split(' ').at(-1)))
    return offers.length === 1 ? typed.replace(/\S+$/, offers[0]) : typed
  })
  assert.deepEqual(completed, expected(CASES))
})

test.run()
