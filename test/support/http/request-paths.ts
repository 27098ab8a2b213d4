// The paths that a request can take through a node's HTTP layer. Behaviour must be the same on
// each, since a client does not choose one.

import { Agent, request } from 'node:http'
import type { HttpServer } from '../../../server/http/server.ts'
import { KvNode, TOKENS, withServer } from './kv-node.ts'

export type Asked = {
  readonly method: string
  readonly target: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

export type Answered = {
  readonly status: number
  /** By name in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly body: string
}

/** Sends one request after the other, as one client. */
export type Ask = (asked: Asked) => Promise<Answered>

type NodeOptions = ConstructorParameters<typeof KvNode>[0]

/** Over one connection that is kept. */
export async function withClient(port: number, work: (ask: Ask) => Promise<void>): Promise<void> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  try {
    await work(asked => overHttp(port, agent, asked))
  } finally {
    agent.destroy()
  }
}

function overHttp(port: number, agent: Agent, asked: Asked): Promise<Answered> {
  const { method, target, headers = {}, body } = asked
  const options = { host: '127.0.0.1', port, agent, method, path: target }
  const authorization = `Bearer ${TOKENS.admin}`
  return new Promise((resolve, reject) => {
    const sent = request({ ...options, headers: { authorization, ...headers } }, response => {
      let text = ''
      response.setEncoding('latin1').on('data', chunk => {
        text += chunk
      })
      response.on('end', () => {
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: text })
      })
    })
    sent.on('error', reject).end(body)
  })
}

function overApp(node: KvNode): Ask {
  return async ({ target, ...asked }) => {
    const response = await node.request(asked.method, target, asked)
    const body = await response.text()
    return { status: response.status, headers: Object.fromEntries(response.headers), body }
  }
}

const WARM = { target: '/v1/kv/warm', body: 'w' }

/** Runs `work` once for each way, on a node of its own. `way` names it in what fails. */
export async function eachWay(
  work: (ask: Ask, way: string, node: KvNode) => Promise<void>,
  options: NodeOptions = {},
): Promise<void> {
  const over = async (way: string, isPlainServed: boolean, isWarm: boolean) => {
    const node = new KvNode(options)
    const run = ({ port }: HttpServer) =>
      withClient(port, async ask => {
        if (isWarm) await ask({ method: 'PUT', ...WARM })
        if (isWarm) await ask({ method: 'GET', target: WARM.target })
        await work(ask, way, node)
      })
    await withServer(node.app, run, { isPlainServed })
  }
  const node = new KvNode(options)
  await work(overApp(node), 'the app without a server', node)
  await over("past Node's parser", true, false)
  await over("past Node's parser, like the request before", true, true)
  await over("through Node's parser", false, false)
}

/** The same key as the path names it, and by `?key=`, which is another route. */
export function bothForms(base: string, key: string): readonly string[] {
  return [`${base}/${key}`, `${base}?key=${key}`]
}

/** The problem in an answer: `400 bad-request`, with what it says. */
export function problemIn({ status, body }: Answered): { code: string; detail: string } {
  const found: { type?: string; detail?: string } = JSON.parse(body)
  const code = `${status} ${found.type?.slice('urn:shardglass:'.length)}`
  return { code, detail: found.detail ?? '' }
}
