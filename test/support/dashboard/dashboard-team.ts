// Several dashboards of one simulated cluster in this process, with one clock and links that can fail.

import { TICK_MS } from '../../../dashboard/standby/failover.ts'
import { DashboardRig } from './dashboard-rig.ts'
import { type Simulated, simulated } from './simulated-nodes.ts'

export class DashboardTeam {
  readonly cluster = simulated(4, 1)
  /** The dashboards that the services file lists, by base URL. */
  readonly listed = new Map<string, DashboardRig>()
  /** Those that do nothing, as if dead or frozen. */
  readonly stopped = new Set<DashboardRig>()
  /** Those that run, but reach no other dashboard. */
  readonly cutOff = new Set<DashboardRig>()
  peerTokens = ['peer']
  now = 1_700_000_000_000
  private readonly clusters = new Set<Simulated>()

  add(ownUrl = `http://127.0.0.1:${11 + this.listed.size}`, cluster = this.cluster): DashboardRig {
    const urls = () => [...this.listed.keys()]
    const rig = new DashboardRig(cluster, null, [], undefined, {
      cluster: 'simulated',
      nowMs: () => this.now,
      ownToken: () => 'own',
      partners: { ownUrl, urls, peerTokens: () => this.peerTokens },
    })
    this.clusters.add(cluster)
    this.listed.set(ownUrl, rig)
    this.connect(rig)
    return rig
  }

  async restart(rig: DashboardRig): Promise<void> {
    await rig.restart()
    this.stopped.delete(rig)
    this.connect(rig)
  }

  /** Lets time pass. Each running dashboard ticks, and polls if it records. */
  async run(seconds: number): Promise<void> {
    for (let ms = 0; ms < 1000 * seconds; ms += TICK_MS) {
      this.now += TICK_MS
      for (const { statuses } of this.clusters) {
        for (const [url, status] of statuses)
          statuses.set(url, { ...status, uptimeSeconds: status.uptimeSeconds + TICK_MS / 1000 })
      }
      for (const rig of this.listed.values()) if (!this.stopped.has(rig)) await step(rig)
    }
  }

  /** Resolves to the faults of all dashboards. */
  async stop(): Promise<unknown[]> {
    for (const rig of this.listed.values()) await rig.stop()
    return [...this.listed.values()].flatMap(({ faults }) => faults)
  }

  private connect(rig: DashboardRig): void {
    rig.dashboard.pairing.connections.exchange = async (url, { path, ...init }) => {
      const target = this.listed.get(url)
      if ([rig, target].some(one => this.stopped.has(one) || this.cutOff.has(one)))
        return { type: 'failed', reason: 'unreachable', isDefinite: true, cause: new Error('cut') }
      const response = await target.dashboard.app.hono.fetch(new Request(url + path, init))
      const body = Buffer.from(await response.arrayBuffer())
      return { type: 'answer', status: response.status, body }
    }
  }
}

async function step(rig: DashboardRig): Promise<void> {
  const { pairing, services } = rig.dashboard
  const { failover } = pairing
  await failover.tick()
  for (let last = null; last !== failover.running || failover.queued !== null;) {
    last = failover.running
    await (failover.queued ?? last)
  }
  await services.reader.polling
  if (!services.recorder.isStandby) await rig.poll()
  // Only this function polls: the reader's own timer follows the real clock.
  clearTimeout(services.reader.timer)
  await services.recorder.flush()
}
