// The record of one shard in one group: its phases, their transitions, and its encoding.
//
// A group serves a shard only in `serving` and `copying`. The source freezes the shard (`leaving`)
// in its own log before another group can install it, and the destination serves it only once its
// own log holds all of it. So at most one group serves a shard at any time, whichever configuration
// each group has adopted.
//
//   absent → awaited → serving → copying → leaving → releasing → absent
//
// A configuration that moves the shard does not end `serving`. It only names the destination in the
// record. The copy then begins, and the shard is frozen when the destination has nearly all of it.
// At cluster version 0 the configuration itself freezes the shard, and the copy follows.

import { ByteReader, type ByteString, ByteWriter, DecodeError } from '../base/bytes.ts'
import type { Config } from '../shardmaster/config/config.ts'
import { COUNTINGS, LEGACY_SAMPLE, NONE_COUNTED, type ShardCounts } from './kv/shard-counts.ts'

/**
 * A phase is stored as its index. `clearing`: awaited, while outdated data is being deleted.
 * `kept`: handed over, but not deleted because the destination's checksum differed
 * (handoff/departures.ts).
 */
export const PHASES = [
  'absent',
  'awaited',
  'serving',
  'leaving',
  'releasing',
  'copying',
  'clearing',
  'kept',
] as const
export type Phase = (typeof PHASES)[number]

/** Stored in the upper half of the phase's byte. */
const CANCELLATIONS = ['no', 'automatic', 'requested'] as const

/**
 * A shard's record. Writes update the counts and the version in place, because allocating a new
 * record for each write is costly.
 */
export type ShardState = ShardCounts & {
  readonly phase: Phase
  /** The configuration that caused this phase; if absent, the last one that affected the shard. */
  readonly config: number
  /**
   * The other group of a move: the source while awaited or clearing, otherwise the destination. 0:
   * the shard is not moving, or has no destination yet.
   */
  readonly gid: number
  /**
   * Whether the source has cancelled the move to `gid`, and why. The value stays until a
   * configuration records the cancellation.
   */
  readonly cancelled: (typeof CANCELLATIONS)[number]
  /** While the shard is awaited: the last key received, without the shard's prefix; '' for none. */
  readonly cursor: ByteString
  /**
   * Identifies a copy on both sides: the slot of the source's log in which it began; 0: no copy.
   */
  readonly copy: number
  /** While the shard is awaited: the number of the last change received (handoff/changes.ts). */
  readonly upTo: number
  /** The newest configuration in which this group installed the shard; 0: never. */
  readonly installed: number
  /** The version of the shard's latest write. */
  version: number
  /** The number of locks and decisions of unfinished transactions: atomic/. */
  transactionEntries: number
  /** The shard's clock minus the group's, in ms. A shard keeps its clock when it moves. */
  readonly timeOffset: number
  /**
   * The shard is not served, because log entries that a forced recovery lost may have handed it
   * over (recovery/).
   */
  readonly isSuspended: boolean
  /** The data is gone. The shard moves like any other, but requests fail until it is reopened. */
  readonly isLost: boolean
  /** The epoch of the group that the shard came from, if that was ahead of this group's. */
  readonly epoch?: number
}

export const ABSENT: Readonly<ShardState> = {
  phase: 'absent',
  config: 0,
  gid: 0,
  cancelled: 'no',
  cursor: '',
  copy: 0,
  upTo: 0,
  installed: 0,
  version: 0,
  transactionEntries: 0,
  timeOffset: 0,
  isSuspended: false,
  isLost: false,
  ...NONE_COUNTED,
}

/**
 * What a configuration does to one shard in one group. `begin`: the group is its first owner.
 * `await`: it comes from another group. `leave`: it goes to another group. `strand`: all groups
 * have left. `resume`: the group that holds a stranded shard owns it again.
 */
export type Change = 'none' | 'begin' | 'await' | 'leave' | 'strand' | 'resume'

export function changeOf(self: number, shard: number, before: Config, after: Config): Change {
  const owner = before.shards[shard] ?? 0
  const holder = owner !== 0 ? owner : (before.holders[shard] ?? 0)
  const next = after.shards[shard] ?? 0
  if (next === owner) return 'none'
  if (next === 0) return owner === self ? 'strand' : 'none'
  if (next === holder) return next === self ? 'resume' : 'none'
  if (holder === self) return 'leave'
  if (next !== self) return 'none'
  return holder === 0 ? 'begin' : 'await'
}

/** Whether the shard's phase allows the change to start; otherwise the configuration must wait. */
export function isReadyFor(state: ShardState, change: Change): boolean {
  switch (change) {
    case 'none':
      return true
    case 'begin':
      return state.phase === 'absent'
    case 'await':
      return state.phase === 'absent' || state.phase === 'kept'
    case 'strand':
      return isSettled(state)
    case 'leave':
      return isSettled(state) || isStranded(state)
    case 'resume':
      return isStranded(state)
  }
}

/** The shard is served here, and no move is planned. */
function isSettled({ phase, gid }: ShardState): boolean {
  return phase === 'serving' && gid === 0
}

/** Whether requests are run here. */
export function isServed({
  phase,
  isSuspended,
}: Pick<ShardState, 'phase' | 'isSuspended'>): boolean {
  return (phase === 'serving' || phase === 'copying') && !isSuspended
}

/** All of the shard's data is here, served or frozen. */
export function isWhole({ phase }: Pick<ShardState, 'phase'>): boolean {
  return phase === 'serving' || phase === 'copying' || phase === 'leaving'
}

/** The shard is frozen, and has a destination. */
export function isFrozenForHandoff({ phase, gid }: ShardState): boolean {
  return phase === 'leaving' && gid !== 0
}

/** The shard is moving from here to another group. */
export function isOutgoing({ phase, gid }: ShardState): boolean {
  return gid !== 0 && (phase === 'serving' || phase === 'copying' || phase === 'leaving')
}

/** The shard is outgoing, and the move is not cancelled. */
export function isSending(state: ShardState): boolean {
  return isOutgoing(state) && state.cancelled === 'no'
}

export function isAwaited({ phase }: ShardState): boolean {
  return phase === 'awaited' || phase === 'clearing'
}

/** The shard is neither settled nor gone: a handoff or its cleanup is unfinished. */
export function isMoving(state: ShardState): boolean {
  return state.phase !== 'absent' && state.phase !== 'kept' && !isSettled(state)
}

/** All groups left: the data stays frozen here until a group takes it over. */
export function isStranded(state: ShardState): boolean {
  return state.phase === 'leaving' && state.gid === 0
}

/** The shard's record after the change. With `isServedOn`, a leaving shard is not frozen yet. */
export function change(
  state: ShardState,
  change: Change,
  options: { config: number; from: number; to: number; isServedOn: boolean },
): ShardState {
  const { config, from, to, isServedOn } = options
  switch (change) {
    case 'none':
      return state
    case 'begin':
      return { ...ABSENT, phase: 'serving', config, installed: config }
    case 'resume':
      return { ...state, phase: 'serving', config, gid: 0, installed: config }
    case 'await': {
      const phase = state.phase === 'kept' ? 'clearing' : 'awaited'
      return { ...ABSENT, phase, config, gid: from, installed: state.installed }
    }
    case 'strand':
      return { ...state, phase: 'leaving', config, gid: 0 }
    case 'leave':
      // A stranded shard is already frozen, and stays frozen.
      if (isServedOn && state.phase === 'serving') return { ...state, config, gid: to }
      return { ...state, phase: 'leaving', config, gid: to }
  }
}

/** Flags at the end of a record, from cluster version 3 on. */
const SUSPENDED = 1
const LOST = 2
const HAS_EPOCH = 4

export function encodeShard(state: ShardState): Uint8Array {
  const writer = new ByteWriter(48)
    .u8(PHASES.indexOf(state.phase) | (CANCELLATIONS.indexOf(state.cancelled) << 4))
    .uint(state.config)
    .uint(state.gid)
    .byteString(state.cursor)
    .uint(state.installed)
    .uint(state.keys)
    .uint(state.bytes)
    .uint(state.version)
    .u8(COUNTINGS.indexOf(state.counting))
    .uint(state.sampledKeys)
    .uint(state.sampledBytes)
    .uint(state.sample)
  // A record of cluster version 0 ends here.
  const { copy, upTo, timeOffset, transactionEntries } = state
  const flags =
    (state.isSuspended ? SUSPENDED : 0) | (state.isLost ? LOST : 0) | (state.epoch ? HAS_EPOCH : 0)
  const hasVersion2Fields = timeOffset !== 0 || transactionEntries > 0 || flags > 0
  if (copy > 0 || hasVersion2Fields) writer.uint(copy).uint(upTo)
  if (hasVersion2Fields)
    writer.uint(Math.max(0, timeOffset)).uint(Math.max(0, -timeOffset)).uint(transactionEntries)
  if (flags > 0) writer.uint(flags)
  if (state.epoch) writer.uint(state.epoch)
  return writer.done()
}

export function decodeShard(bytes: Uint8Array): ShardState {
  const reader = new ByteReader(bytes)
  const first = reader.u8()
  const phase = PHASES[first & 15]
  const cancelled = CANCELLATIONS[first >> 4]
  if (phase === undefined || cancelled === undefined) throw new DecodeError('shard phase')
  const state = {
    phase,
    config: reader.uint(),
    gid: reader.uint(),
    cancelled,
    cursor: reader.byteString(),
    installed: reader.uint(),
    keys: reader.uint(),
    bytes: reader.uint(),
    version: reader.uint(),
    ...readCounting(reader),
    copy: 0,
    upTo: 0,
    timeOffset: 0,
    transactionEntries: 0,
  }
  const copied = reader.remaining === 0 ? {} : { copy: reader.uint(), upTo: reader.uint() }
  const later =
    reader.remaining === 0
      ? {}
      : { timeOffset: reader.uint() - reader.uint(), transactionEntries: reader.uint() }
  const flags = reader.remaining === 0 ? 0 : reader.uint()
  const flagged = { isSuspended: (flags & SUSPENDED) > 0, isLost: (flags & LOST) > 0 }
  const epoch = (flags & HAS_EPOCH) > 0 && { epoch: reader.uint() }
  reader.end()
  return { ...state, ...copied, ...later, ...flagged, ...epoch }
}

/** Reads the fields for sampled counts, with defaults for older records that end before them. */
function readCounting(
  reader: ByteReader,
): Pick<ShardState, 'counting' | 'sampledKeys' | 'sampledBytes' | 'sample'> {
  const sample = LEGACY_SAMPLE
  if (reader.remaining === 0) return { counting: 'all', sampledKeys: 0, sampledBytes: 0, sample }
  const counting = COUNTINGS[reader.u8()]
  if (counting === undefined) throw new DecodeError('how a shard is counted')
  const counts = { counting, sampledKeys: reader.uint(), sampledBytes: reader.uint() }
  return { ...counts, sample: reader.remaining === 0 ? sample : reader.uint() }
}
