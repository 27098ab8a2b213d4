// `--join` with `--replica N` takes the place of replica N at a new address. If that replica still
// runs, the id is most likely a typo, and the two processes would displace each other's peer
// connections. So the new node waits, and reports why, until the old one is gone.

import { callNode } from '../../client/connection/call-node.ts'
import type { Identity } from '../../node/identity.ts'
import type { Log } from '../../process/log.ts'
import { poll } from '../../process/poll.ts'

export type Claim = {
  readonly identity: Pick<Identity, 'cluster' | 'gid' | 'replica'>
  /** The replica's address in the configuration. */
  readonly url: string
  readonly token: () => string
  readonly log: Log
  readonly signal: AbortSignal
  /** Called once, if the node has to wait. */
  readonly onConflict: (problem: string) => Promise<void>
}

const PROBE_MS = 3_000
const PAUSE_MS = 1_000
/**
 * The other replica counts as gone after this many consecutive failed probes. A replica that is
 * only restarting thus keeps its id.
 */
const MISSED_PROBES = 5

/**
 * Waits until no replica with this id responds at `claim.url`. Call it before this node listens,
 * because that URL may be another name for the node's own address.
 */
export async function untilIdIsFree(claim: Claim): Promise<void> {
  if (!(await isTaken(claim))) return
  const {
    identity: { gid, replica },
    url,
    log,
  } = claim
  const problem =
    `--replica ${replica}: replica ${gid}/${replica} is already running at ${url}; correct the ` +
    'flag, or stop that replica if this node is to replace it'
  log('error', problem, { event: 'duplicateReplica' })
  await claim.onConflict(problem)
  let missed = 0
  const isGone = (isThere: boolean): boolean => {
    missed = isThere ? 0 : missed + 1
    return missed === MISSED_PROBES
  }
  await poll(() => isTaken(claim), isGone, { intervalMs: PAUSE_MS, signal: claim.signal })
  log('info', 'the other replica has stopped: taking its place', { url })
}

/**
 * Probes by sending a peer handshake with the claimed id. A replica of any release that has this id
 * itself responds with 409, and logs the attempt.
 */
async function isTaken({ identity, url, token }: Claim): Promise<boolean> {
  const headers = {
    'shardglass-cluster': identity.cluster,
    'shardglass-to': `${identity.gid}/${identity.replica}`,
    'shardglass-gid': String(identity.gid),
    'shardglass-replica': String(identity.replica),
    'shardglass-incarnation': '0',
  }
  const call = { method: 'POST', path: '/peer/hello', headers, body: '{}' } as const
  const answer = await callNode(url, { ...call, token: token(), timeoutMs: PROBE_MS })
  return answer.type === 'answer' && answer.status === 409
}
