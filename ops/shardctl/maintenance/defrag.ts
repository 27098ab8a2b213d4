// `shardctl defrag`: returns the free pages of stores to the file system, one replica at a time.

import type { Command } from 'commander'
import { ShardglassError } from '../../../server/client/problem.ts'
import { columns } from '../../cluster-state/cluster-view.ts'
import { defragment, type StoreSizes } from '../../cluster-state/defragmentation.ts'
import { mebibytes } from '../../cluster-state/disk-text.ts'
import { allReplicas, idOf, type Replica, select } from '../members/replicas.ts'
import { CODE, codeOf, type Run, type Session, say, show } from '../session.ts'

type Target = { readonly replica: string; readonly url: string }
type Result = Target & (StoreSizes | { readonly error: string })

export function addDefragCommand(program: Command, run: Run): void {
  program
    .command('defrag [target]')
    .description(
      'return free space to the file system; of all replicas, a group, a machine or one replica',
    )
    .action(run((session, target: string | undefined) => defrag(session, target)))
}

async function defrag(session: Session, wanted: string | undefined): Promise<number> {
  const results: Result[] = []
  let code: number = CODE.ok
  const replicas = await targetsOf(session, wanted)
  for (const one of replicas) {
    const target = { replica: idOf(one), url: one.url }
    if (!session.isJson) say(`defragmenting ${one.name}`)
    try {
      results.push({ ...target, ...(await defragment(one.url, session)) })
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      results.push({ ...target, error: error.message })
      code = Math.max(code, codeOf(error))
    }
  }
  const rows = results.map((one, at) => [
    one.replica,
    one.url,
    resultText(one),
    replicas[at]?.name ?? '',
  ])
  show(session, { replicas: results }, columns([['REPLICA', 'ADDRESS', 'STORE', 'NAME'], ...rows]))
  return code
}

async function targetsOf(
  session: Session,
  wanted: string | undefined,
): Promise<readonly Replica[]> {
  const members = await session.shardmasters.members()
  const all = (await allReplicas(session)).filter(one => members[one.gid]?.[one.replica])
  if (wanted === undefined) return all
  return Object.hasOwn(members, wanted)
    ? all.filter(({ gid }) => String(gid) === wanted)
    : select(all, wanted)
}

function resultText(result: Result): string {
  if ('error' in result) return result.error
  return `${mebibytes(result.beforeBytes)} -> ${mebibytes(result.afterBytes)}`
}
