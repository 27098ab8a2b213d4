import '../../../support/steady-clock.ts'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { DeadlineList } from '../../../../server/client/calls/deadline-list.ts'
import type { Attempt } from '../../../../server/http/request-trace.ts'
import { createGateway } from '../../../../server/http/routes/kv-replies.ts'
import type { ShardkvRequest } from '../../../../server/shardkv/kv/operation.ts'
import type { KeyReply, ShardkvReply } from '../../../../server/shardkv/wire/reply.ts'
import { KvBackend, Peers } from '../../../support/http/kv-backend.ts'

const test = suite('gateway')

const GET: ShardkvRequest = { type: 'get', key: 'k', consistency: 'linearizable' }
const session = { client: 'c', number: 1, acked: 0 }
const PUT: ShardkvRequest = {
  type: 'write',
  key: 'k',
  write: { op: 'puthash', value: Buffer.from('v') },
  condition: { type: 'none' },
  session,
}
const URLS = ['http://b0', 'http://b1', 'http://b2']
const WRONG: ShardkvReply = { type: 'wrongGroup', config: 5, gid: 2, servers: URLS }

/** A gateway of replica 1/0, whose fellows are 1/1 and 1/2, and another group of three. */
class Fixture {
  readonly local = new KvBackend()
  readonly peers = new Peers()
  readonly deadlines = new DeadlineList()
  readonly faults: unknown[] = []
  readonly gateway = createGateway(this.gatewayOptions())
  /** Where others say that group 2 is, by the configuration of this number. */
  heard = { config: 0, servers: [''] }

  gatewayOptions() {
    return {
      backend: this.local,
      peers: this.peers,
      self: { gid: 1, replica: 0 },
      replicas: () => [0, 1, 2],
      movedSince: (config: number, gid: number) =>
        gid === 2 && this.heard.config > config ? this.heard.servers : null,
      deadlines: this.deadlines,
      onFault: (error: unknown) => this.faults.push(error),
      random: () => 0,
    }
  }

  node(name: string, reply: KeyReply | 'run' | 'silence' = 'run'): KvBackend {
    const node = new KvBackend()
    node.script = () => reply
    this.peers.nodes.set(name, node)
    return node
  }

  /** Resolves to what the gateway makes of the request. */
  execute(request: ShardkvRequest, deadlineMs = 2_000, isDirect = false) {
    // The deadlines' timer does not keep a process alive; a server would.
    const alive = setInterval(() => {}, 1_000)
    return new Promise<{ reply: ShardkvReply | null; isDefinite: boolean }>(resolve => {
      this.gateway.execute(request, { deadlineMs, isDirect }, (reply, isDefinite) => {
        clearInterval(alive)
        resolve({ reply, isDefinite })
      })
    })
  }
}

/** The replies in turn, the last for ever. */
function inTurn(node: KvBackend, ...replies: readonly (KeyReply | 'run' | 'silence')[]) {
  let count = 0
  node.script = () => replies[Math.min(count++, replies.length - 1)] ?? 'run'
}

const OVERLOADED: ShardkvReply = { type: 'overloaded' }
const UNKNOWN: ShardkvReply = { type: 'unknown' }
const NO_LEADER: ShardkvReply = { type: 'notLeader', leader: null }

test("the local replica's response is sent in the same turn", () => {
  const { local, gateway } = new Fixture()
  let found: ShardkvReply | null = null
  gateway.execute(PUT, { deadlineMs: 1_000, isDirect: false }, reply => {
    found = reply
  })
  assert.is((found as ShardkvReply | null)?.type, 'ok')
  assert.is(local.runs, 1)
})

test('after its time for retries a request ends with its rejection, but awaits a late reply', async () => {
  const fixture = new Fixture()
  const routing = { deadlineMs: 60_000, retryMs: 0, isDirect: false }
  fixture.local.script = () => NO_LEADER
  fixture.node('1/1', NO_LEADER)
  const other = fixture.node('1/2', NO_LEADER)
  assert.equal(await fixture.gateway.call(PUT, routing).then(brief), [NO_LEADER, true])
  assert.equal(fixture.peers.calls, ['1/1', '1/2'])
  other.script = () => UNKNOWN
  assert.equal(await fixture.gateway.call(PUT, routing).then(brief), [UNKNOWN, false])
  const late: ShardkvReply = { type: 'requestMismatch' }
  fixture.peers.call = () => new Promise(resolve => setTimeout(resolve, 20, late))
  assert.equal(await fixture.gateway.call(PUT, routing).then(brief), [late, true])
})

function brief({ reply, isDefinite }: { reply: ShardkvReply | null; isDefinite: boolean }) {
  return [reply, isDefinite]
}

test('a named leader is called, once', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => ({ type: 'notLeader', leader: 2 })
  const leader = fixture.node('1/2')
  const { reply, isDefinite } = await fixture.execute(PUT)
  assert.is(reply?.type, 'ok')
  assert.ok(isDefinite)
  assert.equal(fixture.peers.calls, ['1/2'])
  assert.is(leader.runs, 1)
})

test('a redirected request goes to the leader or group at once, past the local replica', async () => {
  for (const [redirect, name] of [
    [{ type: 'notLeader', leader: 2 }, '1/2'],
    [WRONG, 'http://b0'],
  ] as const) {
    const fixture = new Fixture()
    Object.assign(fixture.local, { redirect: () => redirect })
    fixture.node(name)
    const outcome = fixture.execute(PUT)
    assert.equal(fixture.peers.calls, [name])
    assert.is((await outcome).reply?.type, 'ok')
    assert.equal(fixture.local.seen, [])
  }
})

test('a redirect that leads nowhere ends at the local replica, as a direct request does', async () => {
  for (const isDirect of [false, true]) {
    const fixture = new Fixture()
    Object.assign(fixture.local, { redirect: () => WRONG })
    assert.is((await fixture.execute(PUT, 2_000, isDirect)).reply?.type, 'ok')
    assert.equal([fixture.peers.calls, fixture.local.runs], [isDirect ? [] : URLS, 1])
  }
})

for (const [leader, calls] of [
  [0, ['1/2']],
  [1, ['1/2', '1/1']],
] as const) {
  test(`a call to a silent leader ends when the local replica learns of leader ${leader}`, async () => {
    const fixture = new Fixture()
    fixture.peers.timeoutMsMax = 10_000
    inTurn(fixture.local, { type: 'notLeader', leader: 2 }, 'run')
    fixture.node('1/2', 'silence')
    fixture.node('1/1')
    const outcome = fixture.execute(PUT)
    fixture.local.announceLeader(2)
    assert.equal([fixture.peers.calls, fixture.local.runs], [['1/2'], 0])
    fixture.local.announceLeader(leader)
    assert.is((await outcome).reply?.type, 'ok')
    assert.equal(fixture.peers.calls, calls)
  })
}

test('a call gets the whole deadline, and the refusal of its leader stands', async () => {
  const fixture = new Fixture()
  const shed = { type: 'overloaded', retryAfterMs: 20 } as const
  const times: number[] = []
  fixture.local.script = () => WRONG
  fixture.peers.call = async (_target, _request, timeoutMs, requester) => {
    times.push(Math.round(timeoutMs / 1000), Math.round(requester.timeoutMs / 1000))
    return shed
  }
  const routing = { deadlineMs: 10_000, isDirect: false, tokenName: 'app' }
  assert.equal(await fixture.gateway.call(PUT, routing).then(brief), [shed, true])
  assert.equal(times, [10, 9])
})

test("without a leader hint the group's other replicas are asked, and their hints followed", async () => {
  const fixture = new Fixture()
  fixture.local.script = () => NO_LEADER
  fixture.node('1/1', { type: 'notLeader', leader: 2 })
  fixture.node('1/2')
  assert.is((await fixture.execute(GET)).reply?.type, 'noSuchKey')
  assert.equal(fixture.peers.calls, ['1/1', '1/2'])
})

test('a hint that names this very replica leads back to it after a pause', async () => {
  const fixture = new Fixture()
  inTurn(fixture.local, { type: 'notLeader', leader: 1 }, 'run')
  fixture.node('1/1', { type: 'notLeader', leader: 0 })
  assert.is((await fixture.execute(PUT)).reply?.type, 'ok')
  assert.equal(fixture.peers.calls, ['1/1'])
  assert.is(fixture.local.runs, 1)
})

test('the owning group is asked by URL, its leader found and remembered', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => WRONG
  fixture.node('http://b0', { type: 'notLeader', leader: 2 })
  fixture.node('http://b1')
  const leader = fixture.node('http://b2')
  assert.is((await fixture.execute(PUT)).reply?.type, 'ok')
  assert.equal(fixture.peers.calls, ['http://b0', 'http://b2'])
  assert.is(leader.runs, 1)
  await fixture.execute({ ...PUT, session: { ...session, number: 2 } })
  assert.equal(fixture.peers.calls.slice(2), ['http://b2'])
})

test('a group is asked where it has moved to since the configuration that names it', async () => {
  const calledBy = async (config: number): Promise<readonly string[]> => {
    const fixture = new Fixture()
    fixture.heard = { config, servers: ['', 'http://new1'] }
    fixture.local.script = () => WRONG
    for (const url of ['http://b0', 'http://new1']) fixture.node(url)
    await fixture.execute(PUT)
    return fixture.peers.calls
  }
  assert.equal([await calledBy(6), await calledBy(5)], [['http://new1'], ['http://b0']])
})

test('a dead server is skipped, and does not make the outcome unknown', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => WRONG
  fixture.node('http://b2')
  const { reply, isDefinite } = await fixture.execute(PUT)
  assert.is(reply?.type, 'ok')
  assert.ok(isDefinite)
  assert.equal(fixture.peers.calls, URLS)
})

test("a remote replica's redirect to another group is followed, then the local one is asked again", async () => {
  const fixture = new Fixture()
  const third = { type: 'wrongGroup', config: 6, gid: 3, servers: ['http://c0'] } as const
  inTurn(fixture.local, WRONG, 'run')
  fixture.node('http://b0', third)
  fixture.node('http://c0', { type: 'wrongGroup', config: 6, gid: 1, servers: ['http://a'] })
  assert.is((await fixture.execute(PUT)).reply?.type, 'ok')
  assert.equal(fixture.peers.calls, ['http://b0', 'http://c0'])
  assert.is(fixture.local.runs, 1, 'it belongs to this group by now')
})

test('two groups that name each other do not keep a request running forever', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => WRONG
  fixture.node('http://b0', { type: 'wrongGroup', config: 5, gid: 3, servers: ['http://c0'] })
  fixture.node('http://c0', { type: 'wrongGroup', config: 5, gid: 2, servers: URLS })
  const { reply, isDefinite } = await fixture.execute(PUT, 150)
  assert.is(reply?.type, 'wrongGroup')
  assert.ok(isDefinite)
  assert.ok(fixture.peers.calls.length < 100, `${fixture.peers.calls.length} calls`)
})

test('moving, overloaded and lost leaders are repeated with the same number, and run once', async () => {
  const fixture = new Fixture()
  const { local } = fixture
  const moving: ShardkvReply = { type: 'shardMoving', config: 5 }
  let count = 0
  local.script = request => {
    count += 1
    if (count === 1) return moving
    if (count === 2) return OVERLOADED
    if (count > 3) return 'run'
    local.run(request) // it was applied, but the leader was deposed before it saw that
    return UNKNOWN
  }
  const { reply, isDefinite } = await fixture.execute(PUT)
  assert.is(reply?.type, 'ok')
  assert.ok(isDefinite)
  assert.is(local.runs, 1)
  assert.is(Buffer.from(reply?.type === 'ok' ? reply.value : []).toString(), '')
  const numbers = local.seen.map(seen => seen.type === 'write' && seen.session.number)
  assert.equal(numbers, [1, 1, 1, 1])
})

test('refusals until the deadline are definite, as long as nothing else happened', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => OVERLOADED
  assert.equal(await fixture.execute(PUT, 120), { reply: OVERLOADED, isDefinite: true })
  assert.ok(fixture.local.seen.length >= 3)
})

test('a refusal by admission is definite only if no attempt was lost', async () => {
  const shed = { type: 'overloaded', retryAfterMs: 150 } as const
  const fixture = new Fixture()
  inTurn(fixture.local, shed, UNKNOWN, shed)
  assert.equal(await fixture.execute(PUT), { reply: shed, isDefinite: true })
  assert.equal(await fixture.execute(PUT, 120), { reply: shed, isDefinite: false })
})

test('a backoff that a stall extends past the deadline ends with the last refusal', async () => {
  const fixture = new Fixture()
  let stallMs = 0
  const nowMs = () => performance.now() + stallMs
  Object.assign(fixture, { gateway: createGateway({ ...fixture.gatewayOptions(), nowMs }) })
  inTurn(fixture.local, NO_LEADER, 'silence')
  fixture.node('1/1', NO_LEADER)
  fixture.node('1/2').script = () => {
    stallMs = 1_000
    return NO_LEADER
  }
  assert.equal(await fixture.execute(PUT, 200), { reply: NO_LEADER, isDefinite: true })
})

test('a refusal that is pending at the deadline is awaited', async () => {
  const fixture = new Fixture()
  fixture.local.submit = (_, done) => {
    fixture.local.isRefused = () => Boolean(setImmediate(done, OVERLOADED))
  }
  assert.equal(await fixture.execute(PUT, 10), { reply: OVERLOADED, isDefinite: true })
})

test('after one lost attempt no refusal is definite any more', async () => {
  const fixture = new Fixture()
  inTurn(fixture.local, UNKNOWN, OVERLOADED)
  assert.equal(await fixture.execute(PUT, 120), { reply: OVERLOADED, isDefinite: false })
})

test('a call that may have arrived makes the failure uncertain', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => ({ type: 'notLeader', leader: 1 })
  fixture.peers.timeoutMsMax = 10
  // Only one is lost: nothing else is uncertain when the time is over.
  inTurn(fixture.node('1/1'), 'silence', OVERLOADED)
  const { isDefinite } = await fixture.execute(PUT, 120)
  assert.not(isDefinite)
})

test('a success after a lost attempt is definite, thanks to the request number', async () => {
  const fixture = new Fixture()
  inTurn(fixture.local, UNKNOWN, { type: 'conditionFailed', version: 3, slot: 9 })
  const { reply, isDefinite } = await fixture.execute(PUT)
  assert.is(reply?.type, 'conditionFailed')
  assert.ok(isDefinite)
})

test("silence until the deadline leaves a write's outcome unknown, but not a read's", async () => {
  const fixture = new Fixture()
  fixture.local.script = () => 'silence'
  assert.equal(await fixture.execute(PUT, 50), { reply: null, isDefinite: false })
  assert.equal(await fixture.execute(GET, 50), { reply: null, isDefinite: true })
})

test('a response after the deadline is ignored', async () => {
  const fixture = new Fixture()
  const late: ((reply: ShardkvReply) => void)[] = []
  fixture.local.submit = (_, done) => {
    late.push(done)
  }
  const outcome = await fixture.execute(PUT, 30)
  late[0]!(OVERLOADED)
  await new Promise(resolve => setTimeout(resolve, 60))
  assert.is(late.length, 1, 'it is not tried again')
  assert.equal(outcome, { reply: null, isDefinite: false })
})

/** Runs it on a clock that goes on by 5 ms whenever the own replica is asked; what is told of it. */
async function encodeChange(fixture: Fixture, isDirect: boolean) {
  let nowMs = 1_000
  const { local } = fixture
  const submit = local.submit.bind(local)
  local.submit = (request, done) =>
    submit(request, reply => {
      nowMs += 5
      done(reply)
    })
  const gateway = createGateway({ ...fixture.gatewayOptions(), nowMs: () => nowMs })
  return await new Promise<{ attempts: readonly Attempt[]; tries: number }>(resolve => {
    gateway.execute(PUT, { deadlineMs: 2_000, isDirect }, (_reply, _isDefinite, attempts, tries) =>
      resolve({ attempts, tries }),
    )
  })
}

test('each try is counted once, and a refusal took as long as the replica thought', async () => {
  const own = { gid: 1, replica: 0, afterMs: 0, tookMs: 5, outcome: 'notLeader' }
  const fixture = new Fixture()
  assert.equal(await encodeChange(fixture, false), { attempts: [], tries: 1 })
  fixture.local.script = () => ({ type: 'notLeader', leader: 2 })
  fixture.node('1/2')
  const passedOn = { gid: 1, replica: 2, afterMs: 5, tookMs: 0, outcome: 'ok' }
  assert.equal(await encodeChange(fixture, false), { attempts: [own, passedOn], tries: 2 })
})

test('a direct request that is refused was one try', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => NO_LEADER
  const { attempts, tries } = await encodeChange(fixture, true)
  assert.equal([attempts.map(({ tookMs }) => tookMs), tries], [[5], 1])
})

test('a direct request is asked of this replica alone, once', async () => {
  const fixture = new Fixture()
  for (const refusal of [WRONG, OVERLOADED, NO_LEADER]) {
    fixture.local.script = () => refusal
    assert.equal(await fixture.execute(PUT, 500, true), { reply: refusal, isDefinite: true })
  }
  fixture.local.script = () => UNKNOWN
  assert.equal(await fixture.execute(PUT, 500, true), { reply: UNKNOWN, isDefinite: false })
  assert.equal(fixture.peers.calls, [])
  assert.is(fixture.local.seen.length, 4)
})

test('a direct request for a shard on its way here goes to the group that still serves it', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => ({ ...WRONG, isComing: true })
  const serving = URLS.map(url => fixture.node(url))
  assert.is((await fixture.execute(PUT, 2_000, true)).reply?.type, 'ok')
  assert.is(serving.filter(({ runs }) => runs > 0).length, 1)
})

test('"no group" is the response once the same configuration has said so twice', async () => {
  const fixture = new Fixture()
  const nowhere = (config: number): KeyReply => ({ type: 'noGroup', config })
  inTurn(fixture.local, nowhere(3), nowhere(4), 'run')
  assert.is((await fixture.execute(PUT)).reply?.type, 'ok', 'each was newer')
  fixture.local.seen.length = 0
  inTurn(fixture.local, nowhere(4))
  assert.equal(await fixture.execute(PUT), { reply: nowhere(4), isDefinite: true })
  assert.is(fixture.local.seen.length, 2)
})

test('an error of the transport is reported, and leaves a write uncertain', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => WRONG
  fixture.peers.call = () => Promise.reject(new Error('broken'))
  assert.equal(await fixture.execute(PUT), { reply: null, isDefinite: false })
  assert.is(fixture.faults.length, 1)
})

test("a lagging group's hint is followed when the newer hint has led nowhere", async () => {
  const fixture = new Fixture()
  fixture.local.script = () => WRONG
  fixture.node('http://b0', { type: 'wrongGroup', config: 4, gid: 3, servers: ['http://c0'] })
  fixture.node('http://c0', 'run')
  assert.is((await fixture.execute(PUT, 500)).reply?.type, 'ok')
})

test('"no group has joined" is not accepted from a replica with an older configuration', async () => {
  const fixture = new Fixture()
  inTurn(fixture.local, WRONG, 'run')
  fixture.node('http://b0', { type: 'noGroup', config: 0 })
  assert.is((await fixture.execute(PUT)).reply?.type, 'ok')
})

test('the source of a shard is asked in place of a silent owner, until that responds again', async () => {
  const fixture = new Fixture()
  fixture.local.script = () => ({ ...WRONG, source: { gid: 3, servers: ['http://c0'] } })
  const source = fixture.node('http://c0')
  assert.is((await fixture.execute(PUT)).reply?.type, 'ok')
  assert.is(source.runs, 1)
  source.script = () => NO_LEADER
  const owner = fixture.node('http://b0')
  assert.is((await fixture.execute(PUT)).reply?.type, 'ok')
  assert.is(owner.runs, 1)
})

test.run()
