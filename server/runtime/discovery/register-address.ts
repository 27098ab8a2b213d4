// Has the shardmasters record this replica's address in a configuration. A replica that was started
// with `--join` may be at an address that no other node knows. Registration waits until the replica
// is a voter: the group does not depend on a learner, which may also have been started by mistake.
//
// An outdated directory also takes itself for a voter. So a replica overwrites any address but the
// one that it set out to replace only while it is ready, which proves that it still votes.

import type { PeerCaller } from '../../base/backend.ts'
import type { GroupReply } from '../../base/machine.ts'
import type { ReplicaStatus } from '../../base/status.ts'
import { describe } from '../../process/lifecycle.ts'
import type { Log } from '../../process/log.ts'
import { placesOf } from '../../shardmaster/config/config.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../shardmaster/operation.ts'
import type { StartedNode } from '../node.ts'
import type { ShardkvOptions, ShardmasterOptions } from '../options.ts'
import type { Addresses } from './addresses.ts'
import { type JoinResult, saveMembers } from './join.ts'

export type RegistrationOptions = {
  readonly gid: number
  readonly options: Pick<ShardmasterOptions | ShardkvOptions, 'replica' | 'advertise' | 'data'>
  readonly node: Pick<StartedNode<unknown, unknown>, 'incarnation' | 'status'>
  readonly addresses: Addresses
  readonly masters: PeerCaller<ShardmasterRequest, ShardmasterReply | GroupReply>
  readonly found: JoinResult
  readonly log: Log
}

const RETRY_MS = 200
const REFUSED_MS = 10_000
const TAKEN_MS = 2_000
const ATTEMPT_MS = 2_000

/** Retries until the configuration has this replica's address. */
export function startAddressRegistration(registration: RegistrationOptions): { stop(): void } {
  const { gid, log, options, node, found } = registration
  const { advertise: url, replica } = options
  // Once this directory has held the seat, the saved addresses must keep saying so (join.ts).
  const seated = { ...found.groups, [gid]: found.groups[gid]?.with(replica, url) ?? [] }
  saveMembers(options.data, found.replacedBy === null ? found.groups : seated)
  const onRegistered = (): void => {
    log('info', 'address is registered', { gid, url })
    try {
      saveMembers(options.data, seated)
    } catch (error) {
      log('warn', 'failed to save the addresses', { error: describe(error) })
    }
  }
  let timer: NodeJS.Timeout | null = null
  let isStopped = false
  let number = 0
  let refusal = ''
  const attempt = async (): Promise<void> => {
    if (isStopped) return
    if (!isVoter(node.status())) {
      timer = setTimeout(() => void attempt(), RETRY_MS)
      return
    }
    const reply = await register(registration, number)
    if (isStopped) return
    if (reply?.type === 'known') return
    if (reply?.type === 'config') return onRegistered()
    if (reply?.type === 'taken') {
      timer = setTimeout(() => void attempt(), TAKEN_MS)
      return
    }
    if (reply !== null) number += 1
    const isRefused = reply?.type === 'refused'
    if (isRefused && reply.detail !== refusal) {
      refusal = reply.detail
      log('warn', 'failed to register address', { gid, url, reason: refusal })
    }
    timer = setTimeout(() => void attempt(), isRefused ? REFUSED_MS : RETRY_MS)
  }
  void attempt()
  return {
    stop: () => {
      isStopped = true
      if (timer !== null) clearTimeout(timer)
    },
  }
}

function isVoter({ role }: Pick<ReplicaStatus, 'role'>): boolean {
  return role !== 'forming' && role !== 'stranger'
}

/**
 * The shardmasters' reply, `known` if the address needs no change, or `taken` if this replica may not
 * change it now.
 */
type Outcome = ShardmasterReply | GroupReply | { readonly type: 'known' | 'taken' }

/**
 * Makes one attempt to register the address. Returns null if no leader responded. `acked` is the
 * number of earlier requests that have had a response.
 */
async function register(registration: RegistrationOptions, acked: number): Promise<Outcome | null> {
  const { gid, node, found, options } = registration
  const { replica, advertise: url } = options
  const latest = await callLeader(registration, { type: 'query', num: -1 })
  if (latest?.type !== 'config') return null
  const { config } = latest
  const servers = placesOf(config, gid) ?? found.groups[String(gid)] ?? []
  // A replica that was removed must not add itself back.
  if (!servers[replica] || servers[replica] === url) return { type: 'known' }
  const status = node.status()
  const isProven = status.isReady && isVoter(status)
  if (servers[replica] !== found.formerUrl && !isProven) return { type: 'taken' }
  return await callLeader(registration, {
    type: 'change',
    change: { op: 'address', gid, servers: servers.with(replica, url) },
    actor: gid === 0 ? `shardmaster-${replica}` : `group-${gid}-${replica}`,
    reason: 'started there',
    ifConfig: config.num,
    session: { client: `address-${node.incarnation}`, number: acked + 1, acked },
  })
}

/** Tries each shardmaster in turn, and returns the leader's reply; null if none leads. */
async function callLeader(
  { masters, addresses }: RegistrationOptions,
  request: ShardmasterRequest,
): Promise<ShardmasterReply | GroupReply | null> {
  for (const replica of (addresses.of(0) ?? []).keys()) {
    const reply = await masters.call({ gid: 0, replica }, request, ATTEMPT_MS)
    const isResponse = reply.type !== 'unreachable' && reply.type !== 'notLeader'
    if (isResponse && reply.type !== 'overloaded' && reply.type !== 'unknown') return reply
  }
  return null
}
