// An admin may send a node any bytes as a batch of calls, without the front's checks. A failed
// assertion would then stop the whole group, at every restart. SEED=N draws others.

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LEASE_SECONDS_MAX, TTL_MS_MAX } from '../../../../server/base/limits.ts'
import {
  addsData,
  callsForm,
  decodeCalls,
  isLogged,
  kindOf,
  LOAD_PURPOSES,
  LOADED_NUMBER_MAX,
} from '../../../../server/shardkv/keyspaces/calls.ts'
import { decode, encode } from '../../../../server/shardkv/keyspaces/form.ts'
import { resultsForm } from '../../../../server/shardkv/keyspaces/results.ts'
import { DirectedShards } from '../../../support/core/directed-shards.ts'
import { mangled } from '../../../support/etcd/mangle.ts'
import { Random } from '../../../support/random.ts'
import { sized } from '../../../support/size.ts'

const SEED = Number(process.env.SEED ?? 1)
const MAX = Number.MAX_SAFE_INTEGER
const KEYS = ['', '\0', 'a', 'a\0', 'b', 'c', 'm1', 'm5', '\xff', '\xff'.repeat(1024)]
const LEASES = [0n, 1n, 2n, -1n, -(2n ** 63n)]

/** Draws calls that the encoding allows, whether or not they make sense. */
function callDrawer(
  random: Random,
  latest: { revision: number },
  hasLoads: boolean,
  isNewest: boolean,
) {
  const flag = () => random.chance(0.5)
  const maybe = draw => (flag() ? null : draw())
  const added = draw => (isNewest && flag() ? draw() : undefined)
  const list = (max, draw) => Array.from({ length: random.between(0, max) }, draw)
  const bound = () => random.pick([...KEYS, '\xff'.repeat(1026)])
  const span = () => ({ from: bound(), to: bound() })
  const lease = () => random.pick(LEASES)
  const recent = () => Math.max(0, latest.revision + 1 - random.skewed(0, 40))
  const uint = () => (random.chance(0.7) ? recent() : random.pick([0, 1, 2, MAX]))
  const int = () => (random.chance(0.1) ? -uint() : uint())
  const position = () => ({ revision: uint(), sub: random.pick([0, 0, 1, 2, 2 ** 32 - 1]) })
  const value = () => Buffer.alloc(random.chance(0.01) ? 300_000 : random.between(0, 3), 'v')
  const scan = () => ({
    type: 'scan',
    ...span(),
    revision: flag() ? 0 : int(),
    take: random.pick([0, 1, 2, MAX]),
    hasValues: flag(),
    counts: flag(),
    filter: maybe(() => ({ modMin: int(), modMax: int(), createMin: int(), createMax: int() })),
    cursor: maybe(() => ({ key: bound(), hop: maybe(position), end: added(position) })),
  })
  const put = () => ({
    type: 'put',
    key: random.pick(KEYS),
    value: random.chance(0.1) ? null : value(),
    lease: flag() ? 0n : maybe(lease),
    wantsPrevious: flag(),
  })
  const deletion = () => ({ type: 'delete', ...span(), wantsPrevious: flag() })
  const compare = () => ({
    ...span(),
    target: random.pick(['version', 'create', 'mod', 'value', 'lease']),
    relation: random.pick(['equal', 'greater', 'less', 'unequal', 'any']),
    number: lease(),
    value: value(),
  })
  const txn = (depth = 0) => {
    const ops = [scan, put, put, deletion, depth < 3 ? () => txn(depth + 1) : put]
    const branch = () => list(3, () => random.pick(ops)())
    return { type: 'txn', compares: list(1, compare), success: branch(), failure: branch() }
  }
  const search = () => ({ id: random.between(0, 5), next: maybe(bound), isFound: flag() })
  const progress = () => ({ position: position(), searches: list(3, search) })
  const only = success => ({ type: 'txn', compares: [], success, failure: [] })
  const bulk = () => {
    const common = { ...put(), lease: lease(), wantsPrevious: false }
    const length = isNewest ? sized(700, 2_500) : 700
    return only(Array.from({ length }, (_, index) => ({ ...common, key: `m${index}` })))
  }
  const seconds = () => random.pick([0, 1, 600, LEASE_SECONDS_MAX])
  const loader = () => random.pick([1, 1, 1, 2, MAX])
  const loadedNumber = () => Math.min(uint(), LOADED_NUMBER_MAX)
  const loadedKey = () => ({
    key: random.pick(KEYS),
    value: value(),
    createRevision: loadedNumber(),
    modRevision: loadedNumber(),
    version: random.pick([0, 1, 1, LOADED_NUMBER_MAX]),
    lease: lease(),
  })
  const loadedLease = () => ({ lease: lease() || 1n, seconds: seconds() })
  const purpose = () => random.pick(LOAD_PURPOSES)
  const loads = [
    [
      12,
      () => ({
        type: 'beginLoad',
        loader: loader(),
        purpose: purpose(),
        replaces: flag(),
        asOf: 1,
      }),
    ],
    [
      30,
      () => ({
        type: 'load',
        loader: loader(),
        keys: list(4, loadedKey),
        leases: list(2, loadedLease),
      }),
    ],
    [20, () => ({ type: 'endLoad', loader: loader(), revision: loadedNumber() })],
    [5, () => ({ type: 'allKeys', cursor: scan().cursor })],
  ]
  const weighted = [
    ...(hasLoads ? loads : []),
    [120, () => ({ ...txn(), progress: added(progress) })],
    [20, () => only([random.pick([scan, put, deletion])()])],
    [1, bulk],
    [1, () => ({ type: 'drop' })],
    [
      15,
      () => ({ type: 'changes', ...span(), start: position(), wantsPrevious: flag(), waitMs: 0 }),
    ],
    [10, () => ({ type: 'compact', revision: int() })],
    [15, () => ({ type: 'grant', lease: lease(), seconds: seconds() })],
    [10, () => ({ type: random.pick(['renew', 'revoke']), lease: lease() })],
    [5, () => ({ type: 'lease', lease: lease(), keysFrom: maybe(bound) })],
    [5, () => ({ type: random.pick(['leases', 'allLeases', 'status']), from: maybe(lease) })],
    [
      10,
      () => ({
        type: 'configure',
        creates: flag(),
        quota: maybe(() => random.pick([0, MAX, MAX, MAX])),
        retentionMs: maybe(() => random.pick([0, 1, 500, TTL_MS_MAX])),
      }),
    ],
  ]
  const draws = weighted.flatMap(([weight, draw]) => Array(weight).fill(draw))
  return () => random.pick(draws)()
}

function run(seed: number, seen: Set<string>): void {
  const random = new Random(seed, 'keyspace batches')
  const isNewest = seed % 2 === 1
  const shards = new DirectedShards(1, {}, () => (isNewest ? 7 : 6))
  shards.configure(1, 1, 1, 1)
  shards.pass(500)
  const latest = { revision: 1 }
  // Loads empty the keyspace and refuse the other calls, so only some runs have them and new epochs.
  const hasLoads = seed % 3 === 0
  const drawCall = callDrawer(random, latest, hasLoads, isNewest)
  const id = random.pick([0, 1, 1, 2 ** 32 - 1])
  for (let number = 1; number <= 600; number++) {
    const drawn = Array.from({ length: random.skewed(1, 6) }, drawCall)
    const whole = encode(
      callsForm,
      drawn.filter(call => kindOf(call) === kindOf(drawn[0])),
    )
    const bytes = random.chance(0.3) ? mangled(random, whole) : whole
    const calls = decodeCalls(bytes)
    if (calls === null) continue
    const kind = kindOf(calls[0])
    const session = isLogged(kind) && { session: { client: 'admin', number, acked: number - 1 } }
    const batch = { id, kind, calls: bytes, count: calls.length, addsData: calls.some(addsData) }
    const sent = shards.request(1, { type: 'keyspace', ...batch, ...session })
    shards.settle()
    if (random.chance(0.1)) shards.pass(random.pick([50, 50, 2_100]))
    if (random.chance(0.005)) shards.restart(1)
    if (hasLoads && random.chance(0.005))
      shards.decide(1, { type: 'recovery', step: { type: 'raise', epoch: 2 ** 40 * number } })
    const reply = shards.replies.get(sent)
    assert.ok(reply !== undefined || kind === 'poll', 'only a poll waits')
    if (reply?.type !== 'ok') continue
    const results = decode(resultsForm, reply.value)
    assert.is(results.length, calls.length)
    for (const result of results) {
      seen.add(result.failure ?? result.type)
      if (result.isDeleting) seen.add('deleting')
      latest.revision = result.revision ?? latest.revision
    }
  }
}

test('no batch that a node decodes trips an assertion, and each gets its results', () => {
  const seen = new Set<string>()
  for (let seed = SEED; seed < SEED + sized(5, 150); seed++) {
    try {
      run(seed, seen)
    } catch (error) {
      error.message = `seed ${seed}: ${error.message}`
      throw error
    }
  }
  for (const kind of ['done', 'changes', 'lease', 'compacted', 'missing', 'noSpace', 'deleting'])
    assert.ok(seen.has(kind), kind)
  for (const kind of [...LOAD_PURPOSES, 'superseded', 'notEmpty']) assert.ok(seen.has(kind), kind)
})

test.run()
