// What `keyspace import` and `restore --keyspace` share: the loader, and telling the operator when
// a failure or a signal leaves the keyspace closed.

import type { NamedKeyspace } from '../../../server/base/tokens.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { exitCodeOfSignal, invocation } from '../../../server/process/invocation.ts'
import { Loader, type LoaderOptions } from '../../procedures/keyspaces/loader.ts'
import { RestoreError } from '../../procedures/restore/target.ts'
import type { Progress } from '../progress.ts'
import { CODE, codeOf, type Session, sayFailure } from '../session.ts'
import { clientOf } from './catalog.ts'

type Job = { readonly session: Session; readonly progress: Progress }
/** `again` names the command that would finish the load, and `unfinished` is the error's code. */
type Load = {
  readonly loader: Loader
  readonly again: string
  readonly unfinished: 'not-imported' | 'not-restored'
}

export function loaderOf(
  session: Session,
  keyspace: NamedKeyspace,
  pace: Pick<LoaderOptions, 'throttle' | 'outages'> = {},
): Loader {
  const client = clientOf(session, keyspace)
  return new Loader({ name: keyspace.name, client, timeoutMs: session.timeoutMs, ...pace })
}

/** Runs a load, and resolves to the exit code. */
export async function runLoad(
  { session, progress }: Job,
  { loader, again, unfinished }: Load,
  work: () => Promise<void>,
): Promise<number> {
  const sayClosed = (cause: string): void => {
    progress.clear()
    const detail = `${cause}; ${loader.name} refuses clients until you run ${again}`
    sayFailure({ code: unfinished, outcome: 'unknown', detail }, session.isJson)
  }
  const onSignal = (signal: NodeJS.Signals): void => {
    if (loader.isClosed) sayClosed('interrupted')
    invocation().exit(exitCodeOfSignal(signal))
  }
  invocation().signals.once('SIGINT', onSignal).once('SIGTERM', onSignal)
  try {
    await work()
    return CODE.ok
  } catch (error) {
    if (!loader.isClosed || !(error instanceof Error)) throw error
    sayClosed(error.message)
    return error instanceof ShardglassError ? codeOf(error) : exitCodeOf(error)
  }
}

export function exitCodeOf(error: Error): number {
  const isRefusal = error instanceof RestoreError && error.code !== 'unavailable'
  return isRefusal ? CODE.refused : CODE.unavailable
}
