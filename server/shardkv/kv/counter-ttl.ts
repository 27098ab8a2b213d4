// Adds a counter's remaining TTL to the reply of an add. The TTL depends on this replica's clock,
// so sessions do not store it: each reply, also a replayed one, has the TTL as of that moment.

import type { ByteString } from '../../base/bytes.ts'
import type { MachineContext } from '../../base/machine.ts'
import type { Store } from '../../base/store.ts'
import { dataKey, decodeVersioned } from '../layout.ts'
import type { GroupState } from '../state.ts'
import type { KeyReply } from '../wire/reply.ts'
import type { Write } from './operation.ts'

type Written = { readonly op: Write['op']; readonly key: ByteString; readonly ttlMs?: number }
type Sources = Pick<MachineContext<never>, 'now' | 'rules'> & {
  readonly store: Pick<Store, 'find'>
}

export function withCounterTtl(
  reply: KeyReply,
  { op, key, ttlMs = 0 }: Written,
  state: GroupState,
  { store, now, rules }: Sources,
): KeyReply {
  if (op !== 'add' || reply.type !== 'ok' || !rules.current.resultsHaveTtl) return reply
  const shard = state.shardOfKey(key) ?? 0
  const stored = store.find(dataKey(shard, key))
  const dueAt = stored === undefined ? 0 : decodeVersioned(stored).dueAt
  // An add with a TTL always gets one back: 0 if its counter has expired before a retry.
  if (dueAt === 0 && ttlMs === 0) return reply
  return { ...reply, ttlMs: Math.max(0, dueAt - state.timeAt(shard, now.micros)) }
}
