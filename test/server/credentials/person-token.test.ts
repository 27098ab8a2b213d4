import assert from 'node:assert/strict'
import { suite } from 'uvu'
import { TOKEN_NAME } from '../../../server/base/tokens.ts'
import { personName, personToken } from '../../../server/credentials/person-token.ts'
import { bearerToken, createAuth, dashboardToken } from '../../../server/http/gate/auth.ts'
import { parseRequester } from '../../../server/network/requester.ts'
import * as fc from '../../support/property.ts'

const test = suite("a person's token")
const ANN = { name: 'oidc:ann', role: 'reader', expiresAt: 2 ** 50 } as const
const GRANT = { name: 'oidc:ann', role: 'reader', rights: null, isPerson: true }

const authOf = (...peerTokens: string[]) => createAuth({ tokens: [], peerTokens: () => peerTokens })
const shown = (token: string, connection: object | null = null) => ({
  authorization: `Bearer ${token}`,
  remoteAddress: '',
  connection,
})

test('it grants its name and role, and does not open the routes of peers', () => {
  const auth = authOf('peer')
  assert.deepEqual(auth.authenticate(shown(personToken(ANN, 'peer'))), GRANT)
  assert.equal(auth.isPeer(shown(personToken(ANN, 'peer'))), false)
})

test('no part of it can be changed, and no other key signs it', () => {
  const parts = personToken(ANN, 'peer').split('.')
  const other = personToken({ name: 'oidc:bob', role: 'admin', expiresAt: 2 ** 51 }, 'x').split('.')
  const wrong = [
    ...[1, 2, 3, 4].map(at => parts.with(at, other[at]).join('.')),
    parts.slice(0, 4).join('.'),
    personToken(ANN, dashboardToken('peer')),
    personToken(ANN, ''),
    personToken({ ...ANN, role: 'backup' }, 'peer'),
  ]
  for (const token of wrong)
    assert.equal(authOf('peer').authenticate(shown(token)).code, 'unauthorized', token)
  assert.equal(authOf().authenticate(shown(personToken(ANN, ''))).code, 'unauthorized')
})

test('an expired one is refused as such, however often it is shown', () => {
  const auth = authOf('peer')
  const token = personToken({ ...ANN, expiresAt: Date.now() - 1 }, 'peer')
  for (let count = 0; count < 200; count++)
    assert.equal(auth.authenticate(shown(token)).detail, 'the login of oidc:ann has expired')
})

test('it lasts through a rotation until its key is removed, also on an open connection', () => {
  let peerTokens = ['old']
  const auth = createAuth({ tokens: [], peerTokens: () => peerTokens })
  const caller = shown(personToken(ANN, 'old'), {})
  assert.deepEqual(auth.authenticate(caller), GRANT)
  peerTokens = ['new', 'old']
  assert.deepEqual(auth.authenticate(caller), GRANT)
  peerTokens = ['new']
  assert.equal(auth.authenticate(caller).code, 'unauthorized')
})

test("any name fits a header and a log command, and is no token's or other person's", () => {
  assert.equal(personName('ann+kv@example.org'), 'oidc:ann+kv@example.org')
  assert.equal(personName('Jörg B\n'), 'oidc:J%C3%B6rg%20B%0A')
  const claimed = fc.string({ unit: 'binary', maxLength: 80 })
  const holds = (text: string): void => {
    const name = personName(text)
    assert.match(name, /^oidc:[\w.@+%~-]{0,59}$/)
    assert.doesNotMatch(name, TOKEN_NAME)
    assert.equal(parseRequester(`1;${name}`)?.tokenName, name)
    assert.notEqual(personName(`${text}a`), personName(`${text}b`))
    const token = personToken({ ...ANN, name }, 'peer')
    assert.equal(bearerToken(`Bearer ${token}`), token)
    assert.equal(authOf('peer').authenticate(shown(token)).name, name)
  }
  fc.assert(fc.property(fc.oneof(claimed, fc.string({ maxLength: 80, size: 'max' })), holds))
  for (const text of ['ö', 'x'.repeat(70)])
    assert.notEqual(personName(personName(text).slice(5)), personName(text))
})

test.run()
