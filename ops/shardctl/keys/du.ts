// `shardctl du`: the keys and bytes of the largest folders below a prefix.

import type { Command } from 'commander'
import { LIST_KEYS_MAX } from '../../../server/base/limits.ts'
import type { Size, Sizes } from '../../../server/client/clerk.ts'
import { escaped } from '../../../server/process/log.ts'
import { bytesText } from '../../views/format.ts'
import { caveatsOf, keysText, marked } from '../../views/sizes-text.ts'
import { CODE, type Run, type Session, say, show, UsageError, wholeNumber } from '../session.ts'

type DuFlags = { readonly delimiter: string; readonly limit: string }

export function addDuCommand(program: Command, run: Run): void {
  program
    .command('du [prefix]')
    .description('print the keys and bytes of the largest folders; ~ marks an estimate')
    .option('--delimiter <text>', "the text that ends a folder's name", '/')
    .option('--limit <n>', `the number of folders, up to ${LIST_KEYS_MAX}`, '20')
    .action(run(du))
}

async function du(session: Session, prefix: string | undefined, flags: DuFlags): Promise<number> {
  const { delimiter } = flags
  const limit = wholeNumber(flags.limit, '--limit', 1)
  if (limit > LIST_KEYS_MAX) throw new UsageError(`--limit must be at most ${LIST_KEYS_MAX}`)
  if (delimiter === '') throw new UsageError('--delimiter must not be empty')
  const sizes = await session.clerk.sizes({ prefix: prefix ?? '', delimiter, limit })
  show(session, sizes, tableOf(sizes))
  if (session.isJson) return CODE.ok
  for (const caveat of caveatsOf(sizes)) say(caveat)
  if (sizes.folders.length === 0 && sizes.direct.keys > 0)
    say(`No folder ends with ${escaped(delimiter)} here. --delimiter sets another separator.`)
  return CODE.ok
}

function tableOf({ folders, others, direct, total }: Sizes): string {
  const row = (size: Size, name: string): string => {
    const share = total.bytes === 0 ? '-' : `${((100 * size.bytes) / total.bytes).toFixed(1)}%`
    return lineOf([marked(size, bytesText(size.bytes)), keysText(size), share, name])
  }
  return [
    lineOf(['SIZE', 'KEYS', 'SHARE', 'FOLDER']),
    ...folders.map(folder => row(folder, escaped(folder.prefix))),
    ...(others.keys > 0 ? [row(others, '(other folders)')] : []),
    ...(direct.keys > 0 ? [row(direct, '(keys in no folder)')] : []),
    row(total, '(total)'),
  ].join('\n')
}

function lineOf([size, keys, share, name]: readonly [string, string, string, string]): string {
  return `${size.padStart(9)}  ${keys.padStart(12)}  ${share.padStart(6)}  ${name}`
}
