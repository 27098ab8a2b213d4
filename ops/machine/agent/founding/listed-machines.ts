// Calls the agents' ports of the machines in `--join`, and no other address.

import { callJson, type NodeCall } from '../../../../server/client/connection/call-node.ts'
import { Connections } from '../../../../server/client/connection/connections.ts'
import { isUntrusted } from '../../../../server/client/connection/tls-error.ts'
import type { PeerTokens } from '../../../../server/network/transport.ts'
import type { Delivery, Reply } from './round.ts'
import { STANDING, type Standing } from './volume.ts'

export const FOUNDING_PATH = '/v1/agent/founding'
const TIMEOUT_MS = 4_000

export class ListedMachines {
  /** The agents' base URLs, sorted. */
  readonly urls: readonly string[]
  private readonly joinTokens: PeerTokens
  private readonly connections = new Connections({ perNode: 2 })

  constructor(urls: readonly string[], joinTokens: PeerTokens) {
    this.urls = [...new Set(urls)].sort()
    this.joinTokens = joinTokens
  }

  /** `seeker`: the caller's name, if it has data and is not listed. Never rejects. */
  ask(seeker: string | null = null): Promise<readonly Reply[]> {
    const query = seeker === null ? '' : `?seeker=${encodeURIComponent(seeker)}`
    const call = { path: FOUNDING_PATH + query, token: this.joinTokens()[0] }
    return Promise.all(this.urls.map(async url => ({ url, standing: await this.call(url, call) })))
  }

  /** Resolves to why the order may not have been carried out; null if it was. */
  async deliver({ url, order }: Delivery, authorization: string): Promise<string | null> {
    const call = { path: FOUNDING_PATH, headers: { authorization }, json: order }
    const standing = await this.call(url, { ...call, method: 'PUT' })
    return typeof standing === 'string' ? `${url}: ${standing}` : null
  }

  close(): Promise<void> {
    return this.connections.close()
  }

  private async call(url: string, call: Omit<NodeCall, 'timeoutMs'>): Promise<Standing | string> {
    const request = { ...call, timeoutMs: TIMEOUT_MS, connections: this.connections }
    const { value, error } = await callJson(url, request, STANDING)
    if (error === null) return value
    if (isUntrusted(error))
      return 'its certificate is from another CA: all machines need the same --secret-file and the same ca.crt in any --tls-dir'
    return error.status === 200 ? 'it does not run shardglass serve' : error.reason
  }
}
