// Bugs that would make the traces lie by leaving something out.

import type { Mutant } from './mutant.ts'

const TOLD = 'test/server/paxos/events.test.ts'
const EXPORT = 'test/server/telemetry/export.test.ts'
const INSTANCES = 'test/server/telemetry/instances.test.ts'
const REQUESTS = 'server/telemetry/traces/request-spans.ts'
const DRAWING = 'test/server/telemetry/requests.test.ts'
const HANDOFFS = 'test/server/telemetry/handoffs.test.ts'

export const TRACE_MUTANTS: readonly Mutant[] = [
  {
    name: 'nothing-known-after-a-pause',
    file: 'server/telemetry/traces/event-spans.ts',
    find: "      case 'rejected':\n        return\n      default:\n        return this.onRare(event)",
    replace: "      case 'rejected':\n      default:\n        return",
    by: { file: INSTANCES, test: 'a pause leaves out instances' },
  },
  {
    name: 'paused-instances-not-counted',
    file: 'server/telemetry/traces/tracing.ts',
    find: 'dropped = missed',
    replace: 'dropped = 0',
    by: { file: 'test/server/telemetry/pause.test.ts', test: 'skipped during a pause' },
  },
  {
    name: 'busy-node-draws-one-in-a-hundred',
    file: REQUESTS,
    find: 'this.nextSampleAt = now + SAMPLE_INTERVAL_MS',
    replace: 'this.nextSampleAt = now',
    by: { file: DRAWING, test: 'a busy node samples' },
  },
  {
    name: 'not-all-drawn-where-all-are-wanted',
    file: REQUESTS,
    find: '    if (ratio === 1) return true\n',
    replace: '',
    by: { file: DRAWING, test: 'a busy node samples' },
  },
  {
    name: 'newest-held-span-dropped',
    file: 'server/telemetry/traces/held-spans.ts',
    find: '    if (this.held.length >= HELD_MAX) this.held.shift()',
    replace: '    if (this.held.length >= HELD_MAX) return',
    by: { file: 'test/server/telemetry/held-spans.test.ts', test: 'the newest are kept' },
  },
  {
    name: 'late-answer-untold',
    file: 'server/paxos/proposer.ts',
    find: "    return state.effects.event({ type: 'acceptedLate', slot, ballot, timing })",
    replace: '    return void ballot',
    by: { file: TOLD, test: 'the quorum, and later' },
  },
  {
    name: 'answer-to-a-former-leader-untold',
    file: 'server/paxos/proposer.ts',
    find: '  reportIfFormer(state, from, message)\n',
    replace: '',
    by: { file: TOLD, test: 'comes after the step-down' },
  },
  {
    name: 'own-write-of-a-former-leader-untold',
    file: 'server/paxos/proposer.ts',
    find: '  reportFormerOwnVotes(state)\n',
    replace: '',
    by: { file: TOLD, test: 'comes after the step-down' },
  },
  {
    name: 'answer-to-a-displaced-instance-untold',
    file: 'server/telemetry/traces/instances.ts',
    find: 'return this.emitLate(event, timing.askedAt)',
    replace: 'return',
    by: { file: INSTANCES, test: 'has displaced its instance' },
  },
  {
    name: 'learned-slot-untold',
    file: 'server/paxos/proposer.ts',
    find: '  emitDecided(state, leadership.ballot, slot, inFlight)\n  decideInOrder',
    replace: '  decideInOrder',
    by: { file: TOLD, test: 'learns from another replica' },
  },
  {
    name: 'abandoned-slot-untold',
    file: 'server/paxos/leadership.ts',
    find: '    emitAtStepDown(state, leadership.ballot, slot, inFlight, reason)',
    replace: '    void slot',
    by: { file: TOLD, test: 'a deposed leader' },
  },
  {
    name: 'dropped-span-uncounted',
    file: 'server/telemetry/traces/span-queue.ts',
    find: '      this.counters[source.name].dropped += 1\n',
    replace: '',
    by: { file: EXPORT, test: 'a full queue' },
  },
  {
    name: 'batch-under-way-lost-at-the-stop',
    file: 'server/telemetry/traces/span-export.ts',
    find: "      if (sent === 'interrupted') continue",
    replace: "      if (sent === 'interrupted') return",
    by: { file: EXPORT, test: 'an attempt that hangs' },
  },
  {
    name: 'time-of-a-span-loses-its-carry',
    file: 'server/telemetry/otlp/otlp-writer.ts',
    find: 'steps * 125 + high',
    replace: 'steps * 125',
    by: { file: EXPORT, test: 'and the archive the same' },
  },
  {
    name: 'repeated-answer-counted-for-another',
    file: 'server/telemetry/traces/instance-record.ts',
    find: '    if (this.late?.some(({ replica }) => replica === timing.replica)) return false\n',
    replace: '',
    by: { file: INSTANCES, test: 'an acceptor that answers' },
  },
  {
    name: 'span-of-a-dead-leader-lost',
    file: 'server/telemetry/traces/event-spans.ts',
    find: '        this.held.release()\n',
    replace: '',
    by: { file: HANDOFFS, test: 'a follower exports no' },
  },
  {
    name: 'atomic-change-without-its-others',
    file: 'server/telemetry/traces/transactions.ts',
    find: 'keep(this.holding, partOf(event), this.moment(EVENT.held, event))',
    replace: 'keep(this.holding, partOf(event), this.moment(EVENT.finished, event))',
    by: {
      file: 'test/server/telemetry/transactions.test.ts',
      test: 'each shard that locks keys',
    },
  },
  {
    name: 'request-without-its-atomic-change',
    file: 'server/telemetry/traces/request-spans.ts',
    find: 'if (atomic !== undefined) return [atomicIds(context.cluster, atomic)]',
    replace: 'if (atomic !== undefined) return []',
    by: { file: 'test/server/telemetry/requests.test.ts', test: 'slot that decided it' },
  },
  {
    name: 'old-news-told-as-new',
    file: 'server/telemetry/traces/span-context.ts',
    find: '    return this.isReplay || nowMs - loggedMs > OLD_MS',
    replace: '    return nowMs - loggedMs > OLD_MS',
    by: { file: HANDOFFS, test: 'replayed after a restart' },
  },
  {
    name: 'copy-missing-in-the-trace',
    file: 'server/telemetry/traces/handoffs.ts',
    find: 'planned ?? this.begin',
    replace: 'this.begin',
    by: { file: HANDOFFS, test: 'source traces the copy' },
  },
]
