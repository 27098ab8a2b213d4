// Processes that die or freeze.

import { testIncidents } from './suite.ts'

testIncidents([
  'leader-killed',
  'follower-frozen',
  'archive-down',
  'shardmasters-down',
  'group-dead',
])
