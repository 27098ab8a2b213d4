// Follows docs/tutorial.md as its reader would: runs each block of commands, and finds the lines of
// the block after it in their output. Like the reader, it copies the instance and the pid from
// earlier output, and repeats a query until its result has arrived.

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Child, ROOT } from '../support/cluster/child.ts'
import { freeBasePort } from '../support/cluster/machine-ports.ts'
import { PATIENCE_MS, SHARDGLASS } from '../support/cluster/served.ts'
import { until } from '../support/until.ts'

const test = suite('the tutorial')
const folder = mkdtempSync(join(tmpdir(), 'tutorial-'))
const page = readFileSync(join(ROOT, 'docs/tutorial.md'), 'utf8')
const STEP = /([^\n]*)\n\n```sh\n(.*?)\n```(?:\n\n```text\n(.*?)\n```)?/gs
const QUERY = /^npx shardctl (health|key-history|trace) ?.*$/m
const first = new Child('the first terminal')
const second = { output: '', exports: '' }

test.after(async () => {
  await first.kill('SIGTERM')
  rmSync(folder, { recursive: true, force: true })
})

/** In a line of the page, `…` is any text, and a number stands for any number or duration. */
function patternOf(line) {
  const escaped = line.replace(/[()[\]*+?^$|\\]/g, '\\$&').replace(/(?<!\d)\./g, '\\.')
  const varying = /[\d.]+ ms|(?<=kv|-m|instance |\/|:|from group |configuration )\d+/g
  const loose = escaped.replace(varying, text => (text.endsWith('s') ? '[\\d.]+ m?s' : '\\d+'))
  return new RegExp(`^ *${loose.replaceAll('…', '.*').replace(/ +/g, ' +')}$`, 'm')
}

const missing = (shown, output) =>
  (shown?.split('\n') ?? []).filter(line => !patternOf(line).test(output))

function shell(child, commands, port) {
  const script = `set -e
npx() {
  case "$1 $2" in
    'shardglass start') shift; exec sh '${SHARDGLASS}' "$@" --base-port ${port} ;;
    shardglass*) shift; sh '${SHARDGLASS}' "$@" ;;
    shardctl*) shift; "$NODE" '${ROOT}/dist/ops/shardctl.js' "$@" ;;
    *) return 127 ;;
  esac
}
${commands}`
  return child.run(['sh', '-c', script], { NODE: process.execPath }, { cwd: folder })
}

async function inFirstTerminal(commands, shown, port) {
  first.output = ''
  shell(first, commands, port)
  const isShown = () => missing(shown, first.output).length === 0
  await until('the cluster starts', () => !first.isRunning || isShown(), PATIENCE_MS)
  assert.ok(isShown(), first.output)
}

async function inSecondTerminal(written, shown) {
  const commands = written
    .replace(/instance \d+\/\d+/, () => /replay: +shardctl trace (.*)/.exec(second.output)[1])
    .replace(/kill -9 \d+(?= +# m1)/, () => /kill -9 \d+(?= +# m1)/.exec(first.output)[0])
  const deadline = performance.now() + (QUERY.test(commands) ? PATIENCE_MS : 0)
  for (;;) {
    const child = shell(new Child('the second terminal'), `${second.exports}${commands}`)
    const result = { code: await child.gone(), missing: missing(shown, child.output) }
    second.output = child.output
    if (result.code === 0 && result.missing.length === 0) break
    assert.ok(
      performance.now() < deadline,
      `${commands}\n${JSON.stringify(result)}\n${child.output}`,
    )
    await sleep(500)
  }
  second.exports += commands.match(/^export .*\n/gm)?.join('') ?? ''
}

test('every command works, prints what the page shows, and leaves nothing behind', async () => {
  const port = await freeBasePort()
  const steps = [...page.matchAll(STEP)]
  assert.is(steps.length, page.split('```sh').length - 1)
  for (const [, instruction, commands, shown] of steps) {
    if (instruction.includes('Ctrl-C')) {
      assert.ok(existsSync(join(folder, 'tutorial')))
      await first.kill('SIGINT')
    }
    if (commands.includes('shardglass start')) await inFirstTerminal(commands, shown, port)
    else await inSecondTerminal(commands, shown)
  }
  assert.equal(readdirSync(folder), [])
})

test.run()
