// The nodes' own credential is changed while they run: one replica after the other, and none is cut off.

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { followPeerTokens } from '../../../server/credentials/peer-tokens.ts'
import { TestCluster, until } from '../../support/cluster/cluster.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('peer tokens')
const OLD = 'old-peer-token-0123456789'
const NEW = 'new-peer-token-0123456789'
let cluster: TestCluster
let path = ''

prepare(test, async () => {
  cluster = await TestCluster.start({ groups: [3] })
  path = join(cluster.folder, 'peer.token')
})

test.after(() => cluster.stop())

function write(...tokens: readonly string[]): void {
  writeFileSync(`${path}.next`, `${tokens.join('\n')}\n`, { mode: 0o600 })
  renameSync(`${path}.next`, path)
}

async function reread(name: string): Promise<void> {
  const node = cluster.node(name)
  const { length } = node.output
  cluster.signal(name, 'SIGHUP')
  await until(`${name} to read`, () =>
    node.output.slice(length).includes('reloaded the peer token'),
  )
}

test('replicas that know the new token and those that do not yet keep working together', async () => {
  const clerk = cluster.clerk()
  await clerk.put('k', '0')
  const names = cluster.nodes.map(({ name }) => name)
  const first = readFileSync(path, 'utf8').trim()
  for (const [step, tokens] of [[first, NEW], [NEW, first], [NEW]].entries()) {
    write(...tokens)
    for (const [place, name] of names.entries()) {
      await reread(name)
      if (place !== 3) continue
      // Connections that are open stay so: one that starts again has to be let in by all, and lets all in.
      await cluster.kill('kv1-2')
      cluster.restart('kv1-2')
      await cluster.ready()
    }
    await clerk.put('k', String(step))
  }
  const said = cluster.nodes.map(({ output }) => output).join('')
  assert.not.match(said, / error /)
})

test('an unusable file keeps the former tokens, and logs one line', () => {
  const lines: string[] = []
  const readers: (() => void)[] = []
  write(OLD, NEW)
  const tokens = followPeerTokens(path, {
    log: (level, text, fields) => void lines.push(`${level} ${text}: ${fields?.error ?? ''}`),
    onReload: read => readers.push(read),
  })
  assert.equal(tokens(), [OLD, NEW])
  for (const wrong of [[''], ['a', 'b', 'c'], ['-----BEGIN PRIVATE KEY-----'], ['é']]) {
    lines.length = 0
    write(...wrong)
    for (const read of readers) read()
    assert.equal(tokens(), [OLD, NEW])
    assert.is(lines.length, 1)
    assert.match(lines[0] ?? '', /^error failed to reload the peer token file: .*peer\.token/)
  }
  write(NEW)
  for (const read of readers) read()
  assert.equal(tokens(), [NEW])
})

test.run()
