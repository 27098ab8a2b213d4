// Warnings about risky changes. On a terminal the riskiest need a typed confirmation; scripts
// proceed without one.

import { createInterface } from 'node:readline'
import { invocation } from '../../server/process/invocation.ts'
import { type Output, say, UsageError } from './session.ts'

export function warn({ isJson }: Output, detail: string): void {
  say(isJson ? JSON.stringify({ code: 'warning', detail }) : `warning: ${detail}`)
}

/** Throws unless `word` is typed, `--yes` was given, or there is no terminal to ask on. */
export async function confirm(word: string, { yes }: { readonly yes?: boolean }): Promise<void> {
  if (yes === true || !invocation().stdin.isTTY || !invocation().stderr.isTTY) return
  const lines = createInterface({ input: invocation().stdin, output: invocation().stderr })
  const answer = await new Promise<string>(resolve => {
    lines.once('close', () => resolve('')) // Ctrl-C or Ctrl-D
    lines.question(`Type "${word}" to continue: `, resolve)
  })
  lines.close()
  if (answer.trim() !== word) throw new UsageError('not confirmed: nothing was changed')
}
