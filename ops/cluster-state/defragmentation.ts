// Defragments one replica and waits for the result, for `shardctl defrag` and the dashboard. The
// replica itself refuses if its disk lacks room for the copy.

import { callJson } from '../../server/client/connection/call-node.ts'
import { ShardglassError } from '../../server/client/problem.ts'
import { poll } from '../../server/process/poll.ts'
import { type NodeView, readStatus } from './cluster-view.ts'

/** The size of the store's file. */
export type StoreSizes = { readonly beforeBytes: number; readonly afterBytes: number }

type Access = { readonly token: string; readonly timeoutMs: number }

const POLL_MS = 200

/** Waits for as long as the replica reports that it is copying. `signal` ends only the wait. */
export async function defragment(
  url: string,
  { token, timeoutMs }: Access,
  signal?: AbortSignal,
): Promise<StoreSizes> {
  const started = await callJson(url, { method: 'POST', path: '/v1/defrag', token, timeoutMs })
  if (started.error !== null) throw started.error
  const read = () => readStatus(url, { token, timeoutMs })
  const { status, error } = await poll(read, isOver, { intervalMs: POLL_MS, signal })
  if (status === null) throw failed(`it stopped responding (${error})`)
  const run = status.disk?.defrag
  if (run?.state === 'done') return { beforeBytes: run.beforeBytes, afterBytes: run.afterBytes }
  throw failed(run?.state === 'failed' ? run.error : 'it was restarted')
}

function isOver({ status }: NodeView): boolean {
  return [undefined, 'done', 'failed'].includes(status?.disk?.defrag?.state)
}

function failed(detail: string): ShardglassError {
  return new ShardglassError({ code: 'failed', detail, outcome: 'unknown' })
}
