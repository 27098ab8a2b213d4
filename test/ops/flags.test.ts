// Walks every flag of every program, so that a new one is covered without being listed: none may be
// dropped or misread without a word.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { suite } from 'uvu'
import { DASHBOARD_FLAGS } from '../../dashboard/options.ts'
import { ARCHIVE_FLAGS } from '../../ops/archive/archive-options.ts'
import { SERVE_FLAGS } from '../../ops/machine/agent/served/serve-flags.ts'
import { LOCAL_CLUSTER_FLAGS, START_FLAGS } from '../../ops/machine/local/flags.ts'
import * as deploy from '../../ops/machine/provision/deploy-flags.ts'
import { declareCommands } from '../../ops/shardctl/commands.ts'
import { checkInput } from '../../ops/shardctl/input-check.ts'
import { FRONT_FLAGS } from '../../server/etcd/front-flags.ts'
import { checkFlags, readFlags } from '../../server/process/flags.ts'
import { SHARDKV_FLAGS, SHARDMASTER_FLAGS } from '../../server/runtime/options.ts'
import { runShardctl } from '../support/cluster/shardctl.ts'

const test = suite('flags')

const TABLES = {
  ...deploy,
  SERVE_FLAGS,
  DASHBOARD_FLAGS,
  ARCHIVE_FLAGS,
  LOCAL_CLUSTER_FLAGS,
  START_FLAGS,
  FRONT_FLAGS,
  SHARDKV_FLAGS,
  SHARDMASTER_FLAGS,
}
const ADDING_UP = [
  '--keep <list>',
  '--machines <list>',
  '--extend <gids>',
  '--keep-tokens <list>',
  '--aliases <list>',
  '--join <list>',
  '--without <list>',
]
const NOT_PATHS = ['', '~/x', '$HOME/x']

/** Of the programs that have a table. */
const FLAGS = Object.entries(TABLES).flatMap(([program, table]) =>
  Object.entries(table)
    .filter(([, { placeholder }]) => placeholder !== '')
    .map(([name, { placeholder }]) => {
      const flag = `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`
      const read = (...argv) => {
        const warnings = []
        const given = readFlags(program, table, argv, text => warnings.push(text))
        const parse = () => checkFlags({ [name]: table[name] }, given)[name]
        return { text: given.get(name).text, warnings, parse }
      }
      return { flag, placeholder, read, label: `${program} ${flag}` }
    }),
)

test('a repeated flag of a process adds up, is refused, or overrides with a warning', () => {
  for (const { flag, placeholder, read, label } of FLAGS) {
    assert.deepEqual(read(flag, 'a', flag, 'a').warnings, [], label)
    const twice = () => read(flag, 'a', `${flag}=b`)
    if (['--machine', '--with', '--ca', '--rotate', '--local'].includes(flag)) {
      assert.throws(twice, /can be given only once/, label)
    } else if (ADDING_UP.includes(`${flag} ${placeholder}`)) {
      assert.equal(twice().text, 'a b', label)
    } else {
      assert.equal(twice().text, 'b', label)
      assert.match(twice().warnings.join(), new RegExp(`^${flag} .*only the last applies`), label)
    }
  }
})

test('no flag of a process takes the next flag as its value', () => {
  for (const { flag, read, label } of FLAGS) {
    assert.throws(() => read(flag, '--log-level=info'), /has no value/, label)
    assert.equal(read(`${flag}=--log-level`).text, '--log-level', label)
  }
})

test('no path of a process is a URL or left unexpanded', () => {
  const paths = FLAGS.filter(({ placeholder }) => /path|dir|file/.test(placeholder))
  assert.ok(paths.length > 0)
  for (const { flag, read, label } of paths) {
    assert.equal(read(flag, 'a:b/~c').parse(), 'a:b/~c', label)
    for (const text of [...NOT_PATHS, 's3://bucket/x', 'ada@host:x']) {
      assert.throws(read(flag, text).parse, /must be a path/, `${label} ${text}`)
    }
  }
})

test('every list takes commas, spaces and a final comma', () => {
  const samples = [
    ['a', 'b'],
    ['1', '2'],
    ['http://a', 'http://b'],
    ['0=http://a', '1=http://b'],
  ]
  for (const { flag, placeholder, read, label } of FLAGS) {
    // Their items may contain spaces.
    if (!/list|urls|gids/.test(placeholder) || ['--join-hosts', '--nodes'].includes(flag)) continue
    const parse = text => read(flag, text).parse()
    const [a, b] = samples.find(items => attempt(() => parse(items.join())) === null)
    for (const text of [`${a} ${b}`, `${a},${b},`, ` ${a}, ${b}\n`, `${a}\n${b}`]) {
      assert.deepEqual(parse(text), parse(`${a},${b}`), `${label} ${text}`)
    }
    assert.throws(() => parse(`${a},,${b}`), /must be/, label)
  }
})

function attempt(work) {
  try {
    work()
    return null
  } catch (error) {
    return error
  }
}

/** The real command tree, with actions that do nothing. */
function loadShardctl() {
  const [args, messages] = [[], []]
  const program = declareCommands(() => () => {})
  checkInput(program, { args, warn: text => messages.push(`warning: ${text}`) })
  const walk = (command, path) => [
    { command, path },
    ...command.commands.flatMap(child => walk(child, [...path, child.name()])),
  ]
  const all = walk(program, [])
  for (const { command } of all) command.action(() => {})
  return { program, all, args, messages }
}

const shardctl = loadShardctl()

/** Its errors and warnings, and whether the command would run. */
function call(...words) {
  shardctl.args.splice(0, Number.POSITIVE_INFINITY, ...words)
  const error = attempt(() => shardctl.program.parse(words, { from: 'user' }))
  if (error !== null) shardctl.messages.push(error.message)
  return { said: shardctl.messages.splice(0).join('\n'), isRun: error === null }
}

function* shardctlFlags() {
  for (const { command, path } of shardctl.all) {
    const required = command.registeredArguments.filter(one => one.required)
    const words = [...path, ...required.map(({ argChoices }) => argChoices?.[0] ?? 'x')]
    for (const option of command.options.filter(one => one.required)) {
      // A flag that a parent has too goes to the parent.
      const value = () => command.optsWithGlobals()[option.attributeName()]
      const needed = command.options.filter(one => one.mandatory && one !== option)
      const start = [...words, ...needed.flatMap(({ long }) => [long, 'x'])]
      const give = (...texts) => call(...start, ...texts.flatMap(text => [option.long, text]))
      yield { option, words, value, give, label: [...path, option.long].join(' ') }
    }
  }
}

test('a repeated flag of shardctl adds up, is refused, or overrides with a warning', () => {
  const outcomes = new Map()
  for (const { option, value, give, label } of shardctlFlags()) {
    const [a, b] = option.argChoices ?? ['11', '22']
    assert.deepEqual(give(a, a), { said: '', isRun: true }, label)
    const { said, isRun } = give(a, b)
    if (!isRun) assert.match(said, /can be given only once/, label)
    else if (said === '') assert.match(String(value()), /^11.22$/, label)
    else {
      assert.match(said, /warning: .* only the last applies/, label)
      assert.equal(value(), b, label)
    }
    outcomes.set(label, isRun ? (said === '' ? 'all' : 'last') : 'refused')
  }
  for (const [outcome, labels] of Object.entries({
    all: ['restore --prefix', 'restore --shard', 'upgrade finish --without'],
    refused: [
      ...['put', 'touch', 'add', 'puthash', 'del'].map(name => `${name} --if-version`),
      ...['del --prefix', 'import --prefix', 'export --from', 'export --to', 'export --dir'],
      ...['token create --prefix', 'token create --role', 'backup --follow', 'backup --dir'],
      ...['recover --from', 'recover --readmit'],
    ],
    last: [
      '--timeout',
      '--shardmasters',
      '--token-file',
      'backup --keep',
      'put --ttl',
      'watch --key',
      'list --from',
      'list --to',
      'top --shard',
      'trace slow --group',
    ],
  })) {
    for (const label of labels) assert.equal(outcomes.get(label), outcome, label)
  }
})

test('no flag of shardctl takes the next flag as its value', () => {
  for (const { option, give, label } of shardctlFlags()) {
    // Commander refuses these by itself, and takes the global flags out first.
    if (option.argChoices !== undefined) continue
    assert.match(give(option.long).said, /has no value/, label)
  }
  assert.equal(call('del', '--prefix=--yes').isRun, true)
})

test('no path of shardctl is left unexpanded, and no duration is in months', () => {
  const rows = [
    [/path|dir|file|backup/, NOT_PATHS, /must be a path/],
    [/duration|time|seconds|ttl/, ['1y6M', '6 months'], /is ambiguous.*186d/],
  ]
  for (const [kind, texts, message] of rows) {
    const cases = [...shardctlFlags()].filter(({ option }) => kind.test(option.flags.split(' ')[1]))
    for (const { command, path } of shardctl.all) {
      for (const [index, argument] of command.registeredArguments.entries()) {
        if (!kind.test(argument.name())) continue
        cases.push({
          label: path.join(' '),
          give: text => call(...path, ...Array(index).fill('x'), text),
        })
      }
    }
    assert.ok(cases.length > 0)
    for (const { give, label } of cases) {
      for (const text of texts) {
        const { said, isRun } = give(text)
        assert.match(said, message, `${label} ${text}`)
        assert.equal(isRun, false, label)
      }
    }
  }
})

test('M is minutes in every duration of shardctl, but alone it is refused for a retention', () => {
  const durations = [...shardctlFlags()].filter(({ option }) =>
    /<(duration|time|seconds)>/.test(option.flags),
  )
  const refusing = text => durations.filter(({ give }) => !give(text).isRun).map(one => one.label)
  assert.ok(durations.some(({ label }) => label === 'trace slow --since'))
  assert.deepEqual(refusing('30M'), [
    'backup --keep',
    'backup schedule --keep',
    'keyspace create --retention',
    'keyspace set --retention',
  ])
  assert.deepEqual([...refusing('1M30S'), ...refusing('1H30M')], [])
  assert.match(call('backup', '--keep', '6M').said, /write 6min for minutes, or 186d for months/)
})

test('a path that is overridden may be empty, as an unset variable leaves it', () => {
  assert.equal(call('status', '--token', 'a', '--token-file', '').isRun, true)
  assert.equal(call('status', '--tls-ca', '', '--tls-ca', 'ca.crt').isRun, true)
  assert.equal(call('status', '--tls-ca', 'ca.crt', '--tls-ca', '').isRun, false)
})

test('shardctl names a flag that another one outranks', () => {
  assert.match(call('status', '--token', 'a', '--token-file', 'b').said, /--token-file is ignored/)
  assert.match(
    call('backup', 'check', 'x', '--keep', '1d').said,
    /--keep is ignored by backup check/,
  )
  assert.match(call('status', '--archive', 'http://a,http://b').said, /only the first applies/)
})

test('under --json, a warning never precedes the one line of an error', async () => {
  // Its own server, so that a regression cannot reach a cluster at the default address.
  const server = createServer(socket => socket.destroy()).unref()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const own = ['--shardmasters', `http://127.0.0.1:${server.address().port}`]
  const twice = [...own, '--json', '--timeout', '1', '--timeout', '2']
  const failed = await runShardctl([...twice, '--token', 't', 'move', '1', '2', '--pin', '--unpin'])
  assert.equal(JSON.parse(failed.err).detail, 'give --pin or --unpin, not both')
  const done = await runShardctl([...twice, 'completion', 'bash'])
  assert.equal(done.code, 0)
  assert.match(done.err, /only the last applies/)
})

test.run()
