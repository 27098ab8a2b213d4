// Each cause of a failed start, in the programs that a supervisor runs: exit code 78 is final, so
// a cause that may pass must never give it.

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { lockFolder } from '../../../server/node/identity-lock.ts'
import { built, Child } from '../../support/cluster/child.ts'
import { freeBase, until } from '../../support/cluster/cluster.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('a start on a machine that is not ready')
const folder = fs.mkdtempSync(join(tmpdir(), 'boot-'))
const home = join(folder, 'prod/127.0.0.1')
const at = (path: string) => join(home, path)
const [FAULT, UNIT] = [join(folder, 'fault'), at('systemd/shardglass.service')]
const OLD_UNIT = fs.readFileSync(join(import.meta.dirname, 'shardglass-0.4.0.service'), 'utf8')
const PATIENCE_MS = 120_000
const children: Child[] = []
let base = 0

prepare(test, async () => {
  base = await freeBase()
  shardglass(`init --machines 127.0.0.1 --replicas 1 --base-port ${base} --days 30`)
  fs.cpSync(home, join(folder, 'founder'), { recursive: true })
  // Without a first start, the agent runs nothing.
  fs.rmSync(at('first-start.json'))
})

test.after.each(async () => {
  await Promise.all(children.splice(0).map(child => child.kill()))
  fs.rmSync(FAULT, { force: true })
})
test.after(() => fs.rmSync(folder, { recursive: true }))

function shardglass(line: string): string {
  const [node, ...args] = built('ops/deploy.js', [...line.split(' '), '--out', 'prod'])
  return execFileSync(node, args, { cwd: folder, encoding: 'utf8' })
}

function start(program: string, flags: readonly string[]): Child {
  const [node, ...args] = built(program, flags)
  const command = [node, '--require', join(import.meta.dirname, 'early-boot.cjs'), ...args]
  children.push(new Child(program).run(command, { EARLY_BOOT: FAULT }))
  return children.at(-1)
}

/** As the units start it. */
const startAgent = () => start('ops/deploy.js', ['run', '--agent-only', home])

function setFault(text: string): void {
  fs.writeFileSync(`${FAULT}.new`, text)
  fs.renameSync(`${FAULT}.new`, FAULT)
}

async function untilSays(child: Child, pattern: RegExp): Promise<void> {
  await until(`${pattern}`, () => pattern.test(child.output) || !child.isRunning, PATIENCE_MS)
  assert.ok(child.isRunning, `${pattern}: ${child.ended} after ${child.output}`)
}

test('one agent outwaits every transient cause, names each, serves, and follows a mount', async () => {
  const simulated = (text: string) => () => setFault(text)
  const [disk, holder] = [join(folder, 'disk'), createServer().unref()]
  fs.symlinkSync(disk, at('data'))
  await once(holder.listen(base, '127.0.0.1'), 'listening')
  let release = null
  const mountAndLock = async () => {
    fs.mkdirSync(`${disk}.new`)
    release = await lockFolder(`${disk}.new`)
    fs.renameSync(`${disk}.new`, disk)
  }
  const mountHome = () => {
    setFault('file EIO machine.json')
    fs.renameSync(`${home}.away`, home)
  }
  // In the order of the start: each change ends one cause and exposes the next.
  const causes = [
    [() => fs.renameSync(home, `${home}.away`), /127\.0\.0\.1 is missing or empty/],
    [mountHome, /cannot read \S+machine\.json: open EIO/],
    [simulated('file EMFILE tokens.json'), /open EMFILE/],
    [simulated('file ENOENT node.key'), /node\.key does not exist/],
    [simulated('clock -3'), /node\.crt is not valid before/],
    [simulated('clock 31'), /node\.crt expired at/],
    [simulated('file ENOSPC agent.json'), /data links to \S+disk, which does not exist/],
    [mountAndLock, /data is in use/],
    [() => release(), /cannot write \S+agent\.json: open ENOSPC/],
    [simulated('file EROFS agent.json'), /cannot write \S+agent\.json: open EROFS/],
    [simulated('listen EADDRNOTAVAIL'), /127\.0\.0\.1 is not an address of this machine/],
    [simulated('listen EAI_AGAIN'), /cannot listen on .*EAI_AGAIN/],
    [() => fs.rmSync(FAULT), /127\.0\.0\.1:\d+ is in use/],
  ]
  let agent: Child | undefined
  for (const [change, reason] of causes) {
    await change()
    agent ??= startAgent()
    await untilSays(agent, new RegExp(`waiting to start.*${reason.source}`))
  }
  assert.not.match(agent.output, 'serving')
  holder.close()
  await untilSays(agent, /info serving/)

  // A volume with another id is mounted over the folder from which it runs.
  const id = '0123456789abcdef'
  const state = JSON.parse(fs.readFileSync(at('data/agent.json'), 'utf8'))
  fs.mkdirSync(join(folder, 'volume'))
  fs.writeFileSync(join(folder, 'volume/agent.json'), JSON.stringify({ ...state, id }))
  fs.symlinkSync(join(folder, 'volume'), at('data.new'))
  fs.renameSync(at('data.new'), at('data'))
  await untilSays(agent, new RegExp(`data folder has changed.*info serving .*id=${id}`, 's'))
})

test('a waiting agent stops on request', async () => {
  setFault('listen EADDRNOTAVAIL')
  const agent = startAgent()
  await untilSays(agent, /waiting to start/)
  await agent.kill('SIGTERM')
  assert.is(await agent.gone(), 0)
})

test('under run, a memory limit leaves the heaps as in release 0.4.0', async () => {
  setFault(`memory ${2 ** 30}`)
  const agent = start('ops/deploy.js', ['run', '--agent-only', join(folder, 'founder')])
  await until('a child starts', () => agent.output.includes('options of the child'), PATIENCE_MS)
  assert.not.match(agent.output, /max-old-space-size=(192|384)\b/)
})

test('a mistake in the folder ends the agent with 78', async () => {
  fs.chmodSync(at('peer.token'), 0o644)
  const code = await startAgent().gone()
  fs.chmodSync(at('peer.token'), 0o600)
  assert.is(code, 78)
})

test('a folder without an agent waits for its address too', async () => {
  const old = join(folder, 'old')
  fs.mkdirSync(old)
  fs.writeFileSync(join(old, 'Procfile'), `kv1: echo started --listen 127.0.0.1:${base}\n`)
  setFault('listen EADDRNOTAVAIL')
  const run = start('ops/deploy.js', ['run', old])
  await untilSays(run, /waiting to start: 127\.0\.0\.1 is not an address/)
  fs.rmSync(FAULT)
  await run.gone()
  assert.match(run.output, 'started')
})

function startOther(name: string, data: string, more: readonly string[] = []): Child {
  const url = `https://127.0.0.1:${base + 1}`
  const files = ['tls/node.crt', 'tls/node.key', 'tls/ca.crt', 'tokens.json', 'peer.token']
  const flags = ['tls-cert', 'tls-key', 'tls-ca', 'tokens-file', 'peer-token-file']
  const common = flags.flatMap((flag, index) => [`--${flag}`, at(files[index])])
  const node = `--cluster c --replica 0 --peers 0=${url}`
  const programs = {
    shardmaster: ['ops/start-shardmaster.js', node],
    shardkv: ['ops/start-shardkv.js', `${node} --gid 1 --shardmasters https://127.0.0.1:${base}`],
    archive: ['ops/start-archive.js', `--shardmasters ${url}`],
    dashboard: ['dashboard/start.js', `--shardmasters ${url}`],
  }
  const [program, own] = programs[name]
  const place = ['--data', data, '--listen', `127.0.0.1:${base + 1}`]
  return start(program, [...own.split(' '), ...common, ...place, ...more])
}

test('the other programs exit with 75 for a transient cause, and with 78 for a mistake', async () => {
  const cases = [
    ['shardmaster', 'listen EADDRNOTAVAIL', 75, /EADDRNOTAVAIL/],
    ['shardmaster', 'listen EACCES', 78, /EACCES/],
    ['shardkv', 'clock -3', 75, /is not valid before/],
    ['shardkv', 'file ENOSPC identity.json', 75, /ENOSPC/],
    ['shardkv', 'locked', 75, /in use by another process/],
    ['shardkv', 'closed', 75, /mount its volume/],
    ['shardkv', 'no tokens', 75, /ENOENT.*absent/],
    ['archive', 'closed', 75, /mount its volume/],
    ['archive', 'listen EADDRINUSE', 75, /EADDRINUSE/],
    ['dashboard', 'listen ENOTFOUND', 75, /ENOTFOUND/],
  ]
  for (const [index, [name, fault, code, reason]] of cases.entries()) {
    const data = join(folder, `data-${index}`)
    fs.mkdirSync(data, { mode: 0o700 })
    setFault(fault === 'closed' ? `closed ${data}` : fault)
    const release = fault === 'locked' ? await lockFolder(data) : null
    const child = startOther(
      name,
      data,
      fault === 'no tokens' ? ['--tokens-file', at('absent')] : [],
    )
    assert.is(await child.gone(), code, `${name}, ${fault}: ${child.output}`)
    assert.match(child.output, reason)
    await release?.()
  }
})

test('the other programs exit once a volume hides their folder', async () => {
  for (const name of ['shardmaster', 'archive', 'dashboard']) {
    const [data, point, volume] = ['data', 'point', 'volume'].map(one => join(folder, name + one))
    for (const path of [point, volume]) fs.mkdirSync(path, { mode: 0o700 })
    fs.symlinkSync(point, data)
    const child = startOther(name, data)
    await untilSays(child, /info serving/)
    if (name === 'archive') assert.is(await startOther(name, data).gone(), 75)
    fs.symlinkSync(volume, `${data}.new`)
    fs.renameSync(`${data}.new`, data)
    await until(`the ${name} has ended`, () => !child.isRunning, PATIENCE_MS)
    assert.is(await child.gone(), 70)
    assert.match(child.output, 'a mount has changed', `${name}: ${child.output}`)
    if (name === 'shardmaster') assert.equal(fs.readdirSync(volume), [])
  }
})

test('the unit gives up only after 78, and leaves the death of a child to the agent', () => {
  const unit = fs.readFileSync(UNIT, 'utf8')
  const lines = ['RestartPreventExitStatus=78', 'StartLimitIntervalSec=0', 'OOMPolicy=continue']
  for (const line of lines) assert.ok(unit.split('\n').includes(line), line)
})

test('the unit of release 0.4.0 is replaced, unless it was edited', () => {
  const current = fs.readFileSync(UNIT, 'utf8')
  for (const [before, after] of [
    [`${OLD_UNIT}Nice=5\n`, `${OLD_UNIT}Nice=5\n`],
    [OLD_UNIT, current],
  ]) {
    fs.writeFileSync(UNIT, before)
    const output = shardglass('renew --files-only')
    assert.is(fs.readFileSync(UNIT, 'utf8'), after)
    assert.is(/copy the new systemd.* on 127\.0\.0\.1,/.test(output), before !== after)
  }
})

test.run()
