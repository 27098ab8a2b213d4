// Removes from a response what two correct servers need not agree on. Nothing else is exempt from the
// comparison, apart from the grouping of events (watches.ts).

import { inspect, isDeepStrictEqual } from 'node:util'

/** Go sorts up to this many items by insertion, and so keeps ties in their order. */
const STABLE_SORT_MAX = 12
const SORTED_FIELDS = [null, 'version', 'create_revision', 'mod_revision', 'value']

/** Changes the response in place. */
export function normalize(name: string, request, response): void {
  const body = response.result ?? response
  if (body.error !== undefined) return
  hideIdentity(body)
  if (name === 'Range') orderTies(request, body)
  if (name === 'Txn') orderTxn(request, body)
  if (name === 'LeaseGrant' && !request.ID) body.ID &&= 'chosen'
  if (name === 'LeaseLeases') body.leases?.sort((one, other) => (one.ID < other.ID ? -1 : 1))
  if (name === 'LeaseTimeToLive') {
    if (body.TTL > 0) body.TTL = 'remaining'
    body.keys?.sort()
  }
}

export function hideIdentity({ header = {} }): void {
  for (const name of ['cluster_id', 'member_id', 'raft_term']) if (header[name]) header[name] = true
}

function orderTxn(request, { succeeded, responses = [] }): void {
  const ops = (succeeded ? request.success : request.failure) ?? []
  for (const [index, { response_range: range, response_txn: txn }] of responses.entries()) {
    if (range) orderTies(ops[index]?.request_range ?? {}, range)
    if (txn) orderTxn(ops[index]?.request_txn ?? {}, txn)
  }
}

/** Puts keys that sort equal in the order of keys. If the limit cuts such a run, any of them may stay. */
function orderTies({ sort_target: target = 0 }, response): void {
  const field = SORTED_FIELDS[target]
  if (!field || !response.kvs || response.count <= STABLE_SORT_MAX) return
  const runs = []
  for (const kv of response.kvs) {
    if (runs.length > 0 && runs.at(-1)[0][field] === kv[field]) runs.at(-1).push(kv)
    else runs.push([kv])
  }
  for (const run of runs) run.sort((one, other) => (one.key < other.key ? -1 : 1))
  if (response.more) runs.push(runs.pop().map(kv => ({ [field]: kv[field] })))
  response.kvs = runs.flat()
}

/** Throws with the first place at which the two differ. */
export function assertSame(ours: unknown, theirs: unknown, about: unknown): void {
  if (isDeepStrictEqual(ours, theirs)) return
  const path = []
  let pair = [ours, theirs]
  while (pair.every(value => typeof value === 'object' && value !== null)) {
    const [one, other] = pair
    const names = Object.keys({ ...one, ...other })
    const name = names.find(name => !isDeepStrictEqual(one[name], other[name]))
    path.push(name)
    pair = [one[name], other[name]]
  }
  const options = { depth: 12, maxArrayLength: 8, maxStringLength: 80, breakLength: 200 }
  const [here, there, all] = [...pair, { about, ours, etcd: theirs }].map(value =>
    inspect(value, options).slice(0, 4_000),
  )
  throw new Error(`${path.join('.')} is ${here}, but in etcd ${there}\n${all}`)
}
