// Opens a new connection to a few other machines, now and then. Replicas and dashboards keep their
// connections, so they do not notice a machine that accepts no new ones.

import { setTimeout as sleep } from 'node:timers/promises'
import { callNode } from '../../../server/client/connection/call-node.ts'
import { Connections } from '../../../server/client/connection/connections.ts'
import { TlsError } from '../../../server/client/connection/tls-error.ts'
import { hostnameOf } from '../../../server/network/links/report.ts'
import { PROBED_MACHINES } from '../../../server/shardmaster/fleet/report.ts'

/** A TLS handshake costs each end a few ms of CPU. `UNREACHED_STALE_MS` follows from these three. */
const PROBE_EVERY_MS = 10_000
const PROBE_MS = 4_000
/** Between two attempts: longer than a restart that its own agent's reports can miss. */
const PAUSE_MS = 2_000

export class PeerProbes {
  /** The base URLs to which the last two connections have failed. */
  unreached: readonly string[] = []
  private readonly connects: (url: string) => Promise<boolean>
  private readonly pause: () => Promise<void>
  private dueAt: number | null = null
  private turn = 0

  constructor(
    connects = connectsAnew,
    pause = (): Promise<void> => sleep(PAUSE_MS, undefined, { ref: false }),
  ) {
    this.connects = connects
    this.pause = pause
  }

  /** If it is time, probes one machine in turn, and those that have failed. Never rejects. */
  async tick(nowMs: number, peers: () => readonly string[]): Promise<void> {
    this.dueAt ??= nowMs + PROBE_EVERY_MS
    if (nowMs < this.dueAt) return
    this.dueAt = nowMs + PROBE_EVERY_MS
    const urls = peers()
    const next = urls[this.turn++ % urls.length]
    const probes = urls
      .filter(url => url === next || this.unreached.includes(url))
      .map(async url => ((await this.reaches(url)) ? [] : [url]))
    this.unreached = (await Promise.all(probes)).flat()
  }

  private async reaches(url: string): Promise<boolean> {
    if (await this.connects(url)) return true
    await this.pause()
    return this.connects(url)
  }
}

/**
 * One replica on each of the hosts that follow `ownHost` by name, in a ring. So each machine probes
 * and is probed by the same few, however large the cluster is.
 */
export function probedPeers(
  ownHost: string,
  groups: Readonly<Record<string, readonly string[]>>,
): readonly string[] {
  const urls = Object.values(groups).flat().filter(Boolean)
  const byHost = new Map(urls.map(url => [hostnameOf(url), url]))
  const hosts = [...byHost.keys()].sort()
  const ring = [...hosts.filter(host => host > ownHost), ...hosts.filter(host => host < ownHost)]
  return ring.slice(0, PROBED_MACHINES).flatMap(host => byHost.get(host) ?? [])
}

async function connectsAnew(url: string): Promise<boolean> {
  const connections = new Connections({ perNode: 1 })
  const answer = await callNode(url, { path: '/healthz', timeoutMs: PROBE_MS, connections })
  await connections.close()
  // A rejected certificate has findings of its own.
  return answer.type === 'answer' || answer.cause instanceof TlsError
}
