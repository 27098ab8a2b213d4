// Where `shardglass refound` puts the shardmasters, and when it refuses.

import { rejects } from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { chooseShardmasters, refound } from '../../../../ops/machine/deploy/refound.ts'
import { SecretFolder } from '../../../../ops/machine/deploy/secret-folder.ts'
import { freePorts } from '../../../../ops/machine/local/ports.ts'

const test = suite('choosing new shardmasters')
const machines = ['a@1', 'b@2', 'c@3', 'd@1', 'e@3'].map(text => {
  const [name, zone] = text.split('@')
  return { name, host: name, basePort: 4100, zone }
})
const named = (names: string) => machines.filter(({ name }) => names.includes(name))
/** One letter per replica id, and `-` for an unused one. */
const urls = (names: string) => [...names].map(name => (name === '-' ? '' : `https://${name}:4101`))

/** `fields` are those of the first machine that responds. */
function choose(responding: string, wanted?: string, fields = {}) {
  const reached = named(responding).map((machine, at) => ({
    ...{ machine, shardmasters: urls('a-bc'), revision: 5, objection: null },
    ...{ canFound: true, isFounder: false, hasGroupData: at === 0, ...(at === 0 && fields) },
  }))
  return chooseShardmasters(reached, wanted && named(wanted))
}

test('they keep the ids that the groups know, and the machines that respond', () => {
  assert.equal(choose('abcde'), urls('a-bc'))
  assert.equal(choose('abde'), urls('a-be'))
  assert.equal(choose('abcde', 'cde'), urls('d-ec'))
  assert.equal(choose('abcde', 'abcde'), urls('adbce'))
  assert.equal(choose('e', 'e'), urls('e---'))
})

test('the newest orders count, and an unfinished founding before them', () => {
  const shardmasters = urls('ade')
  assert.equal(choose('abcde', undefined, { shardmasters, revision: 4 }), urls('a-bc'))
  assert.equal(choose('abcde', undefined, { shardmasters, revision: 6 }), shardmasters)
  assert.equal(
    choose('abcde', undefined, { shardmasters, revision: 1, isFounder: true }),
    shardmasters,
  )
})

test('each refusal names its cause', () => {
  assert.throws(() => choose('abc', undefined, { objection: 'it has data' }), /a objects: it has/)
  assert.throws(() => choose('abc', undefined, { hasGroupData: false }), /shardctl create/)
  assert.throws(() => choose('abc', undefined, { canFound: false }), /need 3 running machines/)
  assert.throws(() => choose('abc', 'ad'), /d does not respond/)
})

test('with no agent in reach, the refusal says why one address is not enough', async () => {
  const path = mkdtempSync(join(tmpdir(), 'refound-'))
  const folder = new SecretFolder(path)
  try {
    folder.create()
    const [port] = await freePorts(1)
    const access = ['--token-file', folder.at('token'), '--tls-ca', folder.at('ca')]
    await rejects(refound(['--join', `127.0.0.1:${port}`, ...access]), /One address is not enough/)
  } finally {
    rmSync(path, { recursive: true })
  }
})

test.run()
