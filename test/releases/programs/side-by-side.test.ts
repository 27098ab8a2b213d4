// What the last release offered to programs is still there. It and this one run a small cluster
// and get the same requests and commands: the old one's results are the expected ones.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { suite } from 'uvu'
import { declareCommands } from '../../../ops/shardctl/commands.ts'
import { RULES } from '../../../server/base/rules.ts'
import * as library from '../../../server/client/clerk.ts'
import { TestCluster, TOKEN } from '../../support/cluster/cluster.ts'
import { reachVersion } from '../../support/cluster/cluster-version.ts'
import { settled } from '../../support/cluster/settled.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { readExposition } from '../../support/observe/exposition.ts'
import { prepare } from '../../support/prepare.ts'
import {
  CLUSTER_VERSION,
  importRelease,
  LAST_RELEASE,
  releaseRoot,
} from '../../support/releases/releases.ts'
import { isFullSize, sized } from '../../support/size.ts'
import { differences, parsedOutput, type Strictness } from './differences.ts'
import { featuresProgram } from './features-program.ts'
import { asked } from './http-requests.ts'

type Side = {
  readonly name: string
  readonly root: string
  readonly version: number
  cluster?: TestCluster
}

const test = suite('compatibility with the last release')
const old: Side = {
  name: LAST_RELEASE,
  root: releaseRoot(LAST_RELEASE),
  version: CLUSTER_VERSION[LAST_RELEASE],
}
const current: Side = {
  name: 'this release',
  root: resolve(import.meta.dirname, '../../..'),
  version: RULES.length - 1,
}
/** The current release's result comes first. */
const onAll = <T>(work: (side: Side) => Promise<T>) => Promise.all([current, old].map(work))

const ORIGIN = 'https://app.example.org'
const RETRIED = { 'idempotency-key': '8e03978e-40d5-43e8-bc93-6894a57f9324' }
const TRANSFER = [
  { op: 'add', key: 'h/from', amount: -5 },
  { op: 'add', key: 'h/to', amount: 5 },
]

/** In this order: request line, body, headers. */
const KEY_REQUESTS = [
  ['PUT /v1/kv/h/a?ttl=1h', 'one'],
  ['PUT /v1/kv/h/b', 'two', { 'shardglass-ttl': '3600', 'if-match': '"0"' }],
  ['PUT /v1/kv/h/b', 'no', { 'if-match': '"77", "99"' }],
  ['PUT /v1/kv/h/b?ttl=soon', 'no'],
  ['GET /v1/kv/h/a', undefined, { origin: ORIGIN }],
  ['OPTIONS /v1/kv/h/a', undefined, { origin: ORIGIN, 'access-control-request-method': 'PUT' }],
  ['POST /v1/touch/h/a?ttl=30min'],
  ['POST /v1/touch/h/none?ttl=30min'],
  ['POST /v1/add/h/n'],
  ['POST /v1/add/h/n', '-7', RETRIED],
  ['POST /v1/add/h/n', '-7', RETRIED],
  ['POST /v1/add/h/n', '-8', RETRIED],
  ['POST /v1/add/h/a'],
  ['POST /v1/atomic', { checks: [{ key: 'h/a', version: 0 }], ops: TRANSFER }],
  ['POST /v1/atomic', { checks: [{ key: 'h/none', version: 0 }], ops: TRANSFER }],
  [
    'POST /v1/atomic',
    {
      ops: [
        { op: 'put', key: 'h/c', value: { base64: '/wA=' }, ttl: 3600 },
        { op: 'delete', key: 'h/b' },
      ],
    },
  ],
  [
    'POST /v1/batch',
    { ops: ['from', 'to', 'b', 'c'].map(key => ({ op: 'get', key: `h/${key}` })) },
  ],
  [
    'POST /v1/batch',
    {
      ops: [
        { op: 'add', key: 'h/n', amount: 2 },
        { op: 'touch', key: 'h/a', ttl: 3600 },
      ],
    },
  ],
  ['GET /v1/keys?prefix=h/&values=true'],
  ['GET /v1/keys?from=h/b&to=h/u&limit=2'],
  ['GET /v1/keys?prefix=h/&after=h/c'],
  ['GET /v1/keys?prefix=h/&count=true'],
  ['GET /v1/keys?shard=1'],
  ['GET /v1/keys?prefix=h/', undefined, { accept: 'application/x-ndjson' }],
  ['POST /v1/add/h3/n?ttl=1h', '4'],
  ['PUT /v1/kv/h3/n?keepTtl=true', '5'],
  ['GET /v1/kv/h3/n'],
  ['POST /v1/atomic', { ops: [{ op: 'add', key: 'h3/n', amount: 2, ttl: 3600 }], results: true }],
  ['GET /v1/keys?prefix=h3/&values=true'],
  ['PUT /v1/kv/h4/a/1?ttl=1h', 'one'],
  ['PUT /v1/kv/h4/b', '9007199254740993'],
  ['POST /v1/add/h4/b'],
  [
    'POST /v1/atomic',
    {
      ops: [
        { op: 'get', key: 'h4/b' },
        { op: 'touch', key: 'h4/a/1', ttl: 3600 },
      ],
    },
  ],
  ['GET /v1/keys?prefix=h4/&reverse=true'],
  ['GET /v1/keys?prefix=h4/&delimiter=/'],
  ['GET /v1/keys?prefix=h4/&consistency=snapshot&values=true'],
  ['GET /v1/kv/h4/b?wait=0'],
  ['DELETE /v1/keys?prefix=h4/'],
  ['POST /v1/locks/l4?ttl=1h', 'holder'],
  ['POST /v1/locks/l4?ttl=1h', 'other'],
  ['PUT /v1/locks/l4?ttl=1h', undefined, { 'if-match': '"999999"' }],
  ['GET /v1/locks/l4'],
  ['DELETE /v1/locks/l4', undefined, { 'if-match': '"999999"' }],
  ['PUT /v1/kv/h5/a/1', 'one'],
  ['PUT /v1/kv/h5/b', 'two'],
  ['GET /v1/sizes?prefix=h5/&delimiter=/'],
  ['DELETE /v1/keys?prefix=h5/', { dryRun: true }],
]

/** In this order: arguments, standard input. */
const KEY_COMMANDS = [
  ['put c/a one --ttl 1h --json'],
  ['touch c/a 30min --json'],
  ['touch c/none 30min --json'],
  ['add c/n -- -5'],
  ['add c/a --json'],
  ['atomic {"ops":[{"op":"add","key":"c/n"}]} --json'],
  ['atomic - --json', '{"checks":[{"key":"c/a","version":0}]}'],
  ['import - --json', '{"key":"c/line","value":"x"}\n'],
  ['import - --json', 'key,value\r\nc/row,"y,z"\r\n'],
  ['list c/'],
  ['list --from c/b --to c/z --count'],
  ['export c/'],
  ['del --prefix c/ --yes --fast --json'],
  ['lock c/lock --ttl 1h -- sh -c exit$IFS$((6+(SHARDGLASS_LOCK_VERSION>0)))'],
]

/** Each succeeds. FOLDER is the cluster's own. */
const ADMIN_COMMANDS = [
  'token create program --role reader --prefix p/ --ttl 90d',
  'token list',
  'token revoke program',
  'backup FOLDER/one.backup',
  'backup check FOLDER/one.backup',
  'restore FOLDER/one.backup --prefix h3/ --yes',
  'history',
]

const DEPLOY_COMMANDS =
  'secret serve init add replace remove refresh convert renew evict refound rebuild-admin'.split(
    ' ',
  )

prepare(test, async () => {
  await onAll(async side => {
    side.cluster = await TestCluster.start({
      ...{ root: side.root, shardmasters: 1, groups: [1, 1], joining: [] },
      ...{ shardmasterFlags: ['--shards', '8'], flags: ['--cors-origin', ORIGIN] },
    })
    // In a fixed order, so that both clusters assign the shards alike.
    for (const gid of [1, 2])
      await side.cluster.shardmasters(60_000).join(gid, [side.cluster.group(gid)[0].url])
    await reachVersion(side.cluster, side.version)
    await settled(side.cluster)
  })
})

test.after(() => onAll(async ({ cluster }) => cluster?.stop()))

async function compare(
  what: string,
  strictness: Strictness,
  work: (side: Side) => Promise<unknown>,
) {
  const [after, before] = await onAll(work)
  const found = differences(before, after, strictness)
  assert.equal(found.length, 0, `${what}\n${found.join('\n')}`)
}

/** Names as members, so that `compare` allows more of them but not fewer. */
function named(names: Iterable<string>): Record<string, true> {
  const entries = [...names].map(name => [name, true])
  assert.ok(entries.length > 0)
  return Object.fromEntries(entries)
}

async function request({ cluster }: Side, node: string, line: string, body?, more = {}) {
  const [method, path] = line.split(' ')
  const isJson = typeof body === 'object'
  const headers = {
    'shardglass-timeout-ms': '60000',
    ...(isJson && { 'content-type': 'application/json' }),
    ...more,
  }
  const site = { url: cluster.node(node).url, token: TOKEN }
  const got = await asked(site, path, {
    method,
    headers,
    body: isJson ? JSON.stringify(body) : body,
  })
  return {
    status: got.status,
    etag: got.headers.get('etag') ?? undefined,
    type: got.headers.get('content-type'),
    headers: Object.fromEntries(
      [...got.headers.keys()]
        .filter(name => /^(shardglass|access-control)-/.test(name))
        .map(name => [name, true]),
    ),
    body: parsedOutput(got.body.toString()),
  }
}

function run({ root, cluster }: Side, program: string, line: string, input = '') {
  const args = [join(root, 'dist', `${program}.js`), ...line.trim().split(' ')]
  const env = { ...process.env, ...cluster.shardctlEnv }
  return new Promise(done => {
    const child = execFile(process.execPath, args, { env }, (error, out, err) =>
      done({ code: error?.code ?? 0, out, err }),
    )
    child.stdin.end(input || undefined)
  })
}

/** Today's shardctl is called as a function, which saves a start for each line. */
async function runOwnShardctl(side: Side, line: string, input = '') {
  if (side.root !== current.root) return run(side, 'ops/shardctl', line, input)
  const args = line.trim().split(' ')
  const { code, out, err } = await runShardctl(args, side.cluster.shardctlEnv, Buffer.from(input))
  return { code, out: String(out), err }
}

async function shardctl(side: Side, line: string, input?: string) {
  const { code, out, err } = await runOwnShardctl(side, `--timeout 60 ${line}`, input)
  assert.notEqual(code, 2, `${line}: ${err}`)
  return { code, output: parsedOutput(err.startsWith('{') ? err : out) }
}

/** The flags and variables that a help text lists. */
const flagsIn = (help: string) =>
  help.match(/(?<=^ {2}(-\w, )?)--[a-z-]+( <)?|(?<=env:\s+)[A-Z_]+/gm) ?? []

test('requests for keys get the same statuses, headers and bodies', async () => {
  for (const row of KEY_REQUESTS)
    await compare(row[0], 'values', side => request(side, 'kv1-0', ...row))
})

test('shardctl gives the same exit codes and output for keys', async () => {
  for (const row of KEY_COMMANDS) await compare(row[0], 'values', side => shardctl(side, ...row))
})

test('administrative commands succeed with the same JSON members, also from the old shardctl', async () => {
  for (const line of ['members', 'upgrade', 'upgrade finish', 'plan move 0-7 2 --pin']) {
    await compare(line, 'types', async side => {
      const { code, output } = await shardctl(side, `${line} --json`)
      assert.equal(code, 0, line)
      return output
    })
    assert.equal((await shardctl({ ...current, root: old.root }, line)).code, 0, line)
  }
})

test('commands for tokens, backups and history keep their JSON members', async () => {
  for (const line of ADMIN_COMMANDS) {
    const work = async (side: Side) => {
      const { code, output } = await shardctl(
        side,
        `${line.replace('FOLDER', side.cluster.folder)} --json`,
      )
      assert.equal(code, 0, `${side.name}: ${line}: ${JSON.stringify(output)}`)
      return output
    }
    await compare(line, 'types', work)
  }
  await compare('du', 'types', side => shardctl(side, 'du --json'))
})

test('the backup job of the last release still works, and its file is valid', async () => {
  const file = join(current.cluster.folder, 'old.backup')
  assert.equal((await shardctl({ ...current, root: old.root }, `backup ${file}`)).code, 0)
  assert.equal((await shardctl(current, `backup check ${file}`)).code, 0)
})

/** What it asked for is the default, so a program that sends it gets the same (CHANGELOG.md). */
const REMOVED_HEADER = 'Shardglass-Group-Ids'

test('every route is still described, with its parameters and statuses', async () => {
  for (const node of ['sm0', 'kv1-0']) {
    await compare(node, 'values', async side => {
      const { paths } = (await request(side, node, 'GET /openapi.json')).body
      const names = Object.entries(paths).flatMap(([path, methods]) =>
        Object.entries(methods).flatMap(([method, { operationId, parameters = [], responses }]) =>
          [operationId, ...parameters.map(({ name }) => name), ...Object.keys(responses)].map(
            name => `${method} ${path} ${name}`,
          ),
        ),
      )
      return named(names.filter(name => !name.endsWith(` ${REMOVED_HEADER}`)))
    })
  }
})

test('a program runs with either client library against either release', async () => {
  const oldLibrary = await importRelease(LAST_RELEASE)
  for (const [name, exported] of Object.entries(oldLibrary)) {
    assert.equal(typeof Reflect.get(library, name), typeof exported, name)
  }
  await onAll(async ({ cluster }) => {
    const libraries = cluster === current.cluster ? [oldLibrary] : []
    const place = { shardmasters: cluster.shardmasterUrls, token: TOKEN }
    for (const used of [...libraries, library]) await featuresProgram(used, place)
  })
})

test('every metric keeps its name, type and labels', async () => {
  for (const node of ['sm0', 'kv1-0']) {
    const [after, ...befores] = await onAll(
      async side => (await request(side, node, 'GET /metrics')).body,
    )
    const before = befores.flat()
    const families = before.filter(line => line.startsWith('# TYPE '))
    assert.ok(families.length > 50)
    assert.deepEqual(
      families.filter(line => !after.includes(line)),
      [],
    )
    // A family without a series yet has no labels to show.
    const labelsOf = lines =>
      new Map(lines.map(line => [/^\w*(?=[{ ])/.exec(line)?.[0], line.match(/\w+(?==")/g) ?? []]))
    const now = labelsOf(after)
    for (const [name, labels] of befores.flatMap(lines => [...labelsOf(lines)])) {
      if (name && now.has(name))
        assert.deepEqual(
          labels.filter(label => !now.get(name).includes(label)),
          [],
          name,
        )
    }
  }
})

test('every histogram keeps its buckets, and a series that was there from the start still is', async () => {
  for (const node of ['sm0', 'kv1-0']) {
    const [after, ...befores] = await onAll(async side => {
      const { body } = await request(side, node, 'GET /metrics')
      return readExposition(body.join('\n')).series
    })
    const bucketOf = ({ name, labels }) => `${name}{le="${labels.le}"}`
    const seriesOf = ({ name, labels }) => `${name} ${Object.entries(labels).sort().join(' ')}`
    const names = new Set(after.map(({ name }) => name))
    const buckets = befores.flat().filter(({ name, labels }) => 'le' in labels && names.has(name))
    // Other series appear with their first event, which one cluster may have had and the other not.
    const zeros = befores
      .flat()
      .filter(({ name, value }) => /^shardglass_.*_(total|count)$/.test(name) && value === 0)
    assert.ok(buckets.length > 100 && zeros.length > 50)
    const kept = new Set([...after.map(bucketOf), ...after.map(seriesOf)])
    const promised = new Set([...buckets.map(bucketOf), ...zeros.map(seriesOf)])
    assert.deepEqual(
      [...promised].filter(one => !kept.has(one)),
      [],
    )
  }
})

test('every server keeps its flags and variables', async () => {
  for (const program of [
    'ops/start-shardmaster',
    'ops/start-shardkv',
    'ops/start-archive',
    'dashboard/start',
  ]) {
    await compare(program, 'values', async side =>
      named(flagsIn((await run(side, program, '--help')).out)),
    )
  }
  for (const command of sized(['serve'], DEPLOY_COMMANDS)) {
    const flagsOf = async side =>
      named(flagsIn((await run(side, 'ops/deploy', `${command} --help`)).out))
    await compare(command, 'values', flagsOf)
  }
})

/** The commands that a help text lists, under whichever heading. */
const commandsIn = (help: string) =>
  help
    .split('\n\n')
    .filter(section => /^(?!Arguments|Options|Examples)[\w ]+:\n/.test(section))
    .flatMap(section => section.match(/(?<=^ {2})[a-z][a-z-]*/gm) ?? [])

/** The flags and subcommands in the help of each of a release's commands. */
async function commandsOf(side: Side): Promise<Record<string, string[]>> {
  const found = {}
  const commands = ['']
  for (const command of commands) {
    const { out } = await runOwnShardctl(side, `${command} --help`)
    const listed = commandsIn(out).filter(name => name !== 'help')
    commands.push(...listed.map(name => `${command} ${name}`.trim()))
    found[command] = [...flagsIn(out), ...listed]
  }
  return found
}

test('shardctl keeps every command and flag', async () => {
  // Asking a release takes a start for each command, so its answers are stored.
  const file = join(import.meta.dirname, `../${old.name}/shardctl-commands.json`)
  if (process.env.UPDATE_COMMANDS) writeFileSync(file, JSON.stringify(await commandsOf(old)))
  const stored = JSON.parse(readFileSync(file, 'utf8'))
  if (isFullSize) assert.deepEqual(await commandsOf(old), stored)
  assert.ok('members add' in stored)
  // The help gives the rule for variables, and no list.
  const variables = declareCommands(() => assert.fail, assert.fail).options.map(one => one.envVar)
  for (const [command, names] of Object.entries(stored)) {
    const { out } = await runOwnShardctl(current, `${command} --help`)
    const offered = [...flagsIn(out), ...variables, ...commandsIn(out)]
    // A twin is not listed, but has its own help.
    for (const name of names.filter(name => !offered.includes(name))) {
      const path = `${command} ${name}`.trim()
      const { out } = await runOwnShardctl(current, `${path} --help`)
      assert.ok(out.startsWith(`Usage: shardctl ${path} `), path)
    }
  }
})

test('--version and the status tell this release from the last one', async () => {
  const { version, commit } = (await request(current, 'kv1-0', 'GET /v1/status')).body
  assert.notEqual(version, (await request(old, 'kv1-0', 'GET /v1/status')).body.version)
  assert.match(commit, /^([\da-f]{7,}(-dirty)?|unknown)$/)
  for (const program of ['ops/shardctl', 'ops/start-shardkv']) {
    assert.ok((await run(current, program, '--version')).out.startsWith(`${version} (commit `))
  }
})

test.run()
