// Planted bugs of the simulation and its checkers. They would report violations in correct runs, or
// make the runs too easy.

import type { Mutant } from './mutant.ts'

const HEALING = 'test/simulation/healing.ts'
const MEMBERSHIP = 'test/simulation/membership.ts'
const harness = (test: string) => ({ file: 'test/simulation/harness.test.ts', test })

export const SIMULATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'harness-needed-voter-left-sick',
    file: HEALING,
    find: 'return isVoter(node) && healthy.length * 2 <= lives.length',
    replace: 'return false',
    by: harness('a voter that the majority needs'),
  },
  {
    name: 'harness-every-voter-healed',
    file: HEALING,
    find: ' && healthy.length * 2 <= lives.length',
    replace: '',
    by: harness('that the majority can spare'),
  },
  {
    name: 'harness-needed-disk-left-slow',
    file: HEALING,
    find: 'if (slow.size > 0) cluster.world.after(LOOK_EVERY, () => this.keepCoreWell())',
    replace: '',
    by: harness('restores a slow disk'),
  },
  {
    name: 'harness-late-leader-overlooked',
    file: HEALING,
    find: '[...this.reachable, ...this.down]',
    replace: 'this.reachable',
    by: harness('started late'),
  },
  {
    name: 'harness-removed-disk-destroyed-early',
    file: MEMBERSHIP,
    find: 'return keepers.length * 2 > lives.length',
    replace: 'return voters.length * 2 > lives.length',
    by: harness('a removed replica keeps its disk'),
  },
  {
    name: 'harness-only-record-of-a-change-destroyed',
    file: MEMBERSHIP,
    find: 'return goesOn && ',
    replace: 'return ',
    by: harness('the addition of a third'),
  },
  {
    name: 'harness-shard-compared-after-a-transaction',
    file: 'test/simulation/shard-oracle.ts',
    find: 'if (ATOMIC_STEPS.has(event.type))',
    replace: 'if (false)',
    by: harness('in the installing slot'),
  },
  {
    name: 'harness-checker-ignores-version-order',
    file: 'test/lab/history/checker.ts',
    find: ' || this.leavesBehind(next)',
    replace: '',
    by: { file: 'test/lab/history/checker.test.ts', test: 'in the order of their versions' },
  },
]
