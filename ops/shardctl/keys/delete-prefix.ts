// `shardctl del --prefix`: asks for a confirmation, and runs the Clerk's `deletePrefix`.

import { createInterface } from 'node:readline/promises'
import { PartialDeleteError } from '../../../server/client/clerk.ts'
import { invocation } from '../../../server/process/invocation.ts'
import { escaped } from '../../../server/process/log.ts'
import { plural } from '../../cluster-state/format.ts'
import { CODE, type Session, sayFailure, show, UsageError } from '../session.ts'
import { type Keys, type KeyspaceFlag, keysOf } from './keyspace-flag.ts'

export type PrefixFlags = KeyspaceFlag & {
  readonly yes?: boolean
  readonly fast?: boolean
  readonly skipLost?: boolean
}

type Selection = { readonly prefix: string; readonly skipLost: boolean }

/** Deletes all keys with the prefix, after a confirmation. */
export async function deleteKeys(
  session: Session,
  prefix: string,
  { yes = false, fast = false, skipLost = false, keyspace }: PrefixFlags,
): Promise<number> {
  if (prefix === '') throw new UsageError('--prefix must not be empty')
  const selection = { prefix, skipLost }
  const keys = await keysOf(session, { keyspace })
  if (!yes && !(await confirmed(keys, selection))) return CODE.usage
  try {
    const deleted = await keys.deletePrefix(prefix, { fast, skipLost })
    show(session, { deleted }, `${plural(deleted, 'key')} deleted`)
    return CODE.ok
  } catch (error) {
    if (!(error instanceof PartialDeleteError)) throw error
    const detail = `${error.message}; the same command deletes the rest`
    sayFailure({ code: 'not-deleted', detail, outcome: 'unknown' }, session.isJson)
    return CODE.unavailable
  }
}

async function confirmed(keys: Keys, selection: Selection): Promise<boolean> {
  if (!invocation().stdin.isTTY) {
    throw new UsageError('--prefix deletes many keys: pass --yes when not running in a terminal')
  }
  const count = await keys.count(selection)
  const lines = createInterface({ input: invocation().stdin, output: invocation().stderr })
  const answer = await lines.question(
    `Delete ${plural(count, 'key')} with the prefix ${escaped(selection.prefix)}? [y/N] `,
  )
  lines.close()
  return /^y(es)?$/i.test(answer.trim())
}
