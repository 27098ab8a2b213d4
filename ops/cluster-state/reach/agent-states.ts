// Asks the machines on which no replica responds how they are. An agent that responds proves that
// its machine runs and can be reached, and knows why it does not serve.

import { callJson } from '../../../server/client/connection/call-node.ts'
import { portIndexOf, urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import type { NamedMachine } from '../names.ts'

export type AgentState = {
  /** The machine's name in the registry, or else the address that was given for it. */
  readonly name: string
  /** Why the machine is not ready, without its advice, which rests on its view alone; else null. */
  readonly problem: string | null
}

const CALL_MS = 2_000

/** Asks addresses that the observer was given. An agent always has TLS. */
export async function agentsAt(entries: readonly string[]): Promise<readonly AgentState[]> {
  const urls = [...new Set(entries)].filter(url => url.startsWith('https:'))
  return (await Promise.all(urls.map(url => ask(url, url)))).flat()
}

/** Asks the machines that have replicas, but none among the `responding` base URLs. */
export async function agentsAmong(
  machines: readonly NamedMachine[],
  responding: readonly string[],
): Promise<readonly AgentState[]> {
  const asked = machines
    .filter(({ state, replicas }) => state !== 'retired' && replicas.length > 0)
    .filter(one => !one.replicas.some(own => responding.includes(urlAt(one, portIndexOf(own)))))
    .map(one => ask(urlAt(one, 'agent'), one.name))
  return (await Promise.all(asked)).flat()
}

async function ask(url: string, name: string): Promise<readonly AgentState[]> {
  const { error } = await callJson(url, { path: '/readyz', timeoutMs: CALL_MS })
  if (error === null) return [{ name, problem: null }]
  // A load balancer's own 503 has no such code.
  const isOwn = error.status === 503 && error.code === 'not-ready'
  return isOwn ? [{ name, problem: error.reason.replace(/: .*/s, '') }] : []
}
