// A new group joins by itself. Every replica asks, with one request number for all, so the change is
// made once; a group that is in the configuration already, or ever left it, is left alone.

import type { Log } from '../../process/log.ts'
import type { ShardmasterRequest } from '../../shardmaster/operation.ts'
import { RESTORE_IN_PROGRESS } from '../../shardmaster/restore.ts'
import type { ShardkvOptions } from '../options.ts'
import { type Addresses, idsIn } from './addresses.ts'
import type { Masters } from './ask-shardmasters.ts'

export type AutoJoinOptions = {
  readonly options: Pick<ShardkvOptions, 'gid' | 'peers' | 'name'>
  readonly addresses: Addresses
  readonly masters: Pick<Masters, 'call'>
  readonly log: Log
  /** It is in a configuration: it only looks whether these are its shardmasters. Where these have lost their
   * data, they are not to begin another history with it. */
  readonly hasJoined: boolean
}

const RETRY_MS = 500
const ATTEMPT_MS = 2_000

/** Asks until it is answered for good. */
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
  // Anew each time: shardmasters come and go, and their ids have gaps then.
  const ids = () => idsIn(join.addresses.of(0))
  const askFirst = (): void => void ask(ids()[0] ?? 0)
  const ask = async (master: number): Promise<void> => {
    const reply = await join.masters.call({ gid: 0, replica: master }, request, ATTEMPT_MS)
    if (isStopped) return
    const outcome = outcomeOf(reply)
    if (outcome !== null) {
      join.log('info', outcome, { gid, name })
      stop()
      return
    }
    const next = ids().find(id => id > master)
    if (next === undefined) timer = setTimeout(askFirst, RETRY_MS)
    else await ask(next)
  }
  askFirst()
  return { stop }
}

/** Null while another attempt is due. */
function outcomeOf(reply: { readonly type: string; readonly [field: string]: unknown }) {
  switch (reply.type) {
    case 'config':
      return reply.isNew === true ? 'joined' : 'group is in the configuration'
    case 'refused':
      if (reply.detail === RESTORE_IN_PROGRESS) return null
      return `skipping auto-join: ${String(reply.detail)}`
    case 'sessionExpired':
      return 'group has joined before'
    case 'requestMismatch':
      return 'skipping auto-join: the group joined with different addresses'
    default:
      return null
  }
}
