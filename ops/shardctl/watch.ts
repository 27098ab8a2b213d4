// `shardctl watch`: a line for each change, until it is ended.

import type { KeyEvent } from '../../server/client/clerk.ts'
import { escaped } from '../../server/process/log.ts'
import { jsonValue } from './keys.ts'
import { CODE, type Session } from './session.ts'

export async function watch(
  session: Session,
  prefix: string | undefined,
  flags: { readonly after?: string; readonly key?: string },
): Promise<number> {
  const options = { prefix: prefix ?? '', ...flags }
  for await (const event of session.clerk.watch(options)) {
    const line = session.isJson ? JSON.stringify(jsonOf(event)) : textOf(event)
    if (line !== null && !process.stdout.write(`${line}\n`)) {
      await new Promise(resolve => process.stdout.once('drain', resolve))
    }
  }
  return CODE.ok
}

function jsonOf(event: KeyEvent): object {
  if (event.type !== 'put') return event
  const { value, ...others } = event
  return { ...others, ...jsonValue(value) }
}

/** Null: people need not know it. */
function textOf(event: KeyEvent): string | null {
  if (event.type === 'delete') {
    return `${escaped(event.key)} ${event.version} ${event.isExpired ? 'expired' : 'deleted'}`
  }
  if (event.type !== 'put') return null
  return `${escaped(event.key)} ${event.version} ${escaped(event.value.toString())}`
}
