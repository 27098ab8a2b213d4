// Collects the warnings and errors that the agents keep into the timeline, and tells which of them
// explain a fault that no metric does.

import {
  agentUrlOf,
  LOG_PAGE,
  type LoggedLine,
  type LoggedLines,
} from '../../ops/cluster-state/logged-lines.ts'
import { type Finding, unknown } from '../../ops/monitoring/alerts/findings/verdict.ts'
import { groupsBy } from '../../server/base/group-by.ts'
import { isSilent, type MachineView } from '../../server/client/shardmaster/fleet.ts'
import type { FleetReader } from '../model/fleet-reader.ts'
import { summaryOf } from '../model/incident-story.ts'
import { time } from '../views/format.ts'
import { type EventLog, endOf, type TimelineEvent } from './event-log.ts'
import { FINDING_LINE } from './findings.ts'
import { RETENTION_MS } from './journal.ts'

const POLL_MS = 15_000
/**
 * Log lines must not displace the other events. So warnings and errors may each be written this
 * often at once, and then once per REFILL_MS: 2,300 times in a week.
 */
const WRITES_MAX = 300
const REFILL_MS = 300_000
/** A repeated line is written again when its count has doubled, or after this time. */
const REWRITE_MS = 1_800_000
/** How long the overview and `shardctl health` show a logged cause. */
const NOTE_MS = 3_600_000
/** The `event` of a line that names a cause → what to do about it. */
const ACTIONS = new Map([
  [
    'directoryGone',
    'Something else deleted or unmounted it, such as a cleanup job. Stop that before it takes the majority of a group.',
  ],
  ['dataFolderChanged', 'Mount the volume before the agent starts, and leave it mounted.'],
  ['processHung', 'Find out who stopped the process, or report the hang as a bug.'],
  ['heapFull', 'Give the machine more memory, or fewer replicas.'],
])
/** The `event`s of the errors that report a state of their machine, and say how to end it. */
const STATES = ['machineRefused', 'startRefused', 'releaseChanged']

/** Resolves to null if the agent at `url` does not respond, or keeps no lines. */
export type ReadLogged = (url: string, cursor: string) => Promise<LoggedLines | null>

export class MachineLogs {
  /** The latest round of requests. */
  polling: Promise<unknown> = Promise.resolve()
  private readonly log: EventLog
  private readonly nowMs: () => number
  /** By the machine's name. */
  private readonly cursors = new Map<string, string>()
  private readonly writesLeft = { warn: WRITES_MAX, bad: WRITES_MAX }
  private polledAt = Number.NEGATIVE_INFINITY

  constructor(log: EventLog, nowMs: () => number) {
    this.log = log
    this.nowMs = nowMs
  }

  /** Asks each machine's agent, if that is due. */
  poll(fleet: Pick<FleetReader, 'view' | 'at'>, read: ReadLogged): Promise<unknown> {
    const elapsedMs = Math.abs(this.nowMs() - this.polledAt)
    if (elapsedMs < POLL_MS) return Promise.resolve()
    this.polledAt = this.nowMs()
    for (const level of ['warn', 'bad'] as const)
      this.writesLeft[level] = Math.min(WRITES_MAX, this.writesLeft[level] + elapsedMs / REFILL_MS)
    const reads = (fleet.view?.machines ?? []).map(async machine => {
      const { name, state } = machine
      if (state === 'retired') return
      const found = await read(agentUrlOf(machine), this.cursors.get(name) ?? '')
      if (found === null) return
      this.cursors.set(name, found.cursor)
      for (const line of found.lines) this.note(name, line, this.nowMs() - found.now)
    })
    this.polling = Promise.all(reads).then(() => this.resolve(fleet))
    return this.polling
  }

  /** Marks the lines whose state has ended: their machine has since run all its processes, or has gone. */
  private resolve({ view, at }: Pick<FleetReader, 'view' | 'at'>): void {
    if (view === null) return
    const machines = view.machines.filter(({ state }) => state !== 'retired')
    for (const line of openErrors(this.log, this.nowMs())) {
      if (!STATES.includes(line.condition ?? '')) continue
      const machine = machines.find(({ name }) => line.href === `/machines/${name}`)
      const hasRunSince = machine && runsAll(machine) && at - machine.silentMs > endOf(line)
      if (machine === undefined || hasRunSince) this.log.put({ ...line, isResolved: true })
    }
  }

  /** `offsetMs` takes a time from the machine's clock to the dashboard's. */
  private note(machine: string, line: LoggedLine, offsetMs: number): void {
    const { source, text, count, event: condition } = line
    // The timeline has the dashboard's findings already.
    if (text.startsWith(FINDING_LINE)) return
    const id = `log/${machine}/${line.id}`
    const known = this.log.get(id)
    const at = known?.at ?? line.at + offsetMs
    const endedAt = at + Math.max(0, line.lastAt - line.at)
    const action = ACTIONS.get(condition ?? '')
    const level = line.level === 'error' || action !== undefined ? 'bad' : 'warn'
    const isDue =
      known === undefined || count >= 2 * (known.count ?? 1) || endedAt - endOf(known) >= REWRITE_MS
    // Repetitions leave half of the writes to new lines.
    const hasRoom = this.writesLeft[level] >= (known === undefined ? 1 : WRITES_MAX / 2)
    if (!isDue || !hasRoom || endedAt < this.nowMs() - RETENTION_MS) return
    this.writesLeft[level] -= 1
    this.log.put({
      id,
      at,
      kind: 'log',
      level,
      text: `${source === 'agent' ? 'The agent' : source} on ${machine} logged “${text}”.`,
      href: `/machines/${machine}`,
      gids: [],
      condition,
      action,
      ...(count > 1 && { count, endedAt }),
    })
  }
}

/** A note for each kind of cause that was logged in the last hour, and one for all other errors. */
export function loggedCauses(log: EventLog, now: number): readonly Finding[] {
  return groupsBy(openErrors(log, now).toReversed(), one => one.action ?? '').map(alike => {
    const [{ at, condition, action }] = alike
    return unknown({
      key: `Logged ${action === undefined ? 'error' : condition}`,
      condition: 'Logged',
      level: 'note',
      text: `At ${time(at).slice(11, 16)} UTC: ${summaryOf(alike)}`,
      action: action ?? '',
      since: at,
      href: LOG_PAGE,
    })
  })
}

/** The errors of the last hour that may still hold, newest first. */
function openErrors(log: EventLog, now: number): readonly TimelineEvent[] {
  return log
    .between(now - NOTE_MS)
    .filter(({ kind, level, isResolved }) => kind === 'log' && level === 'bad' && !isResolved)
}

function runsAll(machine: MachineView): boolean {
  const { last } = machine
  if (last === null || isSilent(machine)) return false
  return (
    last.services.every(({ isRunning }) => isRunning) &&
    last.replicas.every(({ state, observed }) => state === 'set-aside' || observed !== null)
  )
}
