// `shardctl watch`: prints a line per change until interrupted. Stalls go to standard error.

import type { KeyEvent } from '../../../server/client/clerk.ts'
import { escaped } from '../../../server/process/log.ts'
import { writeOutput } from '../../../server/process/standard-output.ts'
import { jsonValue } from '../../cluster-state/export-line.ts'
import { CODE, type Session, say } from '../session.ts'
import { type KeyspaceFlag, keysOf } from './keyspace-flag.ts'

export async function watch(
  session: Session,
  prefix: string | undefined,
  {
    keyspace,
    ...flags
  }: KeyspaceFlag & { readonly after?: string; readonly key?: string; readonly list?: boolean },
): Promise<number> {
  let isStalled = false
  let isFirst = flags.after === undefined
  const onStalled = (detail: string): void => {
    isStalled = true
    if (session.isJson) say(JSON.stringify({ type: 'stalled', detail }))
    else say(`shardctl: the watch is stalled and keeps retrying: ${escaped(detail)}`)
  }
  const keys = await keysOf(session, { keyspace })
  for await (const event of keys.watch({ prefix: prefix ?? '', ...flags, onStalled })) {
    if (!session.isJson && event.type === 'reset' && !isFirst) {
      say(`shardctl: reset (${escaped(event.reason)}): ${escaped(event.detail)}`)
    }
    if (!session.isJson && event.type === 'current' && isStalled) {
      say('shardctl: the watch has caught up')
      isStalled = false
    }
    isFirst = false
    const line = session.isJson ? JSON.stringify(jsonOf(event)) : textOf(event)
    if (line !== null) await writeOutput(`${line}\n`)
  }
  return CODE.ok
}

function jsonOf(event: KeyEvent): object {
  if (event.type !== 'put') return event
  const { value, ...others } = event
  return { ...others, ...jsonValue(value) }
}

/** Returns null for the events that only `--json` prints. */
function textOf(event: KeyEvent): string | null {
  if (event.type === 'delete') {
    return `${escaped(event.key)} ${event.version} ${event.isExpired ? 'expired' : 'deleted'}`
  }
  if (event.type !== 'put') return null
  return `${escaped(event.key)} ${event.version} ${escaped(event.value.toString())}`
}
