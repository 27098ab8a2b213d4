// Processes that die or freeze.

import { incidentSuite } from './suite.ts'

const test = incidentSuite([
  'leader-killed',
  'majority-lost',
  'follower-frozen',
  'archive-down',
  'shardmasters-down',
  'group-dead',
])

test.run()
