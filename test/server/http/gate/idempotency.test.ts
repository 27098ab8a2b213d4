import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { CLIENT_ID_LENGTH_MAX } from '../../../../server/base/limits.ts'
import { RULES } from '../../../../server/base/rules.ts'
import { Numbering } from '../../../../server/client/calls/numbering.ts'
import { LANE_OUTSTANDING_MAX, NUMBERED_MAX } from '../../../../server/http/gate/bounds.ts'
import { assignId, sessionOf } from '../../../../server/http/gate/headers.ts'
import { WebExchange } from '../../../support/http/web-exchange.ts'

const test = suite('idempotency')

const codeOf = (found: unknown) => (found as { code?: string } | null)?.code ?? null

function of(key: string | null, acked?: string) {
  const given = key === null ? {} : { 'idempotency-key': key }
  const headers = { ...given, ...(acked ? { 'shardglass-acked': acked } : {}) }
  return sessionOf(new WebExchange(new Request('http://localhost/', { headers })))
}

test("a client's request number acknowledges those behind its window, or those that it names", () => {
  assert.is(of(null), null)
  assert.equal(of('c/1'), { client: 'c', number: 1, acked: 0 })
  assert.equal(of('c/64'), { client: 'c', number: 64, acked: 0 })
  assert.equal(of('c/65'), { client: 'c', number: 65, acked: 1 })
  assert.equal(of('a.B_c-9/100', '99'), { client: 'a.B_c-9', number: 100, acked: 99 })
  assert.equal(of('c/100', '0'), { client: 'c', number: 100, acked: 0 })
  const keys = ['c/', 'c/0', 'c/01', 'c/-1', 'c/1.5', '/1', 'c c/1', 'c/1/2', 'é/1', '']
  keys.push(`${'c'.repeat(65)}/1`, 'c/9007199254740992', 'c/9007199254740991', 'c/1, d/2')
  for (const key of keys) assert.is(codeOf(of(key)), 'bad-request', key)
  for (const acked of ['5', '6', '-1', 'x', '1.0']) {
    assert.is(codeOf(of('c/5', acked)), 'bad-request', acked)
  }
  assert.is(codeOf(of(null, '1')), 'bad-request')
})

const UUID = '8e03978e-40d5-43e8-bc93-6894a57f9324'

test('a random key is a request of its own, the same with quotes and without', () => {
  const bare = of(UUID)
  assert.ok(bare !== null && 'client' in bare)
  assert.equal(of(`"${UUID}"`), bare)
  assert.equal([bare.number, bare.acked], [1, 0])
  assert.match(bare.client, /^[A-Za-z0-9._-]+$/)
  assert.ok(bare.client.length <= CLIENT_ID_LENGTH_MAX)
  const others = [
    `"${UUID.toUpperCase()}"`,
    '"1"',
    '"c/1"',
    '"a \\"b\\" \\\\ /"',
    '01JFA5V2GQ0M5V9K3T7B8XW4ZC',
  ]
  const clients = [...others.map(key => of(key)), bare].map(
    found => found !== null && 'client' in found && found.client,
  )
  assert.is(new Set(clients).size, others.length + 1)
  assert.not.ok(clients.includes(false))
  const refused = [
    '""',
    `"${UUID}`,
    `"${UUID}", "${UUID}"`,
    '"a"b"',
    '"\\a"',
    `"${'a'.repeat(256)}"`,
  ]
  for (const key of [...refused, 'a'.repeat(256), `${UUID}, ${UUID}`]) {
    assert.is(codeOf(of(key)), 'bad-request', key)
  }
  assert.is(codeOf(of(`"${UUID}"`, '1')), 'bad-request', 'it has no numbers before it')
})

test('a write without a number gets one from the node, until too many are in flight', () => {
  const numbering = new Numbering(LANE_OUTSTANDING_MAX)
  const given = { client: 'c', number: 5, acked: 0 }
  assert.is(assignId(numbering, given)?.session, given)
  const batch = assignId(numbering, null, 3)!
  const next = assignId(numbering, null)!
  assert.equal(next.session, { ...batch.session, number: batch.session.number + 3 })
  batch.release()
  assert.is(assignId(numbering, null)!.session.acked, 3)
  const all = assignId(numbering, null, NUMBERED_MAX - 2)!
  assert.is(assignId(numbering, null), null)
  assert.is(assignId(numbering, given)?.session, given, 'its client has counted it')
  all.release()
  assert.ok(assignId(numbering, null) !== null)
})

test('a session remembers every request that a lane has in flight', () => {
  // What it forgets is refused when it comes again, though its outcome is wanted yet.
  assert.ok(LANE_OUTSTANDING_MAX <= RULES[0].session.replies)
})

test.run()
