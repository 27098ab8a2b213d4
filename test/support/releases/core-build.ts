// The state machines of a build, with the store in memory that it has for them: those of the sources
// here, and those of the last release.

import type { Machine } from '../../../server/base/machine.ts'
import type { ShardkvRequest } from '../../../server/shardkv/kv/operation.ts'
import * as todaysKv from '../../../server/shardkv/machine.ts'
import type { ShardkvReply } from '../../../server/shardkv/wire/reply.ts'
import * as todaysMaster from '../../../server/shardmaster/machine.ts'
import type { ShardmasterReply, ShardmasterRequest } from '../../../server/shardmaster/operation.ts'
import * as todaysStore from '../../../server/storage/memory.ts'
import { importRelease, type Release } from './releases.ts'

export type CoreBuild = {
  readonly name: string
  readonly newStore: () => todaysStore.MemoryStore
  readonly newGroup: (gid: number) => Machine<ShardkvRequest, ShardkvReply>
  readonly newShardmaster: (
    options: todaysMaster.ShardmasterOptions,
  ) => Machine<ShardmasterRequest, ShardmasterReply>
}

type Modules = {
  readonly kv: typeof todaysKv
  readonly master: typeof todaysMaster
  readonly store: typeof todaysStore
}

const SHARDMASTERS = 3

function buildOf(name: string, { kv, master, store }: Modules): CoreBuild {
  return {
    name,
    newStore: () => new store.MemoryStore(),
    newGroup: gid => kv.createShardkvMachine({ gid, shardmasters: SHARDMASTERS }),
    newShardmaster: options => master.createShardmasterMachine(options),
  }
}

export const today = buildOf('today', {
  kv: todaysKv,
  master: todaysMaster,
  store: todaysStore,
})

export async function releaseCore(release: Release): Promise<CoreBuild> {
  const from = (file: string) => importRelease(release, `server/${file}`)
  return buildOf(release, {
    kv: await from('shardkv/machine.js'),
    master: await from('shardmaster/machine.js'),
    store: await from('storage/memory.js'),
  })
}
