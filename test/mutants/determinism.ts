// Planted bugs of cluster versions and the comparison of replicas, by the rule that each one breaks.

import type { Mutant } from './mutant.ts'

const COMPARE = 'test/server/replica/compare.test.ts'
const COMPARED_STATE = 'test/server/shardkv/compared-state.test.ts'
const GROUP_RULES = 'test/server/replica/group-rules.test.ts'

export const DETERMINISM_MUTANTS: readonly Mutant[] = [
  // Equal logs give equal states.
  {
    name: 'comparison-at-every-step',
    file: 'server/replica/compare.ts',
    find: 'Math.max(passPause, settings.compareQuiet)',
    replace: 'passPause',
    by: { file: COMPARE, test: 'a leader that cannot apply' },
  },
  {
    name: 'state-compared-at-any-slot',
    file: 'server/replica/compare.ts',
    find: 'return this.pending?.slot === this.peer.applied',
    replace: 'return this.pending !== null',
    by: { file: COMPARE, test: 'is past the compared slot' },
  },
  {
    name: 'one-of-two-states-forgotten',
    file: 'server/replica/compare.ts',
    find: '>= quorumOf(peer)',
    replace: '>= 1',
    by: { file: COMPARE, test: 'without a matching majority' },
  },
  {
    name: 'differing-leader-goes-on',
    file: 'server/replica/compare.ts',
    find: 'if (replica === peer.self.replica) this.emitDiffers(slot)',
    replace: 'if (replica === peer.self.replica) continue',
    by: { file: COMPARE, test: 'a leader whose state' },
  },
  {
    name: 'entries-left-out-of-comparison',
    file: 'server/base/part.ts',
    find: 'sum = fnv1aBytes(source, fnv1aKey(key, sum), start, end)',
    replace: 'sum = fnv1aKey(key, sum)',
    by: { file: COMPARE, test: 'only the follower whose' },
  },
  {
    name: 'outcomes-left-out-of-comparison',
    file: 'server/shardkv/part.ts',
    find: ', outcomes.value)',
    replace: ', 0 * outcomes.value)',
    by: { file: COMPARED_STATE, test: 'outcome of a write' },
  },
  {
    name: 'outcomes-forgotten-by-a-restart',
    file: 'server/shardkv/state.ts',
    find: '    this.outcomes.load(store)\n',
    replace: '',
    by: { file: COMPARED_STATE, test: 'outcome of a write' },
  },
  {
    name: 'released-rules-changed',
    file: 'server/base/rules.ts',
    find: 'sweepKeys: 1_000',
    replace: 'sweepKeys: 500',
    by: { file: 'test/server/base/rules.test.ts', test: 'a released row is never changed' },
  },
  {
    name: 'rules-marked-before-all-know-them',
    file: 'server/replica/group-rules.ts',
    find: 'this.isUpgrading && this.holdsForAll(({ knows, marked }) => (knows ?? marked) >= rules)',
    replace: 'this.isUpgrading',
    by: { file: GROUP_RULES, test: 'a member of an older release' },
  },
  {
    name: 'rules-when-a-majority-is-marked',
    file: 'server/replica/group-rules.ts',
    find: 'this.holdsForAll(({ marked }) => marked >= rules)',
    replace: 'true',
    by: { file: GROUP_RULES, test: 'a command in flight' },
  },
  {
    name: 'new-group-waits-for-all-members',
    file: 'server/shardkv/config/tracker.ts',
    find: 'isNewGroup: this.isNew',
    replace: 'isNewGroup: false',
    by: {
      file: 'test/cluster/course/shardkv.test.ts',
      test: 'before it learns the cluster version',
    },
  },
  {
    name: 'new-group-needs-no-majority',
    file: 'server/replica/group-rules.ts',
    find: '.length >= quorumOf(this.peer)',
    replace: '.length >= 1',
    by: { file: GROUP_RULES, test: 'a new group needs a majority' },
  },
  {
    name: 'new-group-begins-at-the-floor',
    file: 'server/shardkv/config/tracker.ts',
    find: 'if (this.isNew && rules.number < (this.clusterVersion ?? context.rules.newest)) return',
    replace: '',
    by: { file: 'test/server/shardkv/config/tracker.test.ts', test: 'the version in force' },
  },
  {
    name: 'rules-before-their-slot',
    file: 'server/replica/group-rules.ts',
    find: 'const value = encodeVersionChange(merged(this.active, this.target))',
    replace:
      'this.active = merged(this.active, this.target); const value = encodeVersionChange(this.active)',
    by: { file: GROUP_RULES, test: 'a command in flight' },
  },
  {
    name: 'rules-own-newest',
    file: 'server/replica/group-rules.ts',
    find: 'const rules = this.supported[this.active.rules]',
    replace: 'const rules = this.supported[this.newest]',
    by: { file: GROUP_RULES, test: 'from one slot on' },
  },
  {
    name: 'rules-not-in-the-store',
    file: 'server/replica/group-rules.ts',
    find: 'transaction.put(RULES_KEY, writeVersionChange(new ByteWriter(), this.active).done())',
    replace: '',
    by: { file: GROUP_RULES, test: 'a snapshot brings its cluster' },
  },
  {
    name: 'rules-of-others-unmarked',
    file: 'server/replica/group-rules.ts',
    find: 'if (message.mark <= newest) writeMarker(peer, message.mark)',
    replace: '',
    by: { file: GROUP_RULES, test: 'from one slot on' },
  },
  {
    name: 'rules-mark-lost-with-its-segment',
    file: 'server/paxos/peer.ts',
    find: "if (marker.rules > 0) records.push({ type: 'marked', rules: marker.rules })",
    replace: '',
    by: { file: GROUP_RULES, test: 'a marked log is not opened' },
  },
  {
    name: 'rules-learned-without-a-mark',
    file: 'server/paxos/version-marker.ts',
    find: 'writeMarker(state, versionIn(record.value))',
    replace: '',
    by: { file: GROUP_RULES, test: 'a member that is away is waited for' },
  },
  {
    name: 'rules-snapshot-before-the-mark',
    file: 'server/paxos/version-marker.ts',
    find: '  writeMarker(state, rules)\n  return isMarkerDurable(state, rules)',
    replace: '  return true',
    by: { file: GROUP_RULES, test: 'a snapshot brings its cluster' },
  },
  {
    name: 'exact-add-at-version-3',
    file: 'server/shardkv/kv/write.ts',
    find: 'rules.addsExactly &&',
    replace: 'rules.recovers &&',
    by: { file: 'test/server/shardkv/kv/old-rules.test.ts', test: 'an add rounds' },
  },
  {
    name: 'expiry-skips-locks-at-version-2',
    file: 'server/shardkv/kv/expiry.ts',
    find: '!rules.expirySkipsLocked || ',
    replace: '',
    by: { file: 'test/server/shardkv/kv/old-rules.test.ts', test: 'many locked keys' },
  },
  {
    name: 'contention-touch-passes-at-version-3',
    file: 'server/shardkv/atomic/lock-table.ts',
    find: 'rules.touchPassesChecks && ',
    replace: '',
    by: { file: 'test/server/shardkv/kv/old-rules.test.ts', test: 'a touch passes' },
  },
  {
    name: 'registry-bars-at-version-4',
    file: 'server/shardmaster/fleet/state.ts',
    find: 'if (barredMachinesKept === 0) return []',
    replace: '',
    by: { file: 'test/server/shardmaster/fleet/bars.test.ts', test: 'version 4 bars nobody' },
  },
  {
    name: 'latest-configuration-not-as-stored',
    file: 'server/shardmaster/config/history.ts',
    find: 'this.newest = decodeConfig(encoded)',
    replace: 'this.newest = config',
    by: { file: 'test/server/shardmaster/history.test.ts', test: 'the same bytes' },
  },
  {
    name: 'config-delta-skipped-by-a-damaged-replica',
    file: 'server/shardkv/config/adoption.ts',
    find: '  assert(config',
    replace: '  if (config === null) return null\n  assert(config',
    by: { file: 'test/server/shardkv/config/deltas.test.ts', test: 'stops at the next' },
  },
  {
    name: 'older-write-without-a-fingerprint',
    file: 'server/shardkv/kv/operation.ts',
    find: 'return { ...logged, fingerprint: fingerprintOf(request) }',
    replace: 'return { ...logged, fingerprint: 0 * fingerprintOf(request) }',
    by: { file: 'test/server/shardkv/kv/write.test.ts', test: 'in an older log' },
  },
]
