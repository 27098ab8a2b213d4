// Each cause of a failed start, in the programs that a supervisor runs: exit code 78 is final, so
// a cause that may pass must never give it. served/command.test.ts has those of `serve`.

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { SecretFolder } from '../../../../ops/machine/deploy/secret-folder.ts'
import { lockFolder } from '../../../../server/node/identity-lock.ts'
import { built, Child, ROOT } from '../../../support/cluster/child.ts'
import { freeBase, until } from '../../../support/cluster/cluster.ts'
import { prepare } from '../../../support/prepare.ts'

const test = suite('a start on a machine that is not ready')
const folder = fs.mkdtempSync(join(tmpdir(), 'boot-'))
const at = (path: string) => join(folder, 'machine', path)
const FAULT = join(folder, 'fault')
const secrets = new SecretFolder(join(folder, 'prod'))
const PATIENCE_MS = 120_000
const children: Child[] = []
let base = 0

prepare(test, async () => {
  base = await freeBase()
  secrets.create()
  // The other programs use the TLS files and the tokens that a waiting agent has written.
  const agent = startAgent()
  await untilSays(agent, /waiting for a cluster/)
  await agent.kill()
  fs.writeFileSync(at('peer.token'), 'peer', { mode: 0o600 })
})

test.after.each(async () => {
  await Promise.all(children.splice(0).map(child => child.kill()))
  fs.rmSync(FAULT, { force: true })
})
test.after(() => fs.rmSync(folder, { recursive: true }))

function start(program: string, flags: readonly string[]): Child {
  const [node, ...args] = built(program, flags)
  const command = [node, '--require', join(import.meta.dirname, 'early-boot.cjs'), ...args]
  children.push(new Child(program).run(command, { EARLY_BOOT: FAULT }))
  return children.at(-1)
}

function startAgent(): Child {
  const files = ['--data', at('.'), '--secret-file', secrets.at('secret')]
  return start('ops/deploy.js', ['serve', '--join', `127.0.0.1:${base}`, ...files])
}

function setFault(text: string): void {
  fs.writeFileSync(`${FAULT}.new`, text)
  fs.renameSync(`${FAULT}.new`, FAULT)
}

async function untilSays(child: Child, pattern: RegExp): Promise<void> {
  await until(`${pattern}`, () => pattern.test(child.output) || !child.isRunning, PATIENCE_MS)
  assert.ok(child.isRunning, `${pattern}: ${child.ended} after ${child.output}`)
}

test('each command of init exits with 78, and names the step to take', async () => {
  const names = 'init run add replace remove refresh convert renew evict rebuild-admin supervise'
  for (const name of names.split(' ')) {
    const child = new Child(name).run([
      'sh',
      join(ROOT, 'ops/shardglass.sh'),
      name,
      '--out',
      'prod',
    ])
    assert.is(await child.gone(), 78, name)
    assert.match(child.output, /^[^\n]*shardglass serve, after shardglass adopt[^\n]*\n$/)
  }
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

test.run()
