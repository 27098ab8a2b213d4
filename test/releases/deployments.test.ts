// A deployment folder that an earlier release's `shardglass init` wrote is run, used and changed by this one.
// It is written anew each time, because certificates expire.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { built, Child, ROOT } from '../support/cluster/child.ts'
import { freeBase, until } from '../support/cluster/cluster.ts'
import { runShardctl, shardctlSays } from '../support/cluster/shardctl.ts'
import { CLUSTER_VERSION, RELEASES, releaseRoot } from '../support/releases/releases.ts'
import { isFullSize } from '../support/size.ts'

const test = suite('deployment folders of earlier releases')

// Later releases have agents: machines.test.ts.
for (const release of RELEASES.filter(one => CLUSTER_VERSION[one] === 3)) {
  const folder = mkdtempSync(join(tmpdir(), 'deployment-'))
  const out = join(folder, 'prod')
  const context = ['--context', join(out, 'admin')]
  const machine = new Child('machine')

  const shardglass = (line: string, root = ROOT): string => {
    const [node, ...args] = built('ops/deploy.js', [...line.split(' '), '--out', out], root)
    return execFileSync(node, args, { encoding: 'utf8', stdio: 'pipe' })
  }
  const secrets = () =>
    readdirSync(out, { recursive: true })
      .filter(name => /\.key$|\.token$/.test(name))
      .map(name => [name, readFileSync(join(out, name), 'utf8')])

  test(`${release}: its init writes a folder`, async () => {
    const shape = `--groups 1 --replicas 1 --shards 4 --base-port ${await freeBase()}`
    shardglass(`init --machines 127.0.0.1 ${shape}`, releaseRoot(release))
    assert.equal(readdirSync(out).sort(), ['127.0.0.1', 'admin'])
  })

  test.after(async () => {
    await machine.kill('SIGTERM')
    rmSync(folder, { recursive: true, force: true })
  })

  if (isFullSize) {
    test(`${release}: its machine runs, and its context reaches the nodes and the archive`, async () => {
      // With npm_command, `shardglass run` stops when this process is gone.
      machine.run(built('ops/deploy.js', ['run', join(out, '127.0.0.1')]), { npm_command: 'test' })
      await until('the machine serves', async () => {
        assert.ok(machine.isRunning, machine.output)
        return (await runShardctl([...context, 'put', 'greeting', 'hello'], {})).code === 0
      })
      assert.is(await shardctlSays([...context, 'get', 'greeting'], {}), 'hello')
      await until('the archive responds', async () => {
        return (await runShardctl([...context, 'trace', 'status'], {})).code === 0
      })
      await machine.kill('SIGTERM')
      assert.is(machine.ended, 'code 0')
      assert.not.match(machine.output, 'restarting in')
    })
  }

  test(`${release}: renewing its certificates and adding a machine keep its secrets`, () => {
    const before = secrets()
    shardglass('renew')
    shardglass('add --machines 127.0.0.2')
    const after = new Map(secrets())
    for (const [name, text] of before) assert.is(after.get(name), text, name)
    assert.ok(after.has('127.0.0.2/tls/node.key'))
  })

  test(`${release}: its new machines have no agent, and what needs one is refused`, () => {
    shardglass('add --machines 127.0.0.3')
    const output = shardglass('replace --machine 127.0.0.1 --with 127.0.0.4')
    assert.match(output, 'units to 127.0.0.2, 127.0.0.3')
    const procfile = readFileSync(join(out, '127.0.0.2/Procfile'), 'utf8')
    assert.match(procfile, /^kv1: .* --join .* --archive https:\/\/127\.0\.0\.4:/m)
    assert.not(readdirSync(out, { recursive: true }).some(name => name.endsWith('machine.json')))
    for (const line of [
      'add --machines 127.0.0.5 --spare',
      'add --machines 127.0.0.5@a',
      'refresh',
    ])
      assert.throws(() => shardglass(line), /run shardglass convert first/, line)
  })

  test(`${release}: every file that its Prometheus configuration then names exists`, () => {
    const prometheus = join(out, 'admin/prometheus')
    const config = readFileSync(join(prometheus, 'prometheus.yml'), 'utf8')
    const named = new Set(config.match(/(?<= )[\w-]+\.(?:token|crt|yml)$/gm))
    assert.ok(named.size >= 4, config)
    assert.equal(
      [...named].filter(name => !readdirSync(prometheus).includes(name)),
      [],
    )
  })
}

test.run()
