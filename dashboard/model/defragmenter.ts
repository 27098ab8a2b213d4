// Defragments replicas one after the other, as `shardctl defrag` does. A run can take hours, so it
// outlasts the request that starts it. It ends with this process; a copy that has begun goes on.

import { defragment } from '../../ops/cluster-state/defragmentation.ts'
import { ShardglassError } from '../../server/client/clerk.ts'
import type { Audit } from '../auth/audit.ts'
import { bytes, plural } from '../views/format.ts'
import type { Store } from './stores.ts'

export type DefragRun = {
  readonly by: string
  readonly total: number
  readonly done: number
  readonly freedBytes: number
  readonly failures: readonly { readonly name: string; readonly error: string }[]
  /** The name of the replica that is being copied; null once the run is over. */
  readonly current: string | null
  /** No further replica is begun. */
  readonly isStopped: boolean
}

type Target = Pick<Store, 'name' | 'url'>
type User = { readonly name: string; readonly token: string }

/** For one request to a replica. The copy itself has no deadline. */
const TIMEOUT_MS = 10_000

export class Defragmenter {
  /** The run in progress, or else the last one; null before the first. */
  run: DefragRun | null = null
  private readonly audit: Audit
  private readonly onFault: (error: unknown) => void
  private readonly closing = new AbortController()
  private working: Promise<unknown> | null = null

  constructor(audit: Audit, onFault: (error: unknown) => void) {
    this.audit = audit
    this.onFault = onFault
  }

  get isRunning(): boolean {
    return this.working !== null
  }

  /** Resolves once the run is in the audit log, and rejects if it cannot be logged. */
  start(user: User, targets: readonly [Target, ...Target[]]): Promise<void> {
    const what = targets.length === 1 ? targets[0].name : plural(targets.length, 'replica')
    return new Promise((resolve, reject) => {
      let onError = reject
      const work = (): Promise<DefragRun> => {
        onError = this.onFault
        resolve()
        return this.copyAll(user, targets)
      }
      this.working = this.audit
        .around(user.name, `defragment ${what}`, work, resultText)
        .catch(error => onError(error))
        .finally(() => {
          this.working = null
        })
    })
  }

  stop(): void {
    if (this.run?.current) this.run = { ...this.run, isStopped: true }
  }

  /** Call it before the audit log closes. */
  async close(): Promise<void> {
    this.closing.abort()
    await this.working
  }

  private async copyAll(user: User, targets: readonly Target[]): Promise<DefragRun> {
    const { signal } = this.closing
    const access = { token: user.token, timeoutMs: TIMEOUT_MS }
    const progress = { done: 0, freedBytes: 0, failures: [], current: null, isStopped: false }
    this.run = { by: user.name, total: targets.length, ...progress }
    try {
      for (const { name, url } of targets) {
        if (this.run.isStopped || signal.aborted) break
        this.run = { ...this.run, current: name }
        const result = await defragment(url, access, signal).catch(error => {
          if (error instanceof ShardglassError) return error.detail
          if (signal.aborted) return 'the dashboard stopped before it saw the result'
          throw error
        })
        this.run = withResult(this.run, name, result)
      }
    } finally {
      this.run = { ...this.run, current: null }
    }
    return this.run
  }
}

function withResult(
  run: DefragRun,
  name: string,
  result: Awaited<ReturnType<typeof defragment>> | string,
): DefragRun {
  if (typeof result === 'string')
    return { ...run, failures: [...run.failures, { name, error: result }] }
  const freedBytes = run.freedBytes + Math.max(0, result.beforeBytes - result.afterBytes)
  return { ...run, done: run.done + 1, freedBytes }
}

/** What a run that is over has achieved. */
export function resultText({ total, done, freedBytes, failures }: DefragRun): string {
  const skipped = total - done - failures.length
  return [
    `freed ${bytes(freedBytes)} on ${plural(done, 'replica')}`,
    ...(failures.length > 0 ? [`${failures.length} failed`] : []),
    ...(skipped > 0 ? [`stopped before the other ${skipped}`] : []),
  ].join('; ')
}
