// Starts an agent again, within its process, when a machine's data appears at the path of its data
// folder. An agent that has started before its volume was mounted knows only the mount point.
//
// Until the agent has stopped, storage/pinned-folder.ts keeps it from changing the volume.

import { every } from '../../../server/process/aligned-timer.ts'
import type { Lifecycle, Running } from '../../../server/process/lifecycle.ts'
import { NodeRun } from '../../../server/runtime/node-run.ts'
import { hasLeftPin } from '../../../server/storage/pinned-folder.ts'

/** Ends a start that has read the data folder before it changed. */
export class DataChanged extends Error {
  override readonly name = 'DataChanged'
}

export type RunningAgent = Running & {
  /** The machine's id in the data that the agent has read. */
  readonly id: string
  /** Whether the data folder has other data than the agent has read. */
  readonly isOutdated: () => boolean
}

/** One start of an agent. Whatever would outlast its failure or its stop is registered here. */
export class AgentRun extends NodeRun {
  /** The id of the run before, whose data a mount has hidden. */
  readonly hiddenId: string | undefined
  private readonly readers: (() => void)[] = []

  constructor(process: Lifecycle, hiddenId: string | undefined) {
    super(process)
    this.hiddenId = hiddenId
    process.onReload(() => this.reload())
  }

  override readonly onReload = (read: () => void): void => void this.readers.push(read)

  /** Reloads the run's files, as SIGHUP does. */
  reload(): void {
    if (!this.signal.aborted) for (const read of this.readers) read()
  }
}

export type StartAgent = (run: AgentRun) => Promise<RunningAgent>

const CHECK_MS = 1_000

export async function startOnCurrentData(
  data: string,
  lifecycle: Lifecycle,
  start: StartAgent,
): Promise<Running> {
  let agent = await startOnce(data, lifecycle, start)
  let restarting: Promise<void> | null = null
  let isStopping = false
  const restart = async (): Promise<void> => {
    logChange(data, lifecycle)
    await agent.stop()
    if (isStopping) return
    agent = await startOnce(data, lifecycle, start, agent.id)
    restarting = null
  }
  const stopChecks = every(CHECK_MS, () => {
    if (restarting === null && agent.isOutdated()) restarting = restart().catch(lifecycle.onFatal)
  })
  return {
    stop: async () => {
      isStopping = true
      stopChecks()
      await restarting
      await agent.stop()
    },
  }
}

/** Repeats a start that has failed because the folder changed under it. */
async function startOnce(
  data: string,
  lifecycle: Lifecycle,
  start: StartAgent,
  hiddenId?: string,
): Promise<RunningAgent> {
  for (;;) {
    let hasChanged = false
    // A failed run releases its pin, so the cause is noted before that.
    const noteCause = (error: unknown): never => {
      hasChanged = error instanceof DataChanged || hasLeftPin(data)
      throw error
    }
    try {
      const run = new AgentRun(lifecycle, hiddenId)
      return await run.start(() => start(run).catch(noteCause))
    } catch (error) {
      if (!hasChanged) throw error
    }
    logChange(data, lifecycle)
  }
}

function logChange(path: string, { log }: Lifecycle): void {
  log('warn', 'the data folder has changed: starting again from what it has', {
    event: 'dataFolderChanged',
    path,
  })
}
