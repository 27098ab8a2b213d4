// Planted bugs in how a cluster adopts a new cluster version.

import type { Mutant } from './mutant.ts'

const GROUP = 'server/replica/group-rules.ts'
const MARK = 'server/paxos/version-marker.ts'
const UPGRADE = 'server/shardmaster/upgrade.ts'

const inGroup = (test: string) => ({ file: 'test/server/replica/group-rules.test.ts', test })
const inCluster = (test: string) => ({ file: 'test/server/shardmaster/upgrade.test.ts', test })

export const RULES_MUTANTS: readonly Mutant[] = [
  {
    name: 'rules-marked-before-all-know-them',
    file: GROUP,
    find: 'this.isUpgrading && this.holdsForAll(({ knows, marked }) => (knows ?? marked) >= rules)',
    replace: 'this.isUpgrading',
    by: inGroup('a member of an older release'),
  },
  {
    name: 'rules-when-a-majority-is-marked',
    file: GROUP,
    find: 'this.holdsForAll(({ marked }) => marked >= rules)',
    replace: 'true',
    by: inGroup('a command in flight'),
  },
  {
    name: 'rules-before-their-slot',
    file: GROUP,
    find: 'const value = encodeVersionChange(merged(this.active, this.target))',
    replace:
      'this.active = merged(this.active, this.target); const value = encodeVersionChange(this.active)',
    by: inGroup('a command in flight'),
  },
  {
    name: 'rules-own-newest',
    file: GROUP,
    find: 'const rules = this.supported[this.active.rules]',
    replace: 'const rules = this.supported[this.newest]',
    by: inGroup('from one slot on'),
  },
  {
    name: 'rules-not-in-the-store',
    file: GROUP,
    find: 'transaction.put(RULES_KEY, writeVersionChange(new ByteWriter(), this.active).done())',
    replace: '',
    by: inGroup('a snapshot brings its cluster'),
  },
  {
    name: 'rules-change-left-half-done',
    file: GROUP,
    find: '{ rules: this.peer.marker.rules, without: [] }',
    replace: 'NONE',
    by: inGroup('the next leader goes on'),
  },
  {
    name: 'rules-of-others-unmarked',
    file: GROUP,
    find: 'if (message.mark <= newest) writeMarker(peer, message.mark)',
    replace: '',
    by: inGroup('from one slot on'),
  },
  {
    name: 'rules-mark-lost-with-its-segment',
    file: 'server/paxos/peer.ts',
    find: "if (marker.rules > 0) records.push({ type: 'marked', rules: marker.rules })",
    replace: '',
    by: inGroup('a marked log is not opened'),
  },
  {
    name: 'rules-learned-without-a-mark',
    file: MARK,
    find: 'writeMarker(state, versionIn(record.value))',
    replace: '',
    by: inGroup('a member that is away is waited for'),
  },
  {
    name: 'rules-snapshot-before-the-mark',
    file: MARK,
    find: '  writeMarker(state, rules)\n  return isMarkerDurable(state, rules)',
    replace: '  return true',
    by: inGroup('a snapshot brings its cluster'),
  },
  {
    name: 'rules-read-from-the-log-alone',
    file: 'server/replica/replica.ts',
    find: 'this.rules.load(peer.store)',
    replace: '',
    by: { simulation: '--from 2 --seeds 3' },
  },
  {
    name: 'upgrade-without-the-silent',
    file: UPGRADE,
    find: '(knows ?? -1) < newest',
    replace: '(knows ?? newest) < newest',
    by: inCluster('the upgrade status names'),
  },
  {
    name: 'upgrade-wait-not-begun-anew',
    file: UPGRADE,
    find: '      this.readyAt = NEVER\n      return',
    replace: '      return',
    by: inCluster('the wait begins anew'),
  },
  {
    name: 'upgrade-not-held',
    file: UPGRADE,
    find: ' && !this.isHeld',
    replace: '',
    by: inCluster('does not begin by itself'),
  },
]
