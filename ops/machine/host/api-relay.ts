// Passes a request on the API port to the one process that its path names, for clients that cannot
// reach that process. The request keeps its token and gets no certificate, so it has only the
// caller's rights, and not even the peer token opens anything.

import { RELAY_HEADER, RELAY_PATH } from '../../../server/client/relay/protocol.ts'
import { type Problem, problem } from '../../../server/http/gate/problem.ts'
import { percentDecoded } from '../../../server/http/gate/target.ts'
import { PEER_PREFIX } from '../../../server/http/peer-endpoint.ts'
import type { RelayCounts } from '../../../server/shardmaster/fleet/report.ts'
import type { Call, ClientProxy } from '../agent/client-proxy.ts'
import { VIA } from '../agent/proxy-targets.ts'
import type { OwnNodes } from './api-nodes.ts'

/** Resolves to the response that the call still needs, if any. The request has then had no effect. */
export async function relay(
  call: Call,
  nodes: OwnNodes,
  proxy: ClientProxy,
): Promise<Problem | null> {
  const { url: target = '', headers } = call.incoming
  const [, host = '', path = ''] = /^([^/?]+)(\/.*)$/.exec(target.slice(RELAY_PATH.length)) ?? []
  if (host === '') return problem('bad-request', `the path must be ${RELAY_PATH}HOST:PORT/PATH`)
  if (headers.via?.includes(VIA) || path.startsWith(RELAY_PATH))
    return refused('a request is passed on only once')
  if (path.startsWith(PEER_PREFIX)) return refused("the peers' routes are not relayed")
  const url = await nodes.find(percentDecoded(host) ?? '', path)
  if (url === null) return refused('this machine knows no process of the cluster at that address')
  const code = await proxy.relay(call, { url, path })
  if (code === null) return null
  // This machine may be the one that is cut off. A load balancer can then choose another.
  if (code !== 'ECONNREFUSED') call.outgoing.shouldKeepAlive = false
  return problem('not-ready', `a machine of the cluster cannot connect to it (${code})`, {
    headers: [RELAY_HEADER, `failed ${code}`],
  })
}

/** Adds an outcome of `relay` to the counts. */
export function counted(before: RelayCounts | null, outcome: Problem | null): RelayCounts {
  const counts = { passed: 0, refused: 0, failed: 0, ...before }
  if (outcome === null) counts.passed += 1
  else counts[outcome.code === 'not-ready' ? 'failed' : 'refused'] += 1
  return counts
}

function refused(detail: string): Problem {
  return problem('forbidden', detail, { headers: [RELAY_HEADER, 'refused'] })
}
