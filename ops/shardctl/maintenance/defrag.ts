// `shardctl defrag`: returns the free pages of stores to the file system, one replica at a time.

import type { Command } from 'commander'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { ShardglassError } from '../../../server/client/problem.ts'
import { poll } from '../../../server/process/poll.ts'
import { columns, type NodeView, readStatus } from '../../views/cluster-view.ts'
import { mebibytes } from '../../views/disk-text.ts'
import { CODE, codeOf, type Run, type Session, say, show, UsageError } from '../session.ts'

type Target = { readonly replica: string; readonly url: string }
type Sizes = { readonly beforeBytes: number; readonly afterBytes: number }
type Result = Target & (Sizes | { readonly error: string })

const POLL_MS = 200

export function addDefragCommand(program: Command, run: Run): void {
  program
    .command('defrag [target]')
    .description('return free space to the file system; of all replicas, one group, or one replica')
    .action(run((session, target: string | undefined) => defrag(session, target)))
}

async function defrag(session: Session, wanted: string | undefined): Promise<number> {
  const results: Result[] = []
  let code: number = CODE.ok
  for (const target of await targetsOf(session, wanted)) {
    if (!session.isJson) say(`defragmenting ${target.replica}`)
    try {
      await start(session, target)
      results.push({ ...target, ...(await finished(session, target)) })
    } catch (error) {
      if (!(error instanceof ShardglassError)) throw error
      results.push({ ...target, error: error.message })
      code = Math.max(code, codeOf(error))
    }
  }
  const rows = results.map(result => [result.replica, result.url, resultText(result)])
  show(session, { replicas: results }, columns([['REPLICA', 'ADDRESS', 'STORE'], ...rows]))
  return code
}

async function targetsOf(session: Session, wanted: string | undefined): Promise<readonly Target[]> {
  const targets = Object.entries(await session.shardmasters.members()).flatMap(([gid, urls]) =>
    urls
      .map((url, id) => ({ replica: `${gid}/${id}`, url }))
      .filter(({ replica, url }) => url !== '' && [undefined, gid, replica].includes(wanted)),
  )
  if (targets.length > 0) return targets
  throw new UsageError(`there is no group or replica ${wanted}: see shardctl members`)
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
