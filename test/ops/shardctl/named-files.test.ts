// Every command that writes to a path that the user names leaves a file of another kind in place.

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from 'age-encryption'
import { suite } from 'uvu'
import { isOtherFile } from '../../../ops/backup/replacement.ts'
import { DevCluster } from '../../../ops/dev/cluster.ts'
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

for (const [command, name, message] of [
  ['backup', 'admin.token', /exists and is not a backup/],
  ['backup --follow', 'admin.token', /needs a directory/],
  ['report', 'admin.token', /exists; --force replaces it/],
  ['trace export', 'admin.token', /exists; --force replaces it/],
  ['targets', 'admin.token', /exists and is not a list of targets/],
  ['targets', 'tokens.json', /exists and is not a list of targets/],
]) {
  test(`${command} refuses ${name}`, async () => {
    const folder = fs.mkdtempSync(join(dir, 'case-'))
    fs.writeFileSync(join(folder, name), FILES[name])
    const { code, err } = await shardctl(...command.split(' '), join(folder, name))
    assert.match(err, message)
    assert.deepEqual([code, fs.readdirSync(folder)], [2, [name]])
    assert.equal(fs.readFileSync(join(folder, name), 'utf8'), FILES[name])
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
