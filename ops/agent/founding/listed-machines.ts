// Calls the agents' ports of the machines in `--join`, and no other address.

import { jsonOf } from '../../../server/client/connection/call-node.ts'
import { type Answer, Connections } from '../../../server/client/connection/connections.ts'
import { readProblem } from '../../../server/client/problem.ts'
import type { PeerTokens } from '../../../server/network/transport.ts'
import type { Delivery, Reply } from './round.ts'
import { STANDING, type Standing } from './volume.ts'

export const FOUNDING_PATH = '/v1/agent/founding'
const LIMITS = { timeoutMs: 4_000 }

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
    const headers = { authorization: `Bearer ${this.joinTokens()[0]}` }
    const request = { method: 'GET', path: FOUNDING_PATH + query, headers } as const
    const askOne = async (url: string): Promise<Reply> => ({
      url,
      standing: standingIn(await this.connections.exchange(url, request, LIMITS)),
    })
    return Promise.all(this.urls.map(askOne))
  }

  /** Resolves to why the order may not have been carried out; null if it was. */
  async deliver({ url, order }: Delivery, authorization: string): Promise<string | null> {
    const headers = { authorization, 'content-type': 'application/json' }
    const body = JSON.stringify(order)
    const request = { method: 'PUT', path: FOUNDING_PATH, headers, body } as const
    const standing = standingIn(await this.connections.exchange(url, request, LIMITS))
    return typeof standing === 'string' ? `${url}: ${standing}` : null
  }

  close(): Promise<void> {
    return this.connections.close()
  }
}

function standingIn(answer: Answer): Standing | string {
  if (answer.type === 'failed') return answer.cause.message
  if (answer.status !== 200) return readProblem(answer.status, answer.body).detail
  return STANDING.safeParse(jsonOf(answer.body)).data ?? 'it does not run shardglass serve'
}
