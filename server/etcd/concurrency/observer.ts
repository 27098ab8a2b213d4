// Finds the leader of an election, and follows it: Observe reports each leader and each of its values.

import type { ByteString } from '../../base/bytes.ts'
import { scanOf, spanOfKey } from '../../shardkv/keyspaces/calls.ts'
import { keyValueOf, readPage } from '../pages.ts'
import type { Scope } from '../scope.ts'
import type { Outlet } from '../stream.ts'
import { follow } from '../watch/follow.ts'
import type { Sent } from '../wire/descriptor.ts'
import type { KeyValue, LeaderResponse } from '../wire/messages.ts'
import { keysOf, list, onlyKey } from './keys.ts'
import { persistently, RETRY_MS, type Wait } from './wait.ts'

/** `kv` is null if nobody campaigns. */
export type Leadership = { readonly revision: number; readonly kv: KeyValue | null }

type Reports = Outlet<Sent<LeaderResponse>>

export async function leaderOf(scope: Scope, name: ByteString): Promise<Leadership> {
  for (;;) {
    const { revision, entries } = await list(scope, name)
    const [first] = entries
    if (first === undefined) return { revision, kv: null }
    // A key that is first stays so until it is deleted.
    const read = await readPage(scope, scanOf(spanOfKey(first.key)))
    const [leader] = read.page.entries
    if (leader?.createRevision === first.createRevision)
      return { revision: read.revision, kv: keyValueOf(leader) }
  }
}

/** Ends only by rejecting. After a compaction it goes on with the leader of that moment. */
export async function observe(wait: Wait, name: ByteString, outlet: Reports): Promise<never> {
  const { scope, feed, signal, onLeaderless } = wait
  let reported: KeyValue | null = null
  const report = ({ revision, kv }: Leadership): void => {
    if (kv === null || (kv.key === reported?.key && kv.mod_revision === reported.mod_revision))
      return
    reported = kv
    outlet.send({ header: { revision }, kv })
  }
  for (;;) {
    await outlet.drained()
    const found = await persistently(wait, () => leaderOf(scope, name))
    report(found)
    // Without a leader, the first key that is put leads.
    let leader = found.kv?.key
    const onChanges = (changes: readonly KeyValue[]): boolean => {
      for (const kv of changes) {
        leader ??= kv.key
        if (kv.key !== leader) continue
        if (kv.version === 0) return false
        report({ revision: kv.mod_revision, kv })
      }
      return true
    }
    const keys = leader === undefined ? keysOf(name) : onlyKey(leader)
    const watch = { keys, after: found.revision, signal, outlet, onChanges, onLeaderless }
    if (!(await follow(feed, watch))) await scope.client.environment.idle(RETRY_MS)
  }
}
