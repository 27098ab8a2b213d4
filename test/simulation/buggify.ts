// The core's own times and bounds, drawn small now and then: short logs, tiny batches and chunks,
// quick elections make its rare paths common. Each is drawn from a stream of its own.

import { RULES, type Rules } from '../../server/base/rules.ts'
import { DEFAULT_SETTINGS, type Settings } from '../../server/paxos/settings.ts'
import { DEFAULT_SHARDKV_SETTINGS, type ShardkvSettings } from '../../server/shardkv/settings.ts'
import { Random } from '../support/random.ts'

/** Draws one of the values. The name seeds the draw, so it stays when a setting is renamed. */
type Draw = <T>(name: string, values: readonly T[]) => T

function drawFrom(seed: number): Draw {
  return (name, values) => new Random(seed, `buggify ${name}`).pick(values)
}

export function drawSettings(seed: number): Settings {
  const draw = drawFrom(seed)
  const times = DEFAULT_SETTINGS
  const scale = draw('times', [1, 1, 1, 0.5, 0.2])
  const scaled = (value: number) => Math.floor(value * scale)
  const promoteAfter = draw('learnerLevel', [0, 100_000, 1_000_000])
  return {
    ...times,
    heartbeat: scaled(times.heartbeat),
    heartbeatBusy: scaled(times.heartbeatBusy),
    electionMin: scaled(times.electionMin),
    electionMax: scaled(times.electionMax),
    electionSpread: scaled(times.electionSpread),
    // Some groups learn nothing, as those of earlier releases.
    electionLongest: scaled(
      draw('longest', [times.electionLongest, times.electionLongest, 450_000]),
    ),
    leaseHold: scaled(times.leaseHold),
    leaseUse: scaled(times.leaseUse),
    resend: draw('resend', [times.resend, scaled(times.resend), scaled(50_000)]),
    decideNotice: draw('decideNotice', [times.decideNotice, 0, 40_000]),
    spareHold: draw('spareHold', [times.spareHold, times.spareHold, 200_000]),
    spareBytes: draw('spareBytes', [times.spareBytes, 10]),
    thriftyTimeoutMin: draw('votersPatienceMin', [times.thriftyTimeoutMin, 500]),
    fetchDelay: draw('fetchDelay', [times.fetchDelay, 1_000]),
    batchOps: draw('batchOps', [1, 2, times.batchOps]),
    batchBytes: draw('batchBytes', [100, times.batchBytes, times.batchBytes]),
    batchWaitRoundTrip: draw('gather', [times.batchWaitRoundTrip, 0, 1_000_000]),
    batchIntervalMax: draw('gatherInterval', [times.batchIntervalMax, 0, 4_096]),
    batchWaitReads: draw('gatherReads', [times.batchWaitReads, 0, 1_000]),
    pipelineSlots: draw('pipelineSlots', [1, 3, times.pipelineSlots]),
    queueOps: draw('queueOps', [3, times.queueOps, times.queueOps]),
    reads: draw('reads', [2, times.reads, times.reads]),
    ...drawRetention(draw),
    ...drawApplying(draw),
    candidateLag: draw('candidateLag', [8, times.candidateLag]),
    compare: draw('compare', [times.compare, 10_000]),
    compareQuiet: draw('compareQuiet', [times.compareQuiet, 10_000]),
    comparePause: 0,
    versionPoll: draw('rulesAsk', [200_000, 1_000_000]),
    membersWindow: draw('membersWindow', [2, 8, times.membersWindow]),
    promoteAfter,
    replaceAfter: promoteAfter,
    readPath: draw<Settings['readPath']>('readPath', ['quorum', 'quorum', 'lease']),
  }
}

function drawApplying(draw: Draw): Partial<Settings> {
  const usual = DEFAULT_SETTINGS
  return {
    applyCommands: draw('applyCommands', [1, 4, usual.applyCommands]),
  }
}

function drawRetention(draw: Draw): Partial<Settings> {
  const usual = DEFAULT_SETTINGS
  const retainedSlots = draw('retainedSlots', [2, 10, 100, usual.retainedSlots])
  return {
    retainedSlots,
    snapshotLogSlots: retainedSlots * draw('snapshotLog', [1, 3, 20]),
    snapshotLogBytes: draw('snapshotLogBytes', [2_000, usual.snapshotLogBytes]),
    snapshotChunkBytes: draw('snapshotChunk', [100, 2_000, usual.snapshotChunkBytes]),
    snapshotIdle: draw('snapshotIdle', [300_000, usual.snapshotIdle]),
    fetchBytes: draw('fetchBytes', [200, usual.fetchBytes]),
    fetchWindow: draw('fetchWindow', [2, usual.fetchWindow]),
  }
}

export function drawShardkvSettings(seed: number): ShardkvSettings {
  const draw = drawFrom(seed)
  const usual = DEFAULT_SHARDKV_SETTINGS
  return {
    handoffChunkBytes: draw('handoffChunk', [30, 200, usual.handoffChunkBytes]),
    handoffsParallel: draw('handoffsParallel', [1, 2, usual.handoffsParallel]),
    copiesParallel: draw('copiesParallel', [1, usual.copiesParallel]),
    wholeShardBytes: draw('wholeShard', [0, 0, 20, usual.wholeShardBytes]),
    sessionExpiryIntervalMs: draw('sessionInterval', [500, usual.sessionExpiryIntervalMs]),
    versionReportMs: draw('rulesAskMs', [200, 1_000]),
  }
}

/** All replicas know the same rules, and the next ones are never those before. */
export function drawRules(seed: number): readonly Rules[] {
  return RULES.map(usual => drawRow(usual, drawFrom(seed + usual.number * 1_000_003)))
}

function drawRow(usual: Rules, draw: Draw): Rules {
  return {
    ...usual,
    sweepKeys: draw('sweepKeys', [1, 3, usual.sweepKeys]),
    exactKeys: draw('exactKeys', [1, 4, usual.exactKeys]),
    sessionIdleMs: draw('sessionIdle', [1_000, usual.sessionIdleMs]),
    sessionExpiryStep: draw('sessionStep', [1, usual.sessionExpiryStep]),
    session: draw('session', [{ replies: 1, bytes: 1 }, usual.session]),
    expiredKeys: draw('expiredKeys', [1, usual.expiredKeys]),
  }
}
