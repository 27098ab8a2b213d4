// The logged calls on keyspaces, drawn by a seed. Few keys and leases recur, so that calls meet.

import {
  addsData,
  callsForm,
  kindOf,
  spanOfKey,
  txnOf,
} from '../../../server/shardkv/keyspaces/calls.ts'
import { encode } from '../../../server/shardkv/keyspaces/form.ts'
import { put, remove } from '../core/directed-keyspace.ts'
import type { Random } from '../random.ts'

export function drawKeyspaceRequest(random: Random) {
  const calls = drawCalls(random)
  return {
    type: 'keyspace',
    id: random.between(1, 2),
    kind: kindOf(calls[0]),
    calls: encode(callsForm, calls),
    count: calls.length,
    addsData: calls.some(addsData),
  } as const
}

function drawCalls(random: Random) {
  const key = () => `k${random.between(0, 9)}`
  const lease = BigInt(random.between(1, 3))
  const seconds = random.pick([1, 5, 100_000])
  const settings = { quota: random.pick([null, 1e6]), retentionMs: random.pick([null, 0, 5_000]) }
  const compare = { ...spanOfKey(key()), target: 'version', relation: 'greater', number: 1n }
  const revisions = { createRevision: 2, modRevision: 7, version: 3 }
  const loaded = { key: key(), value: Buffer.from('loaded'), ...revisions, lease }
  const load = [
    { type: 'beginLoad', loader: 1, purpose: 'restoring', replaces: true, asOf: 1 },
    { type: 'load', loader: 1, keys: [loaded], leases: [{ lease, seconds }] },
    { type: 'endLoad', loader: 1, revision: 9 },
  ]
  if (random.chance(0.1)) return random.pick([[{ type: 'drop' }], load, load.slice(1)])
  return random.pick([
    [{ type: 'configure', creates: true, name: 'drawn', ...settings }],
    [txnOf(put(key(), 'one')), txnOf(put(key(), 'two'), put('other'))],
    [{ type: 'grant', lease, seconds }, txnOf(put(key(), 'leased', lease))],
    [
      {
        type: 'txn',
        compares: [{ ...compare, value: Buffer.alloc(0) }],
        success: [remove({ from: key(), to: 'l' })],
        failure: [put(key())],
      },
    ],
    [{ type: 'renew', lease }],
    [{ type: 'revoke', lease }],
    [{ type: 'compact', revision: random.between(1, 30) }],
  ])
}
