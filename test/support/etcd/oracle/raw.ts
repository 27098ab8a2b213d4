// Decodes responses without the front's descriptions, so that a wrong field number shows. Only what
// the comparison looks into has a name, which is the gateway's. Other fields go by their numbers.

/** Field number → its name, which ends with `[]` if it is repeated, and its shape if it is a message. */
type Shape = Record<number, string | readonly [string, Shape]>

const header = ['header', { 1: 'cluster_id', 2: 'member_id', 3: 'revision', 4: 'raft_term' }]
const kv = { 1: 'key', 2: 'create_revision', 3: 'mod_revision', 4: 'version', 5: 'value' }
const range = { 1: header, 2: ['kvs[]', kv], 3: 'more', 4: 'count' }
const put = { 1: header, 2: ['prev_kv', kv] }
const deletion = { 1: header, 3: ['prev_kvs[]', kv] }
const txn = { 1: header, 2: 'succeeded' }
txn[3] = [
  'responses[]',
  {
    1: ['response_range', range],
    2: ['response_put', put],
    3: ['response_delete_range', deletion],
    4: ['response_txn', txn],
  },
]
const lease = { 1: header, 2: 'ID', 3: 'TTL' }

export const SHAPES: Record<string, Shape> = {
  Range: range,
  Put: put,
  DeleteRange: deletion,
  Txn: txn,
  Compact: { 1: header },
  LeaseGrant: lease,
  LeaseRevoke: { 1: header },
  LeaseKeepAlive: lease,
  LeaseTimeToLive: { ...lease, 5: 'keys[]' },
  LeaseLeases: { 1: header, 2: ['leases[]', { 1: 'ID' }] },
  Lock: { 1: header, 2: 'key' },
  Unlock: { 1: header },
  Campaign: { 1: header, 2: ['leader', { 1: 'name', 2: 'key', 3: 'rev', 4: 'lease' }] },
  Proclaim: { 1: header },
  Resign: { 1: header },
  Leader: { 1: header, 2: ['kv', kv] },
  Observe: { 1: header, 2: ['kv', kv] },
  Watch: {
    1: header,
    2: 'watch_id',
    3: 'created',
    4: 'canceled',
    7: 'fragment',
    11: ['events[]', { 2: ['kv', kv], 3: ['prev_kv', kv] }],
  },
}

/** As in JSON, numbers become decimal strings, and bytes base64. */
export function decodeRaw(shape: Shape, bytes: Buffer) {
  const message = {}
  let at = 0
  const varint = (): bigint => {
    let value = 0n
    for (let shift = 0n; ; shift += 7n) {
      const byte = bytes.readUInt8(at++)
      value |= BigInt(byte & 127) << shift
      if (byte < 128) return BigInt.asIntN(64, value)
    }
  }
  while (at < bytes.length) {
    const tag = Number(varint())
    const [declared, inner] = [shape[tag >> 3] ?? `${tag >> 3}[]`].flat()
    const number = varint()
    let value = String(number)
    if (tag % 8 === 2) {
      const content = bytes.subarray(at, at + Number(number))
      at += Number(number)
      value = inner ? decodeRaw(inner, content) : content.toString('base64')
    } else if (tag % 8 !== 0) throw new Error(`a response has the wire type ${tag % 8}`)
    if (declared.endsWith('[]')) {
      const name = declared.slice(0, -2)
      message[name] ??= []
      message[name].push(value)
    } else message[declared] = value
  }
  return message
}
