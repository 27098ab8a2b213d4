// Kills the processes of a Procfile that hang, so that ops/supervise.sh starts them again. That
// script cannot see their heartbeats: they arrive here, in foreman's output.

import { isCode } from '../../../server/credentials/secrets.ts'
import type { LifeSign } from '../../../server/process/heartbeat.ts'
import type { Log } from '../../../server/process/log.ts'
import { type ProcessSample, sampleProcess } from './process-sample.ts'
import { logHang, Watchdog } from './watchdog.ts'

export class ProcfileWatchdog {
  private readonly foremanPid: number
  private readonly log: Log
  /** The latest process of each name in the Procfile. */
  private readonly watched = new Map<string, { pid: number; watchdog: Watchdog }>()

  /** Foreman must lead its process group. */
  constructor(foremanPid: number, log: Log) {
    this.foremanPid = foremanPid
    this.log = log
  }

  onLifeSign(name: string, { isHeartbeat, pid }: LifeSign): void {
    if (this.watched.get(name)?.pid !== pid)
      this.watched.set(name, { pid, watchdog: new Watchdog(() => this.sample(pid)) })
    if (isHeartbeat) this.watched.get(name)?.watchdog.onHeartbeat()
  }

  /** Call it every WATCHDOG_TICK_MS. */
  tick(): void {
    for (const [name, { pid, watchdog }] of this.watched) {
      const reason = watchdog.tick()
      if (reason === null) continue
      logHang(this.log, { process: name, pid, reason })
      try {
        process.kill(pid, 'SIGKILL')
      } catch (error) {
        if (!isCode(error, 'ESRCH')) throw error
      }
    }
  }

  /** Null for a pid that another program has taken, and for a process paused with its supervisors. */
  private sample(pid: number): ProcessSample | null {
    const sample = sampleProcess(pid)
    if (sample?.group !== this.foremanPid) return null
    const supervisors = [sample.parent, this.foremanPid].map(sampleProcess)
    return supervisors.some(one => one?.state === 'stopped') ? null : sample
  }
}
