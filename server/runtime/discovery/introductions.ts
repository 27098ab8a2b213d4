// The shardmasters' leader calls the agents of silent machines, and gives them its address. A machine
// that was away, or has lost its disk, may know only shardmasters that have since moved.

import { callNode } from '../../client/connection/call-node.ts'
import { Connections } from '../../client/connection/connections.ts'
import { readPeerTokens } from '../../credentials/peer-tokens.ts'
import { problem } from '../../http/gate/problem.ts'
import { jsonResponse, type Route } from '../../http/route.ts'
import { every } from '../../process/aligned-timer.ts'
import { parseBaseUrl } from '../../shardmaster/config/base-url.ts'
import { urlAt } from '../../shardmaster/fleet/ports.ts'
import { type FleetView, MACHINE_SILENT_MS } from '../../shardmaster/fleet/view.ts'
import type { BackgroundTask } from '../node-run.ts'
import type { Caller } from './fetch-members.ts'

const PATH = '/v1/agent/shardmaster'
export const INTRODUCE_EVERY_MS = 5_000
/** Shorter than the interval, so that a machine has one call at a time. */
const TIMEOUT_MS = 2_000

/** The base URLs of the agents to call. `view` is null on a follower. */
export function silentAgents(view: Pick<FleetView, 'machines'> | null): readonly string[] {
  const live = view?.machines.filter(({ state }) => state !== 'retired') ?? []
  const silent = live.filter(({ silentMs }) => silentMs >= MACHINE_SILENT_MS)
  return [...new Set(silent.map(machine => urlAt(machine, 'agent')))]
}

export function startIntroductions(
  caller: Caller & { readonly advertise: string },
  agents: () => readonly string[],
  everyMs = INTRODUCE_EVERY_MS,
): BackgroundTask {
  const path = `${PATH}?url=${encodeURIComponent(caller.advertise)}`
  // A machine may be silent because it is overloaded, and is then spared further handshakes.
  const connections = new Connections({ perNode: 1 })
  const introduce = async (url: string): Promise<void> => {
    const [token] = readPeerTokens(caller.peerTokenFile)
    await callNode(url, { method: 'POST', path, token, timeoutMs: TIMEOUT_MS, connections })
  }
  // A call that fails is repeated in the next round.
  const stopCalls = every(everyMs, () => void Promise.allSettled(agents().map(introduce)))
  return {
    stop: () => {
      stopCalls()
      void connections.close()
    },
  }
}

/** The agent's side. */
export function introductionRoute(onIntroduced: (url: string) => void): Route {
  return {
    method: 'POST',
    path: PATH,
    role: 'admin',
    isForPeers: true,
    query: ['url'],
    doc: { summary: 'Name a shardmaster to report to' },
    handle: ({ query }) => {
      const url = parseBaseUrl(query.get('url') ?? '')?.url
      if (url?.startsWith('https:') !== true)
        return problem('bad-request', 'url must be the https base URL of a shardmaster')
      onIntroduced(url)
      return jsonResponse({ url })
    },
  }
}
