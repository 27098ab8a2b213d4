// The settings of connections that are given none of their own. They belong to the process, except
// within `withOwnDefaults`, which lets a program run beside others in one process.

import { AsyncLocalStorage } from 'node:async_hooks'
import type { Relays } from '../relay/relays.ts'
import { FailureMonitors } from './failure-monitor.ts'
import type { TlsConnector } from './tls-sessions.ts'

/** Whether an http:// address may be reached without TLS. If not, TLS is used on the same port. */
export type PlainRule = (address: Pick<URL, 'protocol' | 'host'>) => boolean

type Closable = { close(): Promise<void> }

export class ConnectionDefaults {
  connector: TlsConnector | null = null
  /** Overrides each connection's own rule. */
  plainRule: PlainRule | null = null
  token: (() => string) | null = null
  /** Overrides each connection's own relays, in a program that talks to one cluster. */
  relays: Relays | null = null
  readonly monitors = new FailureMonitors()
  /** Set once `withOwnDefaults` has returned: no connection may be opened any more. */
  hasEnded = false
  /** What to close at the end. Null for the process's defaults, which have no end. */
  opened: Set<Closable> | null = null
}

const ofProcess = new ConnectionDefaults()
const own = new AsyncLocalStorage<ConnectionDefaults>()

/** Read them once and keep the object: a shared timer may call back in another's context. */
export function connectionDefaults(): ConnectionDefaults {
  return own.getStore() ?? ofProcess
}

/** Runs `work` with fresh defaults, then closes the connections that it left open. */
export async function withOwnDefaults<T>(work: () => Promise<T>): Promise<T> {
  const opened = new Set<Closable>()
  const defaults = Object.assign(new ConnectionDefaults(), { opened })
  try {
    return await own.run(defaults, work)
  } finally {
    defaults.hasEnded = true
    await Promise.all([...opened].map(connections => connections.close()))
  }
}
