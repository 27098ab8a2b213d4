// The line by which a process shows its supervisor that its event loop turns. The supervisor reads
// the process's output anyway, and takes these lines out of it (ops/machine/local/watchdog.ts).

/** Set by a supervisor that wants heartbeats. Any other would pass them on to the log. */
export const HEARTBEAT_VARIABLE = 'SHARDGLASS_HEARTBEAT'
/** Rare, because each one wakes the supervisor. */
export const HEARTBEAT_EVERY_MS = 10_000

/** ops/supervise.sh prints `started`, so that a process is watched before its first heartbeat. */
const LINE = /^shardglass-(started|heartbeat) ([1-9]\d*)$/

export type LifeSign = { readonly isHeartbeat: boolean; readonly pid: number }

/** Null for any other line of output. */
export function lifeSignIn(line: string): LifeSign | null {
  const [, kind, pid] = LINE.exec(line) ?? []
  return pid === undefined ? null : { isHeartbeat: kind === 'heartbeat', pid: Number(pid) }
}

/** Prints the first heartbeat. Returns a function for a timer, which prints the next when due. */
export function startHeartbeats(): () => void {
  if (!process.env[HEARTBEAT_VARIABLE]) return () => {}
  let dueAt = 0
  const beat = (): void => {
    if (performance.now() < dueAt) return
    dueAt = performance.now() + HEARTBEAT_EVERY_MS
    process.stdout.write(`shardglass-heartbeat ${process.pid}\n`)
  }
  beat()
  return beat
}
