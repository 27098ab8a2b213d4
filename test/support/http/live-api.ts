// Plain HTTP requests to a cluster in this process. Each response is checked against openapi.json.

import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { shardOf } from '../../../server/shardmaster/config/config.ts'
import { until } from '../until.ts'
import { ApiContract } from './api-contract.ts'

export class LiveApi {
  private readonly clerks: Clerk[] = []

  static async start(): Promise<LiveApi> {
    const api = new LiveApi()
    api.cluster = await DevCluster.start({ groups: 2 })
    const { shardmasters, token, groups, url } = api.cluster.access
    api.urls = Object.values(groups).flat()
    api.masters = new ShardmasterClient({ shardmasters, token, timeoutMs: 60_000 })
    api.clerk = api.newClerk()
    api.contract = new ApiContract(await (await fetch(`${url}/openapi.json`)).json())
    return api
  }

  newClerk(): Clerk {
    const { shardmasters, token } = this.cluster.access
    this.clerks.push(new Clerk({ shardmasters, token, timeoutMs: 60_000 }))
    return this.clerks.at(-1)
  }

  /** `line` is a method and a target. Options other than those named are headers. */
  async send(line: string, options = {}) {
    const { node = 0, token = this.cluster.access.token, body, signal, ...more } = options
    const [method, target] = line.split(' ')
    const headers = { authorization: `Bearer ${token}`, ...more }
    const response = await fetch(this.urls[node] + target, { method, headers, body, signal })
    const route = target.split('?')[0].replace(/(kv|locks)\/.*/, '$1/{key}')
    await this.contract.check(method, route, response)
    const text = await response.text()
    const json = /[/+]json/.test(response.headers.get('content-type') ?? '')
      ? JSON.parse(text)
      : null
    return { status: response.status, etag: response.headers.get('etag'), text, json }
  }

  untilWaiting(count: number, node = 0): Promise<void> {
    return until(`${count} requests wait`, async () => {
      const { text } = await this.send('GET /metrics', { node })
      return text.includes(`\nshardglass_requests_waiting ${count}\n`)
    })
  }

  /** Moves the key's shard to the other group. */
  async move(key: string): Promise<void> {
    const { shards } = await this.masters.query()
    const shard = shardOf(key, 'hash', shards.length)
    await this.masters.move(shard, 3 - shards[shard])
  }

  /** Creates a writer token for the prefix `NAME/`. */
  async tenant(name: string): Promise<string> {
    const { token } = await this.masters.tokens.create({ name, role: 'writer', prefix: `${name}/` })
    await until('the token is known', async () => {
      return (await this.send(`GET /v1/kv/${name}/absent`, { token })).status === 404
    })
    return token
  }

  async stop(): Promise<void> {
    await Promise.all([...this.clerks, this.masters].map(client => client.close()))
    await this.cluster.stop()
  }
}
