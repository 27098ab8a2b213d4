// Log lines for the events of both state machines: configurations, handoffs and transactions.

import { unreachable } from '../../base/assert.ts'
import type { ShardkvEvent } from '../../shardkv/event.ts'
import type { ShardmasterEvent } from '../../shardmaster/event.ts'
import { debug, error, type Line, warn } from './line.ts'
import { byLeader, type MoveEvent, ranges } from './move-lines.ts'
import { recoveryLine } from './recovery-lines.ts'

/** The log line for an event of a key/value group, or null if the event is not logged. */
export function shardkvLine(event: Exclude<ShardkvEvent, MoveEvent>): Line | null {
  switch (event.type) {
    case 'handoffChunk':
    case 'handoffAcknowledged':
    case 'requestRepeated':
    case 'atomicBegun':
    case 'atomicHeld':
    case 'atomicFinished':
    case 'keySampled':
    case 'keyConflicted':
    case 'lockWaited':
    case 'writesPaused':
      return null
    case 'configHeard':
      return debug('received a configuration', { config: event.config })
    case 'membersConfigLogged': {
      const { config, adopted } = event
      return byLeader(event, 'took the members of a later configuration', { config, adopted })
    }
    case 'configAdopted': {
      const { config, gained, lost } = event
      const isOurs = event.isLeader && gained + lost > 0
      return byLeader({ isLeader: isOurs }, 'adopted a configuration', { config, gained, lost })
    }
    case 'configSettled':
      return debug('all shard handoffs are complete', { config: event.config })
    case 'shardsReconciled':
    case 'transactionResolved':
      return recoveryLine(event)
    case 'dataMissing':
      if (!event.isEmpty) {
        return error(
          "the group's data directories were replaced by others. Mount the current ones, or take " +
            'these back with `shardctl recover GID`',
        )
      }
      return error(
        "the group's data is missing: the shardmasters know a different incarnation of it. " +
          'Restore the data directories of all its replicas, or accept the loss with ' +
          '`shardctl recover GID` (--begin-empty acts only once)',
      )
    case 'copyDiffers': {
      const { shard, from } = event
      return warn("shard copy does not match the source's counts: copying again", {
        shard,
        from,
      })
    }
    case 'shardCompared': {
      const { shard, to, isEqual } = event
      if (isEqual) return debug('verified the shard at its destination', { shard, to })
      const text = 'shard differs at its destination: keeping the local data'
      return warn(text, { shard, to })
    }
    case 'shardSwept':
      return debug('deleted a released shard', { shard: event.shard })
    case 'sessionsRetired':
      return debug('retired idle sessions', { shard: event.shard, sessions: event.count })
    case 'atomicDecided': {
      const { outcome, slot, shard, others } = event
      return debug('decided a transaction', { outcome, slot, shard, others })
    }
    case 'keysExpired':
      return debug('deleted expired keys', { shard: event.shard, keys: event.count })
    default:
      return unreachable(event)
  }
}

export function shardmasterLine(event: ShardmasterEvent): Line {
  if (event.type === 'configDecided') return onDecided(event)
  if (event.type === 'tokenChanged') {
    const fields = { tokenName: event.name, actor: event.actor }
    return byLeader(event, event.isRevoked ? 'revoked a token' : 'created a token', fields)
  }
  if (event.type === 'fleetChanged') return onFleetChanged(event)
  if (event.type === 'historyMissing') {
    const { gid, config, latest } = event
    if (gid === 0)
      return error('the forced recovery is unfinished: run `shardctl recover 0`', { latest })
    const text =
      'the data of the shardmasters is missing: a group has a later configuration. Restore ' +
      'their data directories or run `shardctl recover 0`; changes are rejected until then'
    return error(text, { gid, config, latest })
  }
  const { op, kind, actor, config } = event
  const level = event.isLeader ? warn : debug
  return level('rejected a configuration change', { op, kind, actor, config })
}

function onFleetChanged(event: Extract<ShardmasterEvent, { type: 'fleetChanged' }>): Line {
  const { op, purpose, actor, reason, revision, slot } = event.entry
  const fields = { op, ...(event.gid !== null && { gid: event.gid }), reason, revision, slot }
  if (purpose === null) return byLeader(event, 'changed the machines', { actor, ...fields })
  if (op !== 'note') return byLeader(event, 'the controller took a step', { purpose, ...fields })
  return (event.isLeader ? warn : debug)('the controller cannot act', { purpose, ...fields })
}

function onDecided(event: Extract<ShardmasterEvent, { type: 'configDecided' }>): Line {
  const { num: config, cause, movedShards, groups } = event
  if (cause.op === 'init') return byLeader(event, 'created the initial configuration', {})
  const { actor, reason } = cause
  const by = { config, groups, actor, reason }
  switch (cause.op) {
    case 'rebuild':
      return byLeader(event, 'rebuilt the shardmasters from the groups', {
        from: cause.from,
        ...by,
      })
    case 'join':
      return byLeader(event, 'group joined', { gid: cause.gid, movedShards, ...by })
    case 'recover':
      return byLeader(event, 'group recovery decided', {
        gid: cause.gid,
        formation: cause.formation,
        ...by,
      })
    case 'rollback':
      return byLeader(event, 'raised the epoch after a loss of writes', { gid: cause.gid, ...by })
    case 'reopen':
      return byLeader(event, 'lost shards reopened', { shards: ranges([...cause.shards]), ...by })
    case 'abandon':
      return byLeader(event, 'group abandoned', { gid: cause.gid, ...by })
    case 'leave':
      return byLeader(event, 'group left', { gid: cause.gid, movedShards, ...by })
    case 'move':
      return byLeader(event, 'shard reassigned', { shard: cause.shard, to: cause.gid, ...by })
    case 'moves': {
      const shards = ranges(cause.moves.map(({ shard }) => shard))
      return byLeader(event, 'shards reassigned', { shards, movedShards, ...by })
    }
    case 'cancel': {
      const request = { to: cause.gid, shards: ranges(cause.shards), force: cause.force }
      return byLeader(event, 'cancellation of moves requested', { ...request, ...by })
    }
    case 'cancelled': {
      const shards = ranges(cause.handoffs.map(({ shard }) => shard))
      return byLeader(event, 'moves cancelled', { from: cause.gid, shards, ...by })
    }
    case 'restore':
      return byLeader(event, 'restore step decided', {
        step: cause.step,
        backup: cause.backup,
        ...by,
      })
    case 'address':
      return byLeader(event, 'replica addresses changed', {
        gid: cause.gid,
        servers: cause.servers.join(' '),
        ...by,
      })
    default:
      return unreachable(cause)
  }
}
