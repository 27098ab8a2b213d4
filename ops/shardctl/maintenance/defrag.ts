// `shardctl defrag`: returns the free pages of stores to the file system, one replica at a time.

import type { Command } from 'commander'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { poll } from '../../../server/process/poll.ts'
import { columns, type NodeView, readStatus } from '../../views/cluster-view.ts'
import { mebibytes } from '../../views/disk-text.ts'
import { allReplicas, idOf, type Replica, select } from '../members/replicas.ts'
import { CODE, codeOf, type Run, type Session, say, show } from '../session.ts'

type Target = { readonly replica: string; readonly url: string }
type Sizes = { readonly beforeBytes: number; readonly afterBytes: number }
type Result = Target & (Sizes | { readonly error: string })

const POLL_MS = 200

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
      await start(session, target)
      results.push({ ...target, ...(await finished(session, target)) })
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

async function start({ token, timeoutMs }: Session, { url }: Target): Promise<void> {
  const { error } = await callJson(url, { method: 'POST', path: '/v1/defrag', token, timeoutMs })
  if (error?.status === 404) throw failed('its release cannot defragment: upgrade it')
  if (error !== null) throw error
}

/** Waits for as long as the replica reports that it is copying. */
async function finished({ token, timeoutMs }: Session, { url }: Target): Promise<Sizes> {
  const read = () => readStatus(url, { token, timeoutMs })
  const isOver = ({ status }: NodeView): boolean =>
    [undefined, 'done', 'failed'].includes(status?.disk?.defrag?.state)
  const { status, error } = await poll(read, isOver, { intervalMs: POLL_MS })
  if (status === null) throw failed(`it stopped responding (${error})`)
  const run = status.disk?.defrag
  if (run?.state === 'done') return { beforeBytes: run.beforeBytes, afterBytes: run.afterBytes }
  throw failed(run?.state === 'failed' ? run.error : 'it was restarted')
}

function failed(detail: string): ShardglassError {
  return new ShardglassError({ code: 'failed', detail, outcome: 'unknown' })
}

function resultText(result: Result): string {
  if ('error' in result) return result.error
  return `${mebibytes(result.beforeBytes)} -> ${mebibytes(result.afterBytes)}`
}
