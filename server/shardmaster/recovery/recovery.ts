// Applies an operator's decision after a group has lost data. Each decision makes a configuration
// that moves no shard, and raises the epoch so that no lost key version is issued again. The groups
// act on the configuration's cause (shardkv/recovery/):
//
//   recover  the group continues from one surviving replica, or from new data directories, and
//            that incarnation replaces the recorded one (incarnations.ts)
//   reopen   lost shards are served again, empty
//   abandon  groups stop waiting for shards from a group that has left
//
// guard.ts first checks that the group is really down. The loss of the shardmasters' own
// data is handled in rebuild/.

import { recoveredLogId } from '../../paxos/forced-recovery.ts'
import type { ChangeInputs, ChangeResult, Refusal } from '../changes/change.ts'
import { type Config, placesOf } from '../config/config.ts'
import { nextEpoch } from '../config/epoch.ts'
import type { RecoveryChange } from './change.ts'

const NEEDS_VERSION_3 = 'this needs cluster version 3: see shardctl upgrade'

/** Why the change is invalid regardless of the current groups; null if it is valid. */
export function problemOfRecovery(change: RecoveryChange, shardCount: number): string | null {
  if (change.op !== 'reopen') {
    return change.gid >= 1 && change.gid < 2 ** 31 ? null : 'gid must be that of a shardkv group'
  }
  if (change.shards.length === 0) return 'shards must name at least one shard'
  if (change.shards.every(shard => shard >= 0 && shard < shardCount)) return null
  return `shard must be a whole number from 0 to ${shardCount - 1}`
}

export function applyRecovery(
  latest: Config,
  change: RecoveryChange,
  inputs: ChangeInputs,
): ChangeResult {
  if (!inputs.rules.recovers) return conflict(NEEDS_VERSION_3)
  const { actor, reason } = inputs
  const at = Math.max(latest.at, inputs.at)
  const num = latest.num + 1
  const epoch = nextEpoch(latest.epoch ?? 0, at)
  const next = { ...latest, num, at, epoch, cause: { ...change, actor, reason } }
  if (change.op === 'reopen') return { type: 'config', config: next }
  const { gid } = change
  if (change.op === 'abandon') {
    if (Object.hasOwn(latest.groups, gid)) {
      return conflict(`group ${gid} has not left: recover it, or let it leave first`)
    }
    if (inputs.formerServers(gid) === null) return unknown(gid)
    return { type: 'config', config: { ...next, abandoned: { ...latest.abandoned, [gid]: num } } }
  }
  const places = placesOf(latest, gid) ?? inputs.formerServers(gid)
  if (places === null) return unknown(gid)
  const { replica } = change
  if (replica === null) return { type: 'config', config: next }
  if (!places[replica]) {
    return conflict(`replica ${gid}/${replica} was removed: give it an address again first`)
  }
  const formation = recoveredLogId(change.formation, num, replica)
  // Record the group's addresses, so that the surviving replica promotes the others when they come
  // back empty.
  const addresses = { ...latest.addresses, [gid]: places }
  const cause = { ...change, formation, actor, reason }
  return { type: 'config', config: { ...next, addresses, cause } }
}

function conflict(detail: string): Refusal {
  return { type: 'refused', kind: 'conflict', detail }
}

function unknown(gid: number): Refusal {
  return { type: 'refused', kind: 'unknown-group', detail: `no group ${gid} has ever joined` }
}
