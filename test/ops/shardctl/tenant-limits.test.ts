// `shardctl limit`, and the limits of native tokens and prefixes, on a cluster in this process.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { Clerk } from '../../../server/client/clerk.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { until } from '../../support/until.ts'

const test = suite('shardctl limit')
const closing = []
let cluster: DevCluster

/** The output, with the error and the exit code of a failure. */
async function ctl(line, { access } = cluster) {
  const env = {
    SHARDGLASS_SHARDMASTERS: access.shardmasters.join(),
    SHARDGLASS_TOKEN: access.token,
  }
  const { code, out, err } = await runShardctl(line.split(' '), env)
  return code === 0 ? String(out).trim() : `${err}exit ${code}`
}

/** Resolves to the response, on a connection that stays open. */
function send(token: string, path: string, agent = new Agent({ keepAlive: true })) {
  closing.unshift(() => agent.destroy())
  const headers = { authorization: `Bearer ${token}` }
  return new Promise(resolve =>
    request(cluster.access.url + path, { headers, agent }, resolve).end(),
  )
}

/** '' unless a limit refuses the request. */
async function refusalOf(...call): Promise<string> {
  const response = await send(...call)
  if (response.statusCode === 200) return response.on('error', () => {}).resume() && ''
  const { code, type, detail } = JSON.parse(await text(response))
  return response.statusCode === 429 ? `${code ?? type} ${detail}` : ''
}

async function limitedToken(name: string, flags: string): Promise<string> {
  const token = await ctl(`token create ${name} --role writer`)
  assert.match(await ctl(`limit set token ${name} ${flags}`), name)
  return token
}

test.before(async () => {
  cluster = await DevCluster.start({ groups: 2 })
})
test.after(async () => {
  for (const close of closing) await close()
  await cluster.stop()
})

test('a mistake is named, and sets nothing', async () => {
  const mistakes = {
    'token nobody --watchers 1': 'no valid token named nobody',
    'keyspace nowhere --watchers 1': 'no keyspace named nowhere',
    'keyspace default': 'give one of --calls-per-second',
    'keyspace default --watchers 0':
      '--watchers must be a whole number from 1 to 999999999, or none',
    'keyspace default --bytes-per-second 10': '1kB or more',
    'keyspace default --quota 1GB': 'shardctl keyspace set',
    'prefix logs/ --watchers 1': 'only a quota',
    'prefix logs/ --quota 10': '1MB or more',
    'prefix * --quota 1GB': 'no pattern',
    'group 1 --watchers 1': 'token, keyspace, prefix',
  }
  for (const [line, cause] of Object.entries(mistakes))
    assert.match(await ctl(`limit set ${line}`), new RegExp(`${cause}.*exit [^0]`, 's'))
  assert.is(await ctl('limit list'), 'no limits are set')
})

test('each limit of a native token refuses with its name, until it is removed', async () => {
  await ctl(`put large ${'x'.repeat(100_000)}`)
  const cases = [
    ['calls', '--calls-per-second 1', '/v1/kv/a', '1 calls per second'],
    ['bytes', '--bytes-per-second 1kB', '/v1/kv/large', '1.00 KiB per second'],
    ['pool', '--connections 2', '/v1/kv/a', '2 connections'],
    ['watcher', '--watchers 2', '/v1/watch?prefix=a', '2 watchers'],
  ]
  const play = async ([name, flags, path, limit]) => {
    const token = await limitedToken(name, flags)
    assert.is(await refusalOf(token, path), '')
    let refusal = ''
    for (let left = 20; refusal === '' && left > 0; left--) refusal = await refusalOf(token, path)
    assert.match(refusal, `over-limit the token ${name} has reached its limit of ${limit}`)
    assert.is(await refusalOf(token, '/v1/status'), '')
    assert.is(await refusalOf(cluster.access.token, path), '')
    await ctl(`limit set token ${name} ${flags.split(' ')[0]} none`)
    assert.is(await refusalOf(token, path), '')
  }
  await Promise.all(cases.map(play))
})

test('each operation of a batch counts as a call', async () => {
  const token = await limitedToken('batcher', '--calls-per-second 5')
  const body = JSON.stringify({ ops: Array(500).fill({ op: 'get', key: 'a' }) })
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  assert.ok((await fetch(`${cluster.access.url}/v1/batch`, { method: 'POST', headers, body })).ok)
  assert.match(await refusalOf(token, '/v1/kv/a'), '5 calls per second')
})

test('an import waits for a limit beyond its timeout, and writes every key', async () => {
  const token = await limitedToken('importer', '--calls-per-second 300')
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
  closing.push(() => rmSync(folder, { recursive: true }))
  const rows = Array.from({ length: 3_100 }, (_, at) => `slow/${at},1\n`)
  writeFileSync(join(folder, 'keys.csv'), rows.join(''))
  const access = { ...cluster.access, token }
  const line = `--timeout 4 import ${folder}/keys.csv --no-header`
  assert.is(await ctl(line, { access }), '3100 keys imported')
  assert.is(await ctl('list slow/ --count'), '3100')
})

test('a prefix is measured again before one writer has filled it many times over', async () => {
  const clerk = new Clerk({ endpoints: [cluster.access.url], token: cluster.access.token })
  closing.push(() => clerk.close())
  await ctl('limit set prefix fast/ --quota 1MiB')
  let count = 0
  const put = () => clerk.put(`fast/${count++}`, Buffer.alloc(100_000))
  while ((await put().catch(({ code }) => code)) !== 'quota-full');
  assert.ok(count < 20, `${count} puts`)
})

test('a full prefix refuses each kind of write, and takes them again after a delete', async () => {
  const clerk = new Clerk({ endpoints: [cluster.access.url], token: cluster.access.token })
  closing.push(() => clerk.close())
  const codeOf = call =>
    call.then(
      () => 'ok',
      ({ code }) => code,
    )
  for (const at of [1, 2, 3]) await clerk.put(`logs/${at}`, Buffer.alloc(400_000))
  await ctl('limit set prefix logs/ --quota 1MiB')
  await until('it is full', async () => (await codeOf(clerk.put('logs/a', '1'))) === 'quota-full')
  assert.match(await ctl('put logs/a 1'), 'the prefix "logs/" has reached its quota of 1.00 MiB')
  const writes = [
    clerk.put('logs/a', '1'),
    clerk.add('logs/b', 1),
    clerk.atomic(
      [],
      ['a', 'logs/c'].map(key => ({ op: 'put', key, value: '1' })),
    ),
    clerk.put('logs', '1'),
    clerk.delete('logs/a'),
    clerk.get('logs/1'),
  ]
  const refused = Array(3).fill('quota-full')
  assert.equal(await Promise.all(writes.map(codeOf)), [...refused, 'ok', 'ok', 'ok'])
  await clerk.delete('logs/1')
  await until('it has room', async () => (await codeOf(clerk.put('logs/a', '1'))) === 'ok')
  const grow = () => codeOf(clerk.put(`logs/${Math.random()}`, Buffer.alloc(100_000)))
  await until('it fills again', async () => (await grow()) === 'quota-full')
})

test("a backup restores the limits, and a keyspace's end with it", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'shardglass-'))
  const other = await DevCluster.start({ groups: 1 })
  closing.push(
    () => other.stop(),
    () => rmSync(folder, { recursive: true }),
  )
  await ctl('keyspace create shop')
  await ctl('limit set keyspace shop --watchers 7')
  const listed = await ctl('limit list')
  assert.match(listed, /keyspace +shop +- +- +- +7/)
  await ctl(`backup ${folder}/one`)
  assert.match(await ctl(`restore ${folder}/one --yes`, other), /^restored/m)
  assert.is(await ctl('limit list', other), listed)
  await ctl('keyspace delete shop --yes')
  assert.not.match(await ctl('limit list'), 'shop')
})

test.run()
