// The way of a request to admission and of its refusal back, on real nodes in this process.

import '../../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DevCluster } from '../../../../ops/machine/dev/cluster.ts'
import { parseRequester, requesterHeader } from '../../../../server/network/requester.ts'
import { Admission } from '../../../../server/node/admission/admission.ts'

const test = suite('admission over HTTP')
const SHED = { type: 'overloaded', retryAfterMs: 60_000 }
const { submit } = Admission.prototype
let cluster: DevCluster

const ops = ['a', 'b'].map(key => ({ op: 'put', key, value: 'v' }))
const REQUESTS = [
  ['PUT', '/v1/kv/a', 'v'],
  ['GET', '/v1/kv/a'],
  ['GET', '/v1/keys'],
  ['POST', '/v1/atomic', JSON.stringify({ ops })],
]

async function send(url: string, [method, path, body]: readonly string[]) {
  const headers = {
    authorization: `Bearer ${cluster.access.token}`,
    'content-type': 'application/json',
  }
  const response = await fetch(url + path, { method, body, headers })
  return { status: response.status, headers: response.headers, text: await response.text() }
}

/** Replaces the replies of a leader, and records what its admission knew of each request. */
function intercept(replace: (reply: object, count: number) => object) {
  const requesters = []
  Admission.prototype.submit = function (request, done, requester) {
    const onReply = reply => {
      const isRedirect = (reply.replies?.[0] ?? reply).type === 'notLeader'
      done(isRedirect ? reply : replace(reply, requesters.push(requester)))
    }
    submit.call(this, request, onReply, requester)
  }
  return requesters
}

test.before(async () => {
  cluster = await DevCluster.start({ groups: 1, replicas: 3 })
  for (const url of cluster.access.groups[1]) await send(url, REQUESTS[0])
})

test.after(() => cluster.stop())

test('each kind of request reaches the leader with its token, and a refusal ends it', async () => {
  const names = new Set()
  for (const url of cluster.access.groups[1]) {
    for (const request of REQUESTS) {
      const requesters = intercept(() => SHED)
      const { status, headers, text } = await send(url, request)
      const { type, outcome = 'not_applied', retryAfterMs } = JSON.parse(text)
      assert.equal(
        [status, headers.get('retry-after'), type, outcome, retryAfterMs, requesters.length],
        [503, '1', 'urn:shardglass:overloaded', 'not_applied', SHED.retryAfterMs, 1],
        request[1],
      )
      names.add(requesters[0].tokenName)
    }
  }
  assert.is(names.size, 1)
})

test('a refused batch has status 200 and a result for each operation', async () => {
  for (const url of cluster.access.groups[1]) {
    const requesters = intercept(() => SHED)
    const { status, text } = await send(url, ['POST', '/v1/batch', JSON.stringify({ ops })])
    const statuses = JSON.parse(text).results?.map(result => result.status)
    assert.equal([status, statuses, requesters.length], [200, [503, 503], 1])
    assert.match(text, '"retryAfterMs":60000')
  }
})

test('a delete by prefix does not count refused keys as deleted', async () => {
  const [url] = cluster.access.groups[1]
  intercept(reply => reply)
  for (const key of ['p1', 'p2']) await send(url, ['PUT', `/v1/kv/${key}`, 'v'])
  intercept(reply => (reply.type === 'each' ? SHED : reply))
  const { status, text } = await send(url, ['DELETE', '/v1/keys?prefix=p'])
  assert.equal([status, JSON.parse(text).deleted], [503, 0])
})

test('a refusal stands at a forwarding node too, since the leader knew the whole deadline', async () => {
  const statuses = []
  for (const url of cluster.access.groups[1]) {
    intercept((reply, count) => (count === 1 ? { ...SHED, retryAfterMs: 1 } : reply))
    statuses.push((await send(url, REQUESTS[1])).status)
  }
  assert.equal(statuses.sort(), [503, 503, 503])
})

test('the header of a POST carries the requester', () => {
  const requester = { tokenName: 'app@eu.1', timeoutMs: 700 }
  assert.equal(parseRequester(Object.values(requesterHeader(requester))[0]), requester)
  const traced = { ...requester, callers: '1;00-ab' }
  assert.equal(parseRequester(...Object.values(requesterHeader(traced))), traced)
  for (const header of [undefined, '', 'x;app']) assert.is(parseRequester(header), undefined)
})

test.run()
