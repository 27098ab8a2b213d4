// A replica that was replaced while its machine was away never meets its group again. It may be the
// only witness of a rollback, and then has the only copy of the lost writes. So before the agent
// deletes its directory, it shows the directory's vote histories to the group. A replica that finds
// a loss in them reports it (server/runtime/disk/loss-reporter.ts), and the directory is kept.

import { isRecord } from '../../../server/base/json.ts'
import { callJson } from '../../../server/client/connection/call-node.ts'
import { PEER_PREFIX } from '../../../server/http/peer-endpoint.ts'
import { parseHistories } from '../../../server/network/vote-history.ts'
import { readVotes } from '../../../server/node/vote-file.ts'
import { FORMER_VOTES } from '../../../server/runtime/disk/loss-reporter.ts'

const TIMEOUT_MS = 2_000

/**
 * Whether any replica at `urls` finds that the directory has writes which the group has lost. A
 * silent replica finds none: a group that has left is stopped before its data is deleted.
 */
export async function holdsLostWrites(
  path: string,
  urls: readonly string[],
  token: string,
): Promise<boolean> {
  const json = parseHistories(readVotes(path))
  if (json.length === 0) return false
  const call = { method: 'POST', path: PEER_PREFIX + FORMER_VOTES, json, token } as const
  const responses = await Promise.all(
    urls.filter(url => url !== '').map(url => callJson(url, { ...call, timeoutMs: TIMEOUT_MS })),
  )
  return responses.some(({ value }) => isRecord(value) && value.hasLostWrites === true)
}
