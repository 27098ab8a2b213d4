// A simulated deployment with agents and client traffic, and the dashboard that watches it.

import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { DashboardRig, TOKEN } from './dashboard-rig.ts'
import { fleetGauges, fleetOf } from './simulated-fleet.ts'
import { MASTERS, simulated, urlsOf } from './simulated-nodes.ts'

const POLL_SECONDS = 10

/** Series → its growth per second, on the leader of each group. */
export type Load = Record<string, number>

/** `rate` puts per second, of which half take under 2 ms and 99 % under 8 ms. */
export function puts(rate: number): Load {
  const bucket = (le: string) => `request_duration_seconds_bucket{op="put",le="${le}"}`
  return {
    'requests_total{op="put",code="ok"}': rate,
    [bucket('0.002')]: 0.5 * rate,
    [bucket('0.008')]: 0.99 * rate,
    [bucket('+Inf')]: rate,
  }
}

export class SimulatedDeployment {
  readonly rig: DashboardRig
  /** By gid, the replicas' URLs. The first is the leader's. */
  readonly urls: string[][] = []

  /** Replicas are dealt to the machines m1, m2, … in turn, the shardmasters first. */
  constructor({
    machines,
    groups,
    shards = 64,
  }: { machines: number; groups: number; shards?: number }) {
    const cluster = simulated(shards, groups)
    cluster.fleet = fleetOf(machines)
    const hosts = cluster.fleet.machines
    for (const [index, host] of hosts.entries()) {
      Object.assign(host, { host: `127.9.0.${index + 1}`, replicas: [] })
      host.last.replicas = []
    }
    for (let gid = 0; gid <= groups; gid++) {
      this.urls[gid] = (gid === 0 ? MASTERS : urlsOf(gid)).map((old, replica) => {
        const host = hosts[(3 * gid + replica) % machines]
        const place = { gid, replica, since: 0 }
        host.replicas.push({ ...place, order: 'run', founders: null })
        host.last.replicas.push({ ...place, state: 'running', uncleanExits: 0, observed: {} })
        const url = urlAt(host, gid)
        cluster.statuses.set(url, cluster.statuses.get(old))
        cluster.statuses.delete(old)
        cluster.metrics.set(url, { disk_free_bytes: 60 * 2 ** 30, disk_size_bytes: 100 * 2 ** 30 })
        return url
      })
      if (gid > 0) cluster.config.groups[gid] = this.urls[gid]
    }
    cluster.config.addresses = { 0: this.urls[0] }
    this.rig = new DashboardRig(cluster)
    this.rig.ownToken = TOKEN.reader
  }

  /** Advances the time by `polls` times 10 s under `load`. */
  async run(polls: number, load: Load = {}): Promise<void> {
    const { metrics, statuses, fleet } = this.rig.cluster
    Object.assign(metrics.get(this.urls[0][0]), fleetGauges(fleet))
    for (let poll = 0; poll < polls; poll++) {
      for (const [leader] of this.urls.slice(1)) {
        const counters = metrics.get(leader)
        for (const [series, rate] of Object.entries(load))
          counters[series] = (counters[series] ?? 0) + rate * POLL_SECONDS
      }
      for (const [url, status] of statuses)
        statuses.set(url, { ...status, uptimeSeconds: status.uptimeSeconds + POLL_SECONDS })
      this.rig.nowMs += POLL_SECONDS * 1000
      await this.rig.poll()
    }
  }

  /** Stops a machine. No election follows. */
  kill(name: string): void {
    const { fleet, statuses } = this.rig.cluster
    const machine = fleet.machines.find(one => one.name === name)
    machine.silentMs = 60_000
    for (const { gid } of machine.replicas) statuses.delete(urlAt(machine, gid))
  }
}
