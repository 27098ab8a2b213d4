// Every command that writes to a path that the user names leaves a file of another kind in place.
// golden/usage.golden has the commands that refuse it without asking a cluster.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption'
import { suite } from 'uvu'
import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { isOtherFile } from '../../../ops/procedures/backup/replacement.ts'
import { put, writeBackup } from '../../support/backup-files.ts'
import { runShardctl } from '../../support/cluster/shardctl.ts'
import { prepare } from '../../support/prepare.ts'

const test = suite('files that the user names')
const dir = fs.mkdtempSync(join(tmpdir(), 'named-files-'))
const FILES = {
  'admin.token': 'sg_0123456789\n',
  'tokens.json': '[{"name":"admin","role":"admin","hash":"00"}]\n',
}
let cluster: DevCluster

function shardctl(...args: string[]) {
  const { shardmasters, url, token } = cluster.access
  const env = { SHARDGLASS_SHARDMASTERS: shardmasters.join(), SHARDGLASS_TOKEN: token }
  return runShardctl(['--timeout', '60', ...args], { ...env, SHARDGLASS_ARCHIVE: url })
}

prepare(test, async () => {
  cluster = await DevCluster.start({ groups: 1 })
})
test.after(async () => {
  await cluster?.stop()
  fs.rmSync(dir, { recursive: true })
})

for (const [name, text] of Object.entries(FILES)) {
  test(`targets refuses ${name}`, async () => {
    const folder = fs.mkdtempSync(join(dir, 'case-'))
    fs.writeFileSync(join(folder, name), text)
    const { code, err } = await shardctl('targets', join(folder, name))
    assert.match(err, /is not a list of targets/)
    assert.deepEqual([code, fs.readdirSync(folder)], [2, [name]])
    assert.equal(fs.readFileSync(join(folder, name), 'utf8'), text)
  })
}

test('a backup may take the place of an empty file and of any backup, also through a link', async () => {
  const [file, link] = [join(dir, 'file'), join(dir, 'link')]
  fs.symlinkSync(file, link)
  assert.equal(await isOtherFile(link), false)
  await writeBackup(file, [put('a', '1')])
  const whole = fs.readFileSync(file)
  for (const content of ['', whole, whole.subarray(0, 5), 'shardglass backup 99\n', 'notes']) {
    fs.writeFileSync(file, content)
    assert.equal(await isOtherFile(link), content === 'notes')
  }
})

test('a backup warns of a mix of post-quantum and classic keys, and of nothing else', async () => {
  const classic = await identityToRecipient(await generateX25519Identity())
  const hybrid = await identityToRecipient(await generateHybridIdentity())
  for (const keys of [[classic], [hybrid], [hybrid, classic]]) {
    const { code, err } = await shardctl('backup', join(dir, 'sealed'), '--encrypt-to', keys.join())
    assert.equal(code, 0, err)
    assert.equal(/warning: .*mixes post-quantum and classic/.test(err), keys.length === 2, err)
  }
})

test.run()
