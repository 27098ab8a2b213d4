// `shardctl du`: the keys and bytes of the largest folders below a prefix, and of the keyspaces.

import type { Command } from 'commander'
import { LIST_KEYS_MAX } from '../../../server/base/limits.ts'
import type { Size } from '../../../server/client/clerk.ts'
import { escaped } from '../../../server/process/log.ts'
import { bytesText } from '../../cluster-state/format.ts'
import { liveKeyspaces } from '../../cluster-state/live-keyspaces.ts'
import { caveatsOf, keysText, marked } from '../../cluster-state/sizes-text.ts'
import { catalogOf } from '../keyspaces/catalog.ts'
import { type FolderSizes, sizesIn } from '../keyspaces/sizes.ts'
import { CODE, type Run, type Session, say, show, UsageError, wholeNumber } from '../session.ts'

type DuFlags = { readonly delimiter: string; readonly limit: string; readonly keyspace?: string }
type KeyspaceSize = { readonly name: string; readonly keys: number; readonly bytes: number }

export function addDuCommand(program: Command, run: Run): void {
  program
    .command('du [prefix]')
    .description('print the keys and bytes of the largest folders; ~ marks an estimate')
    .option('--delimiter <text>', "the text that ends a folder's name", '/')
    .option('--limit <n>', `the number of folders, up to ${LIST_KEYS_MAX}`, '20')
    .option('--keyspace <name>', 'the folders of this keyspace, which reads all its keys')
    .action(run(du))
}

async function du(session: Session, prefix: string | undefined, flags: DuFlags): Promise<number> {
  const { delimiter } = flags
  const limit = wholeNumber(flags.limit, '--limit', 1)
  if (limit > LIST_KEYS_MAX) throw new UsageError(`--limit must be at most ${LIST_KEYS_MAX}`)
  if (delimiter === '') throw new UsageError('--delimiter must not be empty')
  const query = { prefix: prefix ?? '', delimiter, limit }
  if (flags.keyspace !== undefined) {
    const sizes = await sizesIn(session, flags.keyspace, query)
    show(session, sizes, tableOf(sizes))
    return CODE.ok
  }
  const sizes = await session.clerk.sizes(query)
  const keyspaces = query.prefix === '' ? await keyspaceSizes(session) : []
  if (keyspaces.length === 0) show(session, sizes, tableOf(sizes))
  else show(session, { ...sizes, keyspaces }, `${tableOf(sizes)}\n\n${keyspacesText(keyspaces)}`)
  if (session.isJson) return CODE.ok
  for (const caveat of caveatsOf(sizes)) say(caveat)
  if (sizes.folders.length === 0 && sizes.direct.keys > 0)
    say(`No folder ends with ${escaped(delimiter)} here. --delimiter sets another separator.`)
  return CODE.ok
}

/** The largest first. There are none for a token that is no admin's. */
async function keyspaceSizes(session: Session): Promise<readonly KeyspaceSize[]> {
  const { keyspaces, problems } = await liveKeyspaces(catalogOf(session))
  if (!session.isJson) for (const problem of problems) say(escaped(problem))
  return keyspaces
    .flatMap(({ name, keys, bytes }) => (bytes > 0 ? { name, keys, bytes } : []))
    .sort((one, other) => other.bytes - one.bytes)
}

function keyspacesText(keyspaces: readonly KeyspaceSize[]): string {
  const total = keyspaces.reduce((sum, { bytes }) => sum + bytes, 0)
  const rows = keyspaces.map(({ name, keys, bytes }) =>
    lineOf([
      bytesText(bytes),
      keysText({ keys, bytes, isEstimate: false }),
      shareOf(bytes, total),
      name,
    ]),
  )
  return [lineOf(['SIZE', 'KEYS', 'SHARE', 'KEYSPACE, WITH ITS HISTORY']), ...rows].join('\n')
}

function shareOf(bytes: number, total: number): string {
  return total === 0 ? '-' : `${((100 * bytes) / total).toFixed(1)}%`
}

function tableOf({ folders, others, direct, total }: FolderSizes): string {
  const row = (size: Size, name: string): string => {
    const share = shareOf(size.bytes, total.bytes)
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
