// What the tests of etcd's programs share: a front that wants credentials, and the Debian packages
// that `.ci/run --long etcd` unpacks instead of installing, because they would start services.

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { DEFAULT_KEYSPACE } from '../../../server/base/keyspace-rows.ts'
import { hashToken } from '../../../server/http/gate/auth.ts'
import { until } from '../until.ts'
import { startFrontCluster } from './front-cluster.ts'

/** The folder that holds the packages' `usr`. */
export const UNPACKED = process.env.DEBIAN_UNPACKED ?? '/'

/** Lets Debian's Python and PostgreSQL find what is unpacked. */
export const UNPACKED_ENV = {
  PYTHONPATH: join(UNPACKED, 'usr/lib/python3/dist-packages'),
  PYTHONDONTWRITEBYTECODE: '1',
  LD_LIBRARY_PATH: ['x86_64', 'aarch64']
    .map(processor => join(UNPACKED, `usr/lib/${processor}-linux-gnu`))
    .join(':'),
}

/** Prints the line that marks a test as skipped, if the file is not there. */
export function isUnpacked(path: string): boolean {
  const isFound = existsSync(join(UNPACKED, path))
  if (!isFound) console.log(`\nSKIPPED: ${path} is not below DEBIAN_UNPACKED`)
  return isFound
}

/**
 * Starts a cluster whose front accepts one token, as the returned password. It reaches the keyspace
 * `default`, and the keyspaces `others`, which are created.
 */
export async function startGuardedFront({ others = [] } = {}) {
  const user = 'app'
  const password = `sg_${randomBytes(32).toString('base64url')}`
  const hash = hashToken(password)
  const token = { name: user, keyspaces: [DEFAULT_KEYSPACE, ...others] }
  const tokens = { byHash: given => (given === hash ? token : undefined), onChange: () => () => {} }
  const rig = await startFrontCluster({ tokens })
  const creation = { type: 'configure', creates: true, quota: null, retentionMs: null }
  for (const { id } of others) await rig.keyspace(id).call(creation)
  rig.etcd.metadata.set('token', password)
  return {
    ...rig,
    user,
    password,
    /** Moves a keyspace's shard to the other group, and waits until that group serves it. */
    async moved(id = DEFAULT_KEYSPACE.id) {
      await rig.move(id)
      const { num } = await rig.masters.query()
      const nodes = [...rig.cluster.nodes.values()]
      await until('the end of the move', () => nodes.every(node => node.isSettledAt?.(num) ?? true))
    },
  }
}
