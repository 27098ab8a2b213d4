// What the kernel says about another process: from /proc, or from `ps` on systems without it.

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'

export type ProcessSample = {
  /** `working`: a thread runs, or waits for a CPU or a disk. `stopped`: by a signal or a debugger. */
  readonly state: 'working' | 'sleeping' | 'stopped'
  /** The CPU time of the main thread since the start. `ps` tells only that of all threads. */
  readonly cpuMs: number
  readonly parent: number
  readonly group: number
}

/** The unit of /proc/PID/stat, at a USER_HZ of 100. */
const TICK_MS = 10
const PS_MS_MAX = 2_000

/** Null if the process is gone, or cannot be examined. */
export function sampleProcess(pid: number): ProcessSample | null {
  return existsSync('/proc/self/stat') ? sampleFromProc(pid) : sampleFromPs(pid)
}

function sampleFromProc(pid: number): ProcessSample | null {
  try {
    const tasks = `/proc/${pid}/task`
    const fields = statFields(`${tasks}/${pid}`)
    const letters = readdirSync(tasks).map(task => statFields(`${tasks}/${task}`)[0])
    return {
      state: stateOf(letters.join('')),
      cpuMs: (Number(fields[11]) + Number(fields[12])) * TICK_MS,
      parent: Number(fields[1]),
      group: Number(fields[2]),
    }
  } catch {
    return null // the process or one of its threads has just ended
  }
}

export function sampleFromPs(pid: number): ProcessSample | null {
  const columns = ['state=', 'ppid=', 'pgid=', 'time='].flatMap(column => ['-o', column])
  const options = { encoding: 'utf8', timeout: PS_MS_MAX } as const
  const { status, stdout } = spawnSync('ps', [...columns, '-p', `${pid}`], options)
  if (status !== 0) return null
  const [state = '', parent, group, time = ''] = stdout.trim().split(/\s+/)
  // The time is [[days-]hours:]minutes:seconds.
  const [seconds = 0, minutes = 0, hours = 0, days = 0] = time.split(/[-:]/).map(Number).reverse()
  const cpuMs = 1_000 * (seconds + 60 * (minutes + 60 * (hours + 24 * days)))
  return { state: stateOf(state.charAt(0)), cpuMs, parent: Number(parent), group: Number(group) }
}

/** The fields from the state on (proc(5)). The name before it may contain any character. */
function statFields(folder: string): readonly string[] {
  const text = readFileSync(`${folder}/stat`, 'latin1')
  return text.slice(text.lastIndexOf(')') + 2).split(' ')
}

/** From one letter per thread. A wait for a disk is D on Linux, and U on macOS. */
function stateOf(letters: string): ProcessSample['state'] {
  if (/[RDU]/.test(letters)) return 'working'
  return /[Tt]/.test(letters) ? 'stopped' : 'sleeping'
}
