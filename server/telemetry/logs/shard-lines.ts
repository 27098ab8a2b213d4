// From what the state machines tell to lines: configurations, and what groups make of them.

import { unreachable } from '../../base/assert.ts'
import type { ShardkvEvent } from '../../shardkv/event.ts'
import type { ShardmasterEvent } from '../../shardmaster/event.ts'
import { debug, error, type Line, warn } from './line.ts'
import { byLeader, type MoveEvent, ranges } from './move-lines.ts'

/** Null where nothing is to be said. */
export function shardkvLine(event: Exclude<ShardkvEvent, MoveEvent>): Line | null {
  switch (event.type) {
    case 'handoffChunk':
    case 'handoffAcknowledged':
    case 'requestRepeated':
    case 'atomicBegun':
    case 'atomicHeld':
    case 'atomicFinished':
      return null
    case 'configHeard':
      return debug('heard of a configuration', { config: event.config })
    case 'configAdopted': {
      const { config, gained, lost } = event
      const isOurs = event.isLeader && gained + lost > 0
      return byLeader({ isLeader: isOurs }, 'adopts a configuration', { config, gained, lost })
    }
    case 'configSettled':
      return debug('all its shards are where they belong', { config: event.config })
    case 'dataMissing':
      return error(
        'its data is missing: the shardmasters know this group by other data. Give all its replicas back their data directories, or start them with --begin-empty to go on without',
      )
    case 'copyDiffers': {
      const { shard, from } = event
      return warn('the copy of a shard came to other counts than its owner has: it is made anew', {
        shard,
        from,
      })
    }
    case 'shardCompared': {
      const { shard, to, isEqual } = event
      if (isEqual) return debug('the next owner of a shard holds what was given', { shard, to })
      const text =
        'the next owner of a shard holds something else than was given: its data stays here'
      return warn(text, { shard, to })
    }
    case 'shardSwept':
      return debug('removed what was left of a shard', { shard: event.shard })
    case 'sessionsRetired':
      return debug('retired idle sessions', { shard: event.shard, sessions: event.count })
    case 'atomicDecided': {
      const { outcome, slot, shard, others } = event
      return debug('decided about several keys at once', { outcome, slot, shard, others })
    }
    case 'keysExpired':
      return debug('deleted keys whose time was over', { shard: event.shard, keys: event.count })
    default:
      return unreachable(event)
  }
}

export function shardmasterLine(event: ShardmasterEvent): Line {
  if (event.type === 'configDecided') return onDecided(event)
  if (event.type === 'historyMissing') {
    const { gid, config, latest } = event
    const text =
      'the data of the shardmasters is missing: a group knows a later configuration. Give them back their data directories; until then nothing is changed'
    return error(text, { gid, config, latest })
  }
  const { op, kind, actor, config } = event
  const level = event.isLeader ? warn : debug
  return level('refused to change the configuration', { op, kind, actor, config })
}

function onDecided(event: Extract<ShardmasterEvent, { type: 'configDecided' }>): Line {
  const { num: config, cause, movedShards, groups } = event
  if (cause.op === 'init') return byLeader(event, 'the cluster has its first configuration', {})
  const { actor, reason } = cause
  const by = { config, groups, actor, reason }
  switch (cause.op) {
    case 'join':
      return byLeader(event, 'a group joins', { gid: cause.gid, movedShards, ...by })
    case 'leave':
      return byLeader(event, 'a group leaves', { gid: cause.gid, movedShards, ...by })
    case 'move':
      return byLeader(event, 'a shard is to move', { shard: cause.shard, to: cause.gid, ...by })
    case 'moves': {
      const shards = ranges(cause.moves.map(({ shard }) => shard))
      return byLeader(event, 'shards are to move', { shards, movedShards, ...by })
    }
    case 'address':
      return byLeader(event, 'replicas have moved', {
        gid: cause.gid,
        servers: cause.servers.join(' '),
        ...by,
      })
    default:
      return unreachable(cause)
  }
}
