// Keeps a restore from undoing the cleanup after a theft. That revokes tokens which a thief has seen
// or made, and an earlier backup has them as valid. Only the secret outlives the cluster, and it
// tells when it was rotated but not why. So the operator must decide.

import { callJson } from '../../../server/client/connection/call-node.ts'
import { urlAt } from '../../../server/shardmaster/fleet/ports.ts'
import { registeredMachines } from '../../cluster-state/reach/registered-machines.ts'
import { SECRET_PATH, SECRET_STATE } from '../../machine/agent/served/secret-routes.ts'
import { isoOf } from '../../procedures/backup/snapshot.ts'
import { RestoreError } from '../../procedures/restore/target.ts'
import type { Session } from '../session.ts'

const AGENT_MS = 3_000

/** Throws if a machine's secret was rotated after `knownAt`, the time of the backup's last tokens. */
export async function refuseTokensBeforeRotation(session: Session, knownAt: number): Promise<void> {
  const { shardmasters, token } = session
  const { 0: urls = [] } = await shardmasters.members()
  const machines = await registeredMachines(urls.filter(Boolean), token)
  const call = { path: SECRET_PATH, token, timeoutMs: AGENT_MS }
  const states = await Promise.all(
    machines
      .filter(({ state }) => state !== 'retired')
      .map(machine => callJson(urlAt(machine, 'agent'), call, SECRET_STATE)),
  )
  const rotatedAt = Math.max(0, ...states.map(({ value }) => value?.rotatedAt ?? 0))
  if (rotatedAt <= knownAt) return
  throw new RestoreError(
    'conflict',
    `the secret was rotated at ${isoOf(rotatedAt)}, after this backup, whose tokens may have been revoked since: after a theft give --no-tokens, and otherwise --tokens`,
  )
}
