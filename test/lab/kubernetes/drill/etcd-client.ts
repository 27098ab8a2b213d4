// A client of the keyspace `orders`, which calls etcd's JSON API through the chart's Service.

import { equal } from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:https'
import { json } from 'node:stream/consumers'
import { SERVICE_URL } from './release.ts'

export const KEYSPACE = 'orders'

const FRONT_URL = `https://${new URL(SERVICE_URL).hostname}:4379`
const KEY = btoa('greeting')
const TIMEOUT_MS = 30_000

export class EtcdClient {
  private readonly password: string
  private readonly ca: string

  constructor(password: string, ca: string) {
    this.password = password
    this.ca = ca
  }

  async put(value: string): Promise<void> {
    await this.post('kv/put', { key: KEY, value: btoa(value) }, await this.logIn())
  }

  async get(): Promise<string | null> {
    const { kvs } = await this.post('kv/range', { key: KEY }, await this.logIn())
    return kvs === undefined ? null : atob(kvs[0].value)
  }

  private async logIn(): Promise<Record<string, string>> {
    const login = { name: KEYSPACE, password: this.password }
    return { authorization: (await this.post('auth/authenticate', login, {})).token }
  }

  private async post(path: string, body: object, headers: Record<string, string>) {
    const signal = AbortSignal.timeout(TIMEOUT_MS)
    const options = { method: 'POST', ca: this.ca, headers, signal, agent: false }
    const call = request(`${FRONT_URL}/v3/${path}`, options).end(JSON.stringify(body))
    const [response] = await once(call, 'response')
    const result = await json(response)
    equal(response.statusCode, 200, `${path}: ${JSON.stringify(result)}`)
    return result
  }
}
