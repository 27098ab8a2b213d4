// Planted bugs of the floor: a group below cluster version 6 raises itself before it serves.

import type { Mutant } from './mutant.ts'

const FLOOR = 'test/server/replica/floor.test.ts'

export const FLOOR_MUTANTS: readonly Mutant[] = [
  {
    name: 'floor-converted-on-opening',
    file: 'server/replica/group-rules.ts',
    find: "this.refuseUnknown(this.active.rules, 'this store')",
    replace: 'this.active = merged(this.active, { rules: FLOOR_VERSION, without: [] })',
    by: { file: FLOOR, test: 'a majority settles the old slots' },
  },
  {
    name: 'floor-raised-outside-the-log',
    file: 'server/replica/group-rules.ts',
    find: 'if (this.isBelowFloor) return this.floorRaise',
    replace:
      'if (this.peer.leadership !== null) this.active = merged(this.active, { rules: FLOOR_VERSION, without: [] }); if (this.isBelowFloor) return this.floorRaise',
    by: { simulation: '--floor --quiet --seeds 6' },
  },
  {
    name: 'floor-raise-not-repeated',
    file: 'server/replica/floor.ts',
    find: 'leadership === this.proposedBy',
    replace: 'this.proposedBy !== null',
    by: { file: FLOOR, test: 'is proposed again' },
  },
  {
    name: 'floor-raise-before-the-barrier',
    file: 'server/replica/floor.ts',
    find: 'applied < leadership.barrier || ',
    replace: '',
    by: { file: FLOOR, test: 'proposes one raise' },
  },
  {
    name: 'floor-requests-served-below',
    file: 'server/replica/replica.ts',
    find: 'if (!this.rules.isBelowFloor)\n      return this.machine.onRequest',
    replace: 'return this.machine.onRequest',
    by: { file: FLOOR, test: 'gets no request' },
  },
  {
    name: 'floor-machine-leads-below',
    file: 'server/replica/replica.ts',
    find: 'if (leadership === null || this.rules.isBelowFloor) return null',
    replace: 'if (leadership === null) return null',
    by: { file: FLOOR, test: 'gets no request' },
  },
  {
    name: 'floor-admits-older-peers',
    file: 'server/network/identity.ts',
    find: 'if (belowFloor !== null) return refused(426, belowFloor)',
    replace: '',
    by: { file: 'test/server/runtime/floor.test.ts', test: 'lacks the floor' },
  },
  {
    name: 'floor-ignores-the-hold',
    file: 'server/runtime/node.ts',
    find: 'replica.holdConflict()',
    replace: 'null',
    by: { file: 'test/server/runtime/floor.test.ts', test: 'a held upgrade' },
  },
]
