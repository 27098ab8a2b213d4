// A cluster in this process with an etcd front, and a client of each.

import { DevCluster } from '../../../ops/machine/dev/cluster.ts'
import { openFront } from '../../../ops/machine/dev/front.ts'
import { Clerk, ShardmasterClient } from '../../../server/client/clerk.ts'
import { REAL_ENVIRONMENT } from '../../../server/client/keyspaces/environment.ts'
import { KeyspaceClient } from '../../../server/client/keyspaces/keyspace-client.ts'
import { linkOf } from '../../../server/client/keyspaces/link.ts'
import { GrpcClient } from './grpc-client.ts'

/** `tokens` and `tls` are the front's options, and the others the cluster's. */
export async function startFrontCluster({ tokens, tls, ...options } = {}) {
  /** The nodes' log lines that name who has done something. */
  const acts = []
  const cluster = await DevCluster.start(options, {
    log(level, text, fields) {
      if (level === 'info' && fields?.actor) acts.push({ text, ...fields })
    },
    onFatal(error) {
      throw error
    },
  })
  /** What the fronts have logged, which is only their faults. */
  const faults = []
  const log = (_level, text, fields) => void faults.push({ text, ...fields })
  const { shardmasters, token } = cluster.access
  const clerk = new Clerk({ shardmasters, token })
  const masters = new ShardmasterClient({ shardmasters, token })
  const link = linkOf(clerk)
  const closing = [() => clerk.close(), () => masters.close(), () => cluster.stop()]
  const addFront = async () => {
    const front = await openFront(
      { shardmasters, ...cluster.credentials },
      { port: 0, log, tokens, tls },
    )
    closing.unshift(front.stop)
    return front
  }
  const connect = (url, settings) => {
    const client = new GrpcClient(url, settings)
    closing.unshift(() => client.close())
    return client
  }
  const front = await addFront()
  return {
    cluster,
    clerk,
    masters,
    faults,
    acts,
    shardctlEnv: { SHARDGLASS_SHARDMASTERS: shardmasters.join(), SHARDGLASS_TOKEN: token },
    front,
    url: front.url,
    etcd: connect(front.url),
    addFront,
    connect,
    /** Calls a keyspace without the front. */
    keyspace: id => new KeyspaceClient({ id, caller: null, link, environment: REAL_ENVIRONMENT }),
    /** Begins to move a keyspace's shard to the next group. */
    async move(id = 1) {
      const { shards, groups } = await masters.query()
      const shard = id % shards.length
      await masters.move(shard, (shards[shard] % Object.keys(groups).length) + 1)
    },
    async stop() {
      for (const close of closing) await close()
    },
  }
}
