// Machines and fleets as `GET /v1/machines` shows them.

export const NOW_MS = Date.UTC(2030, 0, 1)
const GB = 1024 ** 3

/** A machine that responds, and runs replica `replica` of the groups `gids`. */
export function machineView(name: string, replica: number, gids: number[], more = {}) {
  const replicas = gids.map(gid => ({ gid, replica, since: 0, order: 'run', founders: null }))
  const observed = { role: 'follower', receivedBytes: 0 }
  const last = {
    replicas: replicas.map(one => ({ ...one, state: 'running', uncleanExits: 0, observed })),
    ...{ services: [], freeBytes: 25 * GB, totalBytes: 100 * GB, version: '', clockOffsetMs: 0 },
    certificateEnd: NOW_MS + 30.5 * 86_400_000,
  }
  return {
    ...{ name, host: name, basePort: 4_000, zone: '', id: name.padStart(16, '0') },
    ...{ state: 'active', isFilled: false, successor: null, drainedUntil: 0, services: [] },
    ...{ epoch: 0, revision: 1, silentMs: 300, replicas, last, ...more },
  }
}

export function fleetOf(machines: object[], more = {}) {
  return {
    ...{ revision: 1, repairAfterMs: 300_000, pausedBy: null, lastGid: 1, standstill: null },
    ...{ work: [], applicants: [], history: [], machines, ...more },
  }
}
