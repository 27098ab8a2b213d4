// The rules that shardctl's help keeps. Its wording is in golden/help.golden.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { suite } from 'uvu'
import { declareCommands } from '../../../ops/shardctl/commands.ts'
import { EXAMPLES } from '../../../ops/shardctl/examples.ts'
import { HEADINGS, listedCommands, pathOf } from '../../../ops/shardctl/help.ts'
import { checkInput } from '../../../ops/shardctl/input-check.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'

const test = suite('help')
const treeOf = () => declareCommands(() => () => {})
const allBelow = command => [command, ...command.commands.flatMap(allBelow)]

test('every listed command is under one heading, and only twins are not listed', () => {
  const program = treeOf()
  const listed = listedCommands(program).map(one => one.name())
  assert.deepEqual(Object.values(HEADINGS).flat().sort(), listed.sort())
  const unlisted = allBelow(program).filter(
    one => one.parent && !listedCommands(one.parent).includes(one),
  )
  assert.deepEqual(unlisted.map(pathOf), ['drain'])
})

test('no line is wider than 80 columns, and no entry of the first page takes two', async () => {
  for (const path of allBelow(treeOf()).map(pathOf)) {
    const { out } = await runShardctl([...path.split(' ').filter(Boolean), '--help'], {})
    assert.doesNotMatch(`${out}`, path === '' ? /^(.{81}| {3}).*/m : /^.{81}.*/m)
  }
})

test('every example runs the command whose help has it', () => {
  for (const [path, lines] of Object.entries(EXAMPLES)) {
    for (const line of lines) {
      const words = `printf '%s\\n' ${line.replace(/ [<>] .*/, '')}`
      const args = execFileSync('sh', ['-c', words], { encoding: 'utf8' }).trimEnd().split('\n')
      const program = treeOf()
      checkInput(program, { args, warn: assert.fail })
      const ran: string[] = []
      for (const command of allBelow(program)) command.action(() => ran.push(pathOf(command)))
      program.parse(args, { from: 'user' })
      assert.match(`${ran[0]} `, path === '' ? /^\w/ : new RegExp(`^${path} `), line)
    }
  }
})

test.run()
