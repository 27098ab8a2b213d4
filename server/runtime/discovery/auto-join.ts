// --auto-join: a new group adds itself to the cluster. Every replica sends the same request with
// the same session and number, so the change is made once. A group that is in the configuration, or
// has ever left it, is not added.

import { rejectionCode } from '../../base/released-texts.ts'
import type { Log } from '../../process/log.ts'
import type { ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { ShardkvOptions } from '../options.ts'
import { type Addresses, idsIn } from './addresses.ts'
import type { ShardmasterTransport } from './shardmaster-calls.ts'

export type AutoJoinOptions = {
  readonly options: Pick<ShardkvOptions, 'gid' | 'peers' | 'name'>
  readonly addresses: Addresses
  readonly masters: Pick<ShardmasterTransport, 'call'>
  readonly log: Log
  /**
   * Whether the group has joined before. It then sends a query instead of a join, because a join
   * sent to shardmasters that lost their data would start a second history of configurations.
   */
  readonly hasJoined: boolean
}

const RETRY_MS = 500
const ATTEMPT_MS = 2_000

/** Starts sending the join request, and retries until a shardmaster gives a final response. */
export function startAutoJoin(join: AutoJoinOptions): { stop(): void } {
  const { gid, peers, name } = join.options
  const change: ShardmasterRequest = {
    type: 'change',
    change: { op: 'join', gid, servers: peers },
    actor: `group-${gid}`,
    reason: 'first start',
    ifConfig: null,
    session: { client: `auto-join-${gid}`, number: 1, acked: 0 },
  }
  const request: ShardmasterRequest = join.hasJoined ? { type: 'query', num: -1 } : change
  let timer: NodeJS.Timeout | null = null
  let isStopped = false
  const stop = (): void => {
    isStopped = true
    if (timer !== null) clearTimeout(timer)
  }
  // Read the ids anew for each attempt: shardmasters are added and removed, which leaves gaps.
  const ids = () => idsIn(join.addresses.of(0))
  const startRound = (): void => void attempt(ids()[0] ?? 0)
  const attempt = async (master: number): Promise<void> => {
    const reply = await join.masters.call({ gid: 0, replica: master }, request, ATTEMPT_MS)
    if (isStopped) return
    const outcome = outcomeOf(reply)
    if (outcome !== null) {
      join.log('info', outcome, { gid, name })
      stop()
      return
    }
    const next = ids().find(id => id > master)
    if (next === undefined) timer = setTimeout(startRound, RETRY_MS)
    else await attempt(next)
  }
  startRound()
  return { stop }
}

/** Returns the text to log for a final reply, or null if the request must be retried. */
function outcomeOf(reply: { readonly type: string; readonly [field: string]: unknown }) {
  switch (reply.type) {
    case 'config':
      return reply.isNew === true ? 'joined' : 'group is in the configuration'
    case 'refused':
      if (rejectionCode(String(reply.detail)) === 'restoring') return null
      return `skipping auto-join: ${String(reply.detail)}`
    case 'sessionExpired':
      return 'group has joined before'
    case 'requestMismatch':
      return 'skipping auto-join: the group joined with different addresses'
    default:
      return null
  }
}
