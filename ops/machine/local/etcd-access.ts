// Gives etcd clients access to the local cluster's keyspace `default`. The password is an ordinary
// keyspace token, so it can be revoked, and it writes no key: a new cluster stays empty.

import { createHash } from 'node:crypto'
import { DEFAULT_KEYSPACE } from '../../../server/base/keyspace-rows.ts'
import { ShardglassError, type ShardmasterClient } from '../../../server/client/clerk.ts'
import { readSecret } from '../../../server/credentials/secrets.ts'
import { poll } from '../../../server/process/poll.ts'
import type { LocalCluster } from './defaults.ts'
import { answeringNodes } from './ports.ts'

export const ETCD_USER = 'local-etcd'

/** `refused`: the password was revoked. */
export type EtcdAccess = 'ready' | 'down' | 'refused'

const POLL_MS = 250

/** Creates the token unless it exists, and waits until the cluster's own front accepts it. */
export function openEtcdAccess(
  { files, front }: LocalCluster,
  { tokens }: ShardmasterClient,
  timeoutMs: number,
): Promise<EtcdAccess> {
  const password = readSecret(files.etcdPassword)
  const hash = createHash('sha256').update(password).digest('hex')
  const token = { name: ETCD_USER, keyspaces: [DEFAULT_KEYSPACE], hash }
  const read = async (): Promise<EtcdAccess> => {
    try {
      // The confirmation shows that no other program has the port.
      const { confirmed } = await tokens.createForKeyspaces(token, { timeoutMs })
      if (!confirmed.includes(`front ${front.url}`)) return 'down'
      return (await answeringNodes([front])).length > 0 ? 'ready' : 'down'
    } catch (error) {
      return error instanceof ShardglassError && error.code === 'conflict' ? 'refused' : 'down'
    }
  }
  return poll(read, access => access !== 'down', { intervalMs: POLL_MS, timeoutMs })
}
