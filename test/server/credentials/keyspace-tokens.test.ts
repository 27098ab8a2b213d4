// Which processes accept a token with the role `keyspace`, and which are told of it.

import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { ROLES } from '../../../server/base/tokens.ts'
import { decodeTokens } from '../../../server/credentials/tokens-file.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { AcceptedTokens } from '../../../server/http/tokens/accepted-tokens.ts'
import { CREATE_BODY, IMPORT_BODY } from '../../../server/http/tokens/token-docs.ts'

const test = suite('keyspace tokens')

const keyspaces = [{ name: 'shop', id: 70 }]
const created = { at: 1, by: 'a' }
const native = role => ({ name: role, role, hash: hashToken(role), created })
const token = (name, more = {}) => ({ ...native(name), role: 'keyspace', keyspaces, ...more })
const entries = [
  ...ROLES.map(native),
  token('valid'),
  token('expired', { expiresAt: 2 }),
  token('revoked', { revoked: created }),
]
const list = { entries, forgottenUpTo: 0 }

async function accepted(): Promise<AcceptedTokens> {
  const tokens = new AcceptedTokens(null, () => [], { log() {}, onReload() {} })
  await tokens.merge('c', list)
  return tokens
}

test('no native port accepts a keyspace token, and its client is told why', async () => {
  const { auth } = await accepted()
  const ask = name =>
    auth.authenticate({ authorization: `Bearer ${name}`, remoteAddress: '', connection: null })
  assert.is(ask('admin').role, 'admin')
  assert.is(ask('valid').code, 'unauthorized')
  assert.match(ask('valid').detail, 'for etcd clients')
})

test('the front accepts only valid keyspace tokens', async () => {
  const tokens = await accepted()
  const found = entries.flatMap(({ hash }) => tokens.keyspaceToken(hash) ?? [])
  assert.equal(found, [{ name: 'valid', keyspaces, rights: null }])
})

test('no token can list the catalog, and no tokens file can have the role', () => {
  for (const id of [0, 1]) {
    const wanted = { name: 'a', role: 'keyspace', keyspaces: [{ name: 'a', id }] }
    assert.is(CREATE_BODY.safeParse(wanted).success, id > 0)
    assert.is(IMPORT_BODY.safeParse({ entries: [token('a', wanted)] }).success, id > 0)
  }
  const file = JSON.stringify([{ name: 'a', role: 'keyspace', hash: hashToken('a') }])
  assert.throws(() => decodeTokens(file), /role/)
})

test.run()
